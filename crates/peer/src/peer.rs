//! One other node: the actor that decides which connection is used and dials when there is none.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use ractor::rpc::CallResult;
use ractor::{Actor as _, ActorRef, RpcReplyPort};
use tokio::sync::watch;
use watershed_schema::NodeId;

use crate::election::{Candidate, Key};
use crate::handshake::{Arbiter, Claim, Dialled, Handshaken};
use crate::hello::{BootId, Hello};
use crate::home::LocalNode;
use crate::link::Observer;
use crate::session::Session;
use crate::{DialError, HandshakeRefusal, RefusalCode};

mod actor;
mod backoff;

const STOP_DEADLINE: Duration = Duration::from_secs(10);

/// The state of the connection to another node.
#[derive(Clone, Debug)]
pub struct PeerState {
    /// Which.
    pub node: NodeId,
    /// `host:port` at which it is dialled, if one is known.
    pub address: Option<String>,
    /// The session, if it is connected.
    pub session: Option<SessionState>,
    /// Why the last connection ended or was not made; `None` when nothing went wrong yet.
    pub last_error: Option<String>,
}

/// A session that is up.
#[derive(Clone, Debug)]
pub struct SessionState {
    /// The peer's life.
    pub boot: BootId,
    /// When the session was ready.
    pub connected_since: SystemTime,
    /// Round trip of the last heartbeat that was answered.
    pub rtt: Option<Duration>,
    /// Heartbeats without an answer since then.
    pub misses: u32,
    /// Whether the session was authenticated with [`crate::Config::previous`].
    pub uses_previous: bool,
}

enum PeerMessage {
    /// The address at which the peer is to be dialled.
    SetAddress(String),
    /// It may be time to dial.
    Dial,
    /// A dial has ended.
    Dialled(Result<Dialled, DialError>),
    /// A connection in its handshake requests to become the session.
    Claim {
        candidate: Candidate,
        advertised: String,
        reply: RpcReplyPort<Result<(), HandshakeRefusal>>,
    },
    /// The handshake failed after the claim.
    Abandon(Key),
    /// The handshake is done.
    Adopt(Box<Handshaken>),
    /// Calls can be made.
    Rose(Key, Arc<Session>),
    /// The connection is over, and why.
    Fell(Key, String),
}

impl ractor::Message for PeerMessage {}

/// The published part of the actor's state.
#[derive(Default)]
struct View {
    address: Option<String>,
    session: Option<Arc<Session>>,
    last_error: Option<String>,
}

/// A handle of the actor; cheap to clone.
#[derive(Clone)]
pub(crate) struct Peer {
    node: NodeId,
    actor: ActorRef<PeerMessage>,
    view: watch::Receiver<View>,
}

impl Peer {
    pub(crate) async fn start(
        home: Arc<LocalNode>,
        node: NodeId,
    ) -> Result<Self, ractor::SpawnErr> {
        let (view, watched) = watch::channel(View::default());
        let root = home.root.clone();
        let (actor, _) = actor::PeerActor::spawn_linked(
            None,
            actor::PeerActor,
            (home, node, (view, watched.clone())),
            root,
        )
        .await?;
        Ok(Self {
            node,
            actor,
            view: watched,
        })
    }

    pub(crate) fn session(&self) -> Option<Arc<Session>> {
        self.view.borrow().session.clone()
    }

    /// Waits until there is a session. `false` when the peer is removed before.
    pub(crate) async fn connected(&self) -> bool {
        self.view
            .clone()
            .wait_for(|view| view.session.is_some())
            .await
            .is_ok()
    }

    pub(crate) fn state(&self) -> PeerState {
        let view = self.view.borrow();
        let session = view.session.as_ref().map(|session| SessionState {
            boot: session.boot,
            connected_since: session.since,
            rtt: session.rtt(),
            misses: session.misses(),
            uses_previous: session.uses_previous,
        });
        PeerState {
            node: self.node,
            address: view.address.clone(),
            session,
            last_error: view.last_error.clone(),
        }
    }

    pub(crate) fn set_address(&self, address: String) {
        self.notify(PeerMessage::SetAddress(address));
    }

    /// Ends the actor and its connection.
    pub(crate) async fn stop(&self) {
        if let Err(error) = self.actor.stop_and_wait(None, Some(STOP_DEADLINE)).await {
            tracing::warn!(node = %self.node, %error, "the peer's actor did not end in time");
        }
    }

    fn notify(&self, message: PeerMessage) {
        if self.actor.cast(message).is_err() {
            tracing::debug!(node = %self.node, "the peer's actor has ended");
        }
    }
}

impl Observer for Peer {
    fn session_up(&self, key: Key, session: Arc<Session>) {
        self.notify(PeerMessage::Rose(key, session));
    }

    fn session_down(&self, key: Key, why: String) {
        self.notify(PeerMessage::Fell(key, why));
    }
}

#[async_trait]
impl Arbiter for Peer {
    async fn claim(
        &self,
        theirs: &Hello,
        candidate: Candidate,
    ) -> Result<Box<dyn Claim>, HandshakeRefusal> {
        // Created before the request, so that a cancelled request cancels the reservation.
        let reservation = Box::new(Reservation {
            peer: self.clone(),
            key: Some(candidate.key),
        });
        let advertised = theirs.advertised.clone();
        let message = |reply| PeerMessage::Claim {
            candidate,
            advertised,
            reply,
        };
        let Ok(CallResult::Success(decision)) = self.actor.call(message, None).await else {
            return Err(HandshakeRefusal::new(
                RefusalCode::Other,
                format!("the connection to node {} is closing", self.node),
            ));
        };
        decision?;
        Ok(reservation)
    }
}

struct Reservation {
    peer: Peer,
    /// `None` once the connection is adopted.
    key: Option<Key>,
}

impl Claim for Reservation {
    fn adopt(mut self: Box<Self>, connection: Handshaken) {
        self.key = None;
        self.peer.notify(PeerMessage::Adopt(Box::new(connection)));
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            self.peer.notify(PeerMessage::Abandon(key));
        }
    }
}
