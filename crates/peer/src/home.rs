//! State that all connections of this node share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ractor::{ActorCell, ActorRef};
use ractor_cluster::NodeServerMessage;
use tokio::sync::watch;
use watershed_schema::NodeId;

use crate::credentials::{Credential, Credentials};
use crate::gateway::Tokens;
use crate::hello::{BootId, Hello};
use crate::library::Arrivals;
use crate::limits::GUEST_NODE_MIN;
use crate::proof::{Role, nonce, token};

pub(crate) struct LocalNode {
    pub(crate) me: NodeId,
    pub(crate) boot: BootId,
    pub(crate) cluster: String,
    pub(crate) cluster_id: String,
    pub(crate) advertised: String,
    pub(crate) credentials: Credentials,
    /// Set when an authenticated member reports that this node was removed.
    pub(crate) removed: watch::Sender<bool>,
    /// Largest number of an attempt that this node has seen or used.
    pub(crate) attempts: AtomicU64,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) arrivals: Arc<Arrivals>,
    /// Of the actor library.
    pub(crate) sessions: ActorRef<NodeServerMessage>,
    /// Parent of the peer actors.
    pub(crate) root: ActorCell,
}

impl LocalNode {
    /// A Hello for a new connection.
    pub(crate) fn hello(&self, credential: &Credential, is_tunnel: bool) -> Hello {
        let nonce = nonce();
        Hello {
            cluster: self.cluster.clone(),
            cluster_id: self.cluster_id.clone(),
            node: self.me.0,
            boot: self.boot.0,
            advertised: self.advertised.clone(),
            attempt: self.attempts.fetch_add(1, Ordering::Relaxed) + 1,
            secret_hint: credential.secret.prove(Role::Hint, &nonce, &[]),
            nonce,
            token: token(),
            is_tunnel,
        }
    }

    pub(crate) fn has_seen(&self, attempt: u64) {
        self.attempts.fetch_max(attempt, Ordering::Relaxed);
    }

    /// Whether this node or `peer` has not joined yet.
    pub(crate) fn involves_guest(&self, peer: NodeId) -> bool {
        self.me.0.max(peer.0) >= GUEST_NODE_MIN
    }
}
