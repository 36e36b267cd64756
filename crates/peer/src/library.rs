//! The interface to the actor library, `ractor_cluster`: the events of its sessions.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use ractor::ActorRef;
use ractor_cluster::node::NodeServerSessionInformation;
use ractor_cluster::{NodeEventSubscription, NodeSessionMessage};
use tokio::sync::watch;

/// What the actor library says of a connection that was handed to it.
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

    fn tell(&self, label: &str, phase: Phase) {
        if let Some(sender) = self.0.lock().get(label) {
            sender.send_replace(phase);
        }
    }
}

/// Hears the library's events.
pub(crate) struct Events(pub(crate) Arc<Arrivals>);

impl NodeEventSubscription for Events {
    fn node_session_opened(&self, session: NodeServerSessionInformation) {
        self.0
            .tell(&session.peer_addr, Phase::Opened(session.actor));
    }

    fn node_session_disconnected(&self, session: NodeServerSessionInformation) {
        self.0.tell(&session.peer_addr, Phase::Closed);
    }

    fn node_session_authenticated(&self, _: NodeServerSessionInformation) {}

    fn node_session_ready(&self, session: NodeServerSessionInformation) {
        self.0.tell(
            &session.peer_addr,
            Phase::Ready(session.actor, session.node_id),
        );
    }
}
