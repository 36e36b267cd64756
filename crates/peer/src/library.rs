//! The interface to the actor library, `ractor_cluster`: its server and the events of its sessions.
//!
//! The library gets a connection only after our handshake. Its own listener cannot be switched off,
//! so it listens on loopback with a TLS server that has no certificate.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use ractor_cluster::node::NodeServerSessionInformation;
use ractor_cluster::{NodeEventSubscription, NodeServer, NodeServerMessage, NodeSessionMessage};
use tokio::sync::watch;

/// The state of a connection inside the actor library.
#[derive(Clone)]
pub(crate) enum Phase {
    HandedOver,
    Opened(ActorRef<NodeSessionMessage>),
    /// Groups are exchanged; the number is the library's own for the session.
    Ready(ActorRef<NodeSessionMessage>, u64),
    Closed,
}

/// Connections that the library has, by their labels.
#[derive(Default)]
pub(crate) struct Arrivals(Mutex<BTreeMap<String, watch::Sender<Phase>>>);

impl Arrivals {
    pub(crate) fn expect(&self, label: &str) -> watch::Receiver<Phase> {
        let (sender, receiver) = watch::channel(Phase::HandedOver);
        self.0.lock().insert(label.to_owned(), sender);
        receiver
    }

    pub(crate) fn forget(&self, label: &str) {
        self.0.lock().remove(label);
    }

    fn notify(&self, label: &str, phase: Phase) {
        if let Some(sender) = self.0.lock().get(label) {
            sender.send_replace(phase);
        }
    }
}

/// Receives the library's events.
pub(crate) struct Events(pub(crate) Arc<Arrivals>);

impl NodeEventSubscription for Events {
    fn node_session_opened(&self, session: NodeServerSessionInformation) {
        self.0
            .notify(&session.peer_addr, Phase::Opened(session.actor));
    }

    fn node_session_disconnected(&self, session: NodeServerSessionInformation) {
        self.0.notify(&session.peer_addr, Phase::Closed);
    }

    fn node_session_authenticated(&self, _: NodeServerSessionInformation) {}

    fn node_session_ready(&self, session: NodeServerSessionInformation) {
        self.0.notify(
            &session.peer_addr,
            Phase::Ready(session.actor, session.node_id),
        );
    }
}

/// Prefix of the label of a connection that uses the previous credentials.
pub(crate) const PREVIOUS: &str = "previous-";

/// The library's server with a cookie for each credential.
///
/// A `NodeServer` has one cookie, and two running servers would give their sessions equal numbers.
/// So both share one actor and its state.
pub(crate) struct Server {
    pub(crate) current: NodeServer,
    pub(crate) previous: Option<NodeServer>,
}

impl Actor for Server {
    type Msg = NodeServerMessage;
    type State = <NodeServer as Actor>::State;
    type Arguments = ();

    async fn pre_start(
        &self,
        myself: ActorRef<Self::Msg>,
        (): (),
    ) -> Result<Self::State, ActorProcessingErr> {
        self.current.pre_start(myself, ()).await
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let label = match &message {
            NodeServerMessage::ConnectionOpenedExternal { stream, .. } => stream.peer_label(),
            _ => None,
        };
        let is_previous = label.is_some_and(|label| label.starts_with(PREVIOUS));
        let server = self
            .previous
            .as_ref()
            .filter(|_| is_previous)
            .unwrap_or(&self.current);
        server.handle(myself, message, state).await
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<Self::Msg>,
        event: SupervisionEvent,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        self.current
            .handle_supervisor_evt(myself, event, state)
            .await
    }
}
