//! Further connections between two nodes, for streams that would delay the calls of their session.
//!
//! A tunnel has the port, the handshake and the credentials of a session.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use watershed_schema::NodeId;

use crate::election::Candidate;
use crate::handshake::{Arbiter, Claim, Handshaken, dial};
use crate::hello::Hello;
use crate::home::LocalNode;
use crate::socket::Duplex;
use crate::{DialError, HandshakeRefusal, RefusalCode};

/// An authenticated connection whose bytes are the caller's.
pub type Tunnel = Box<dyn Duplex>;

/// Takes tunnels over after their handshake.
#[derive(Clone)]
pub(crate) struct Handler(pub(crate) Arc<dyn Fn(Tunnel) + Send + Sync>);

impl Claim for Handler {
    fn adopt(self: Box<Self>, connection: Handshaken) {
        self.0(connection.wire.into_stream());
    }
}

#[async_trait]
impl Arbiter for Handler {
    fn dials_tunnel(&self) -> bool {
        true
    }

    async fn claim(
        &self,
        theirs: &Hello,
        _: Candidate,
    ) -> Result<Box<dyn Claim>, HandshakeRefusal> {
        // After our proof, an earlier release would replace its session with this connection.
        if !theirs.is_tunnel {
            return Err(refusal(theirs.node()));
        }
        Ok(Box::new(self.clone()))
    }
}

pub(crate) fn refusal(node: NodeId) -> HandshakeRefusal {
    HandshakeRefusal::new(RefusalCode::Other, format!("node {node} accepts no tunnel"))
}

pub(crate) async fn open(
    home: &Arc<LocalNode>,
    node: NodeId,
    address: &str,
) -> Result<Tunnel, DialError> {
    let opened = Arc::new(Mutex::new(None));
    let slot = Arc::clone(&opened);
    let handler = Handler(Arc::new(move |tunnel| *slot.lock() = Some(tunnel)));
    dial(home, &handler, address, Some(node)).await?;
    opened
        .lock()
        .take()
        .ok_or_else(|| DialError::RefusedByPeer(refusal(node)))
}
