//! Errors of the start, of requests from other nodes, and of administrative operations.

use watershed_cluster::GroupError;
use watershed_schema::{GroupId, NodeId, ShardId};

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A shard's file.
    #[error("shard {shard}: {reason}")]
    Shard {
        /// The shard.
        shard: ShardId,
        /// The cause.
        reason: String,
    },
    /// A replica's file must be replaced.
    #[error(transparent)]
    Damaged(watershed_hot::Damage),
    /// A damaged or lost file could not be replaced.
    #[error("{finding}; {cause}")]
    Unrepaired {
        /// The file, and what is wrong with it.
        finding: String,
        /// The obstacle.
        cause: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The control group.
    #[error("control group: {0}")]
    Control(String),
    /// The data folder and the lake do not belong together.
    #[error(transparent)]
    Storage(Box<dyn std::error::Error + Send + Sync>),
    /// The data folder.
    #[error("data folder: {0}")]
    DataDir(#[from] std::io::Error),
    /// An actor.
    #[error("actor: {0}")]
    Actor(#[from] ractor::SpawnErr),
}

impl StartError {
    pub(crate) fn storage(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Storage(Box::new(error))
    }
}

/// The reason why another node's call gets no response.
#[derive(Debug, thiserror::Error)]
pub enum GatewayError {
    /// This node has no replica of the group.
    #[error("group {0} is not here")]
    NoReplica(GroupId),
    /// The call is of a later release.
    #[error("call {0} is not known")]
    UnknownCall(u8),
    /// The replica rejected the call.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// The task that served the call failed.
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

/// The reason why a change of the cluster was not made, or has an unknown outcome.
#[derive(Debug, thiserror::Error)]
pub enum OperatorError {
    /// The change makes no sense in the current state; a retry does not help.
    #[error("{0}")]
    Invalid(String),
    /// A majority is unreachable.
    #[error("{0}")]
    NoQuorum(String),
    /// Some nodes must be upgraded or started first.
    #[error("{0}")]
    NotYet(String),
    /// The group did not make the change.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// The leader, another node, did not make the change.
    #[error("node {leader}: {reason}")]
    Remote {
        /// The leader.
        leader: NodeId,
        /// Its response.
        reason: String,
    },
}
