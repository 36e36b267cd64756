//! The peer actors of this node, and the nodes that must not come back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::RwLock;
use tokio::sync::Mutex;
use watershed_schema::NodeId;

use crate::election::Candidate;
use crate::handshake::{Arbiter, Claim};
use crate::hello::Hello;
use crate::home::LocalNode;
use crate::peer::Peer;
use crate::tunnel;
use crate::{HandshakeRefusal, RefusalCode};

pub(crate) struct Directory {
    home: Arc<LocalNode>,
    peers: RwLock<BTreeMap<NodeId, Peer>>,
    /// Held while a peer is added or removed, which takes an await.
    changes: Mutex<Removed>,
    pub(crate) tunnels: RwLock<Option<tunnel::Handler>>,
}

/// Node ids are never reused, so a removed node is refused until it is named again.
#[derive(Default)]
struct Removed {
    nodes: BTreeSet<NodeId>,
    stopping: bool,
}

impl Directory {
    pub(crate) fn new(home: Arc<LocalNode>) -> Self {
        Self {
            home,
            peers: RwLock::default(),
            changes: Mutex::default(),
            tunnels: RwLock::default(),
        }
    }

    pub(crate) fn get(&self, node: NodeId) -> Option<Peer> {
        self.peers.read().get(&node).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Peer> {
        self.peers.read().values().cloned().collect()
    }

    /// The peer by its number, also if it was removed before.
    pub(crate) async fn admit(&self, node: NodeId) -> Result<Peer, HandshakeRefusal> {
        let mut changes = self.changes.lock().await;
        changes.nodes.remove(&node);
        self.get_or_start(node, &changes).await
    }

    pub(crate) async fn remove(&self, node: NodeId) {
        let mut changes = self.changes.lock().await;
        changes.nodes.insert(node);
        self.end(node).await;
    }

    /// Ends the peer, which may come back.
    pub(crate) async fn forget(&self, node: NodeId) {
        let _unchanged = self.changes.lock().await;
        self.end(node).await;
    }

    async fn end(&self, node: NodeId) {
        let gone = self.peers.write().remove(&node);
        if let Some(peer) = gone {
            peer.stop().await;
        }
    }

    async fn get_or_start(
        &self,
        node: NodeId,
        changes: &Removed,
    ) -> Result<Peer, HandshakeRefusal> {
        if changes.stopping {
            return Err(HandshakeRefusal::new(
                RefusalCode::Other,
                format!("node {} is stopping", self.home.me),
            ));
        }
        if changes.nodes.contains(&node) {
            return Err(HandshakeRefusal::removed(node));
        }
        if let Some(peer) = self.get(node) {
            return Ok(peer);
        }
        let peer = Peer::start(Arc::clone(&self.home), node)
            .await
            .map_err(|error| {
                HandshakeRefusal::new(
                    RefusalCode::Other,
                    format!("node {} is stopping: {error}", self.home.me),
                )
            })?;
        self.peers.write().insert(node, peer.clone());
        Ok(peer)
    }

    /// Ends all peers; none comes after.
    pub(crate) async fn stop(&self) {
        let mut changes = self.changes.lock().await;
        changes.stopping = true;
        let peers = std::mem::take(&mut *self.peers.write());
        futures::future::join_all(
            peers
                .into_values()
                .map(|peer| async move { peer.stop().await }),
        )
        .await;
    }
}

#[async_trait]
impl Arbiter for Directory {
    async fn claim(
        &self,
        theirs: &Hello,
        candidate: Candidate,
    ) -> Result<Box<dyn Claim>, HandshakeRefusal> {
        if theirs.is_tunnel {
            // A removed node is not among the peers.
            let handler = self.get(theirs.node()).and(self.tunnels.read().clone());
            return Ok(Box::new(
                handler.ok_or_else(|| tunnel::refusal(self.home.me))?,
            ));
        }
        let peer = {
            let changes = self.changes.lock().await;
            self.get_or_start(theirs.node(), &changes).await?
        };
        peer.claim(theirs, candidate).await
    }
}
