//! The reasons why a subscription is refused or ends.

use std::time::Duration;

use watershed_actors::ReadError;
use watershed_memory::Exhausted;
use watershed_query::QueryError;
use watershed_schema::wire::Malformed;

/// A subscription was refused, or cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum StreamError {
    /// The request is wrong. The message names the field.
    #[error("{0}")]
    Invalid(String),
    /// A limit of the node is reached.
    #[error("{reason}")]
    Overloaded {
        /// The limit.
        reason: String,
        /// The time until the client should retry.
        retry_after: Duration,
    },
    /// The client can resume later or on another node.
    #[error("{0}")]
    Unavailable(String),
    /// The node is shutting down.
    #[error("the node is draining, resume elsewhere")]
    Draining,
    /// A stored event is damaged.
    #[error("row in the log: {0}")]
    Damaged(#[from] Malformed),
    /// The memory budget is used up.
    #[error(transparent)]
    Memory(#[from] Exhausted),
    /// A live query, or a read from the lake, failed.
    #[error(transparent)]
    Query(Box<QueryError>),
}

impl From<QueryError> for StreamError {
    fn from(error: QueryError) -> Self {
        Self::Query(Box::new(error))
    }
}

impl From<ReadError> for StreamError {
    fn from(error: ReadError) -> Self {
        Self::Unavailable(error.to_string())
    }
}
