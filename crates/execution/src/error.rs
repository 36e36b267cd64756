//! Why a query is refused or fails.

mod search;

use watershed_lake::LakeError;
use watershed_memory::Exhausted;

use crate::HotTierError;
pub use search::SearchIncomplete;

/// The reason why a query failed.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// Not SQL, or SQL that names what does not exist.
    #[error("invalid SQL: {message}")]
    InvalidSql {
        /// The mistake.
        message: String,
    },
    /// SQL that is understood and not allowed.
    #[error("refused: {what}; only one SELECT, WITH, EXPLAIN or DESCRIBE is allowed")]
    Refused {
        /// The offending part.
        what: &'static str,
    },
    /// An invalid field of a request.
    #[error("{field}: {message}")]
    InvalidSpec {
        /// The field of the request.
        field: String,
        /// The mistake, with the limit.
        message: String,
    },
    /// It took too long.
    #[error(
        "the query took longer than {ms} ms: narrow its time range, or raise the deadline (setting query_deadline)"
    )]
    Deadline {
        /// The limit.
        ms: u128,
    },
    /// A search reached its deadline after a part of the time range.
    #[error(transparent)]
    SearchIncomplete(SearchIncomplete),
    /// The result is too long; ask for less.
    #[error("the result has more than {limit} rows: add a LIMIT or an aggregate")]
    TooManyRows {
        /// The limit.
        limit: u64,
    },
    /// It needs too much memory.
    #[error(
        "the query needs more memory than {limit} bytes: {message}; read fewer rows or columns, or raise the setting query_memory"
    )]
    Memory {
        /// The limit.
        limit: usize,
        /// The part of the query that needed it.
        message: String,
    },
    /// It has to spill, and cannot.
    #[error("the query does not fit into memory, and {0}; read fewer rows or columns")]
    Disk(String),
    /// A PromQL query selects too much.
    #[error(
        "too many series: {what} has more than {limit}; add label filters, or raise the setting promql.series_max"
    )]
    TooManySeries {
        /// The selector.
        what: String,
        /// The limit.
        limit: usize,
    },
    /// Valid PromQL that has no result for these series.
    #[error("{0}")]
    Evaluation(String),
    /// A live query's open windows hold too much.
    #[error(
        "the live query has more than {limit} {what} open: group by less, or use shorter or fewer windows"
    )]
    LiveLimit {
        /// Windows or groups.
        what: &'static str,
        /// The limit.
        limit: usize,
    },
    /// A tenant's links between ids do not fit into memory. The query then joins them.
    #[error("the links between anonymous ids and users do not fit into persons.link_memory")]
    Links,
    /// The memory for links is in use.
    #[error(
        "running queries hold the memory for links between ids: retry later, or raise the setting persons.link_memory"
    )]
    LinksBusy,
    /// The node's memory budget is used up.
    #[error(transparent)]
    Budget(#[from] Exhausted),
    /// Too many queries are running.
    #[error(
        "{limit} queries are already running: retry later, or raise the setting query_concurrency"
    )]
    Busy {
        /// The limit.
        limit: usize,
    },
    /// The node is shutting down.
    #[error("the node is shutting down: retry the query on another node")]
    ShuttingDown,
    /// Another node that works on the query has failed or is lost.
    #[error("{message}")]
    Worker {
        /// The class of its error.
        kind: ErrorKind,
        /// The cause, which the client may see.
        message: String,
    },
    /// The hot tier.
    #[error(transparent)]
    Hot(#[from] HotTierError),
    /// The lake.
    #[error(transparent)]
    Lake(#[from] LakeError),
    /// A fault of ours.
    #[error("query failed: {0}")]
    Internal(String),
}

/// The class of an error, which decides the status of the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum ErrorKind {
    /// The query is wrong.
    InvalidArgument,
    /// The query is too big.
    ResourceExhausted,
    /// The query is too slow.
    DeadlineExceeded,
    /// Come again.
    Unavailable,
    /// A fault of ours.
    Internal,
}

impl QueryError {
    /// The class of this error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::InvalidSql { .. }
            | Self::Refused { .. }
            | Self::InvalidSpec { .. }
            | Self::Evaluation(_) => ErrorKind::InvalidArgument,
            Self::TooManyRows { .. }
            | Self::TooManySeries { .. }
            | Self::Memory { .. }
            | Self::Disk(_)
            | Self::LiveLimit { .. }
            | Self::Links
            | Self::Budget(_)
            | Self::Busy { .. } => ErrorKind::ResourceExhausted,
            Self::Deadline { .. } | Self::SearchIncomplete(_) => ErrorKind::DeadlineExceeded,
            Self::Hot(_) | Self::Lake(_) | Self::ShuttingDown | Self::LinksBusy => {
                ErrorKind::Unavailable
            }
            Self::Worker { kind, .. } => *kind,
            Self::Internal(_) => ErrorKind::Internal,
        }
    }

    /// A mistake in a field of a request.
    pub fn invalid(field: impl Into<String>, message: impl Into<String>) -> Self {
        Self::InvalidSpec {
            field: field.into(),
            message: message.into(),
        }
    }

    /// Whether planning again against a newer snapshot helps.
    pub fn is_trimmed(&self) -> bool {
        matches!(self, Self::Hot(HotTierError::Trimmed { .. }))
    }

    pub fn sql(message: impl Into<String>) -> Self {
        Self::InvalidSql {
            message: message.into(),
        }
    }

    /// A failure that is not the caller's.
    pub fn internal(cause: impl std::fmt::Display) -> Self {
        Self::Internal(cause.to_string())
    }
}

/// Refuses SQL that has more than `limit` of something.
pub fn within(count: usize, limit: usize, what: &str) -> Result<(), QueryError> {
    if count <= limit {
        return Ok(());
    }
    Err(QueryError::sql(format!(
        "too complex: more than {limit} {what}"
    )))
}
