//! Errors of appends and reads.

use std::time::Duration;

use watershed_hot::HotError;
use watershed_schema::{NodeId, Seq, ShardId};

/// Why an append was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The disk is full; nothing was written.
    #[error("the disk of shard {shard} is full")]
    DiskFull {
        /// The shard.
        shard: ShardId,
        /// When to come back.
        retry_after: Duration,
    },
    /// No leader was reached; nothing was written.
    #[error("shard {shard} has no reachable leader; see `watershed cluster status`")]
    NotLeader {
        /// The shard.
        shard: ShardId,
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// The leader has too much in flight; nothing was written.
    #[error("the leader of shard {shard} is busy: {reason}")]
    Busy {
        /// The shard.
        shard: ShardId,
        /// The leader's response.
        reason: String,
        /// When to come back.
        retry_after: Duration,
    },
    /// Too much waits for the lake; nothing was written.
    #[error("shard {shard}: {reason}")]
    ArchiveBehind {
        /// The shard.
        shard: ShardId,
        /// The size of the backlog and its cause.
        reason: String,
        /// When to come back.
        retry_after: Duration,
    },
    /// The routing has changed since the shard was chosen; nothing was written.
    #[error("shard {shard}: the routing has changed, and this node has not learned how yet")]
    Rerouted {
        /// The shard.
        shard: ShardId,
        /// The generation that it demands.
        generation: u64,
    },
    /// The shard stops; nothing was written.
    #[error("shard {shard} is stopping")]
    Stopped {
        /// The shard.
        shard: ShardId,
    },
    /// The events may or may not be committed; a retry is recognised by the ids.
    #[error("shard {shard}: outcome unknown: {reason}")]
    Unknown {
        /// The shard.
        shard: ShardId,
        /// The cause.
        reason: String,
    },
}

/// Why events cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// These events are no longer in the hot tier.
    #[error("events below {first} are trimmed")]
    Trimmed {
        /// The first that is.
        first: Seq,
    },
    /// Leadership could not be confirmed.
    #[error("no leader: {0}")]
    NoLeader(String),
    /// The node with the events refused the request; reading them in pages may still work.
    #[error("refused: {0}")]
    Refused(String),
    /// The tenant's shards have changed; a stream must choose them again.
    #[error("the tenant's shards have changed")]
    Rerouted,
    /// The file.
    #[error(transparent)]
    Hot(HotError),
    /// The shard stops.
    #[error("the shard is stopping")]
    Stopped,
}

impl From<HotError> for ReadError {
    fn from(error: HotError) -> Self {
        match error {
            HotError::Trimmed { first } => Self::Trimmed { first },
            other => Self::Hot(other),
        }
    }
}
