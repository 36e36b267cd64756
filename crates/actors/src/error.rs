//! Errors at the start of a node.

use watershed_schema::ShardId;

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A shard's file.
    #[error("shard {shard}: {reason}")]
    Shard {
        /// The shard.
        shard: ShardId,
        /// What happened.
        reason: String,
    },
    /// The control group.
    #[error("control group: {0}")]
    Control(String),
    /// The data folder.
    #[error("data folder: {0}")]
    DataDir(#[from] std::io::Error),
    /// An actor.
    #[error("actor: {0}")]
    Actor(#[from] ractor::SpawnErr),
}
