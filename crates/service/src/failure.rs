//! The failures of queries, streams and storage, as one caller may see them.

use std::time::Duration;

use watershed_access::{Caller, Refusal};
use watershed_query::{ErrorKind, QueryError};
use watershed_streams::StreamError;

/// The retry time after a query that was too large.
const TOO_LARGE_RETRY: Duration = Duration::from_secs(1);

/// Converts errors for a caller. Their causes may name files and other tenants, so only operators get them.
#[derive(Clone, Copy)]
pub(crate) struct Failures {
    shows_causes: bool,
}

impl Failures {
    /// For the node's own work.
    pub(crate) const OWN: Self = Self { shows_causes: true };

    pub(crate) fn of(caller: &Caller) -> Self {
        Self {
            shows_causes: caller.is_operator(),
        }
    }

    pub(crate) fn disclose(self, summary: &str, cause: String) -> String {
        if cause.is_empty() || self.shows_causes {
            return cause;
        }
        format!("{summary}; the node's log has the cause")
    }

    pub(crate) fn query(self, error: &QueryError) -> Refusal {
        let mut reason = error.to_string();
        if matches!(error, QueryError::Lake(_) | QueryError::Internal(_)) {
            tracing::warn!(%error, "a query failed");
            reason = self.disclose("the query failed on the server", reason);
        }
        let refusal = match error.kind() {
            _ if matches!(error, QueryError::SearchIncomplete(_)) => Refusal::Incomplete(reason),
            ErrorKind::InvalidArgument => Refusal::Invalid(reason),
            ErrorKind::ResourceExhausted => Refusal::Overloaded {
                reason,
                retry_after: match error {
                    QueryError::Budget(exhausted) => exhausted.retry_after,
                    _ => TOO_LARGE_RETRY,
                },
            },
            ErrorKind::DeadlineExceeded => Refusal::Deadline(reason),
            ErrorKind::Unavailable => Refusal::Unavailable(reason),
            ErrorKind::Internal => Refusal::Internal(reason),
        };
        metrics::counter!("watershed_queries_failed_total", "reason" => refusal.as_str())
            .increment(1);
        refusal
    }

    pub(crate) fn stream(self, error: StreamError) -> Refusal {
        match error {
            StreamError::Invalid(reason) => Refusal::Invalid(reason),
            StreamError::Overloaded {
                reason,
                retry_after,
            } => Refusal::Overloaded {
                reason,
                retry_after,
            },
            StreamError::Unavailable(_) | StreamError::Draining => Refusal::unavailable(error),
            StreamError::Damaged(_) => Refusal::Internal(error.to_string()),
            StreamError::Memory(exhausted) => exhausted.into(),
            StreamError::Query(error) => self.query(&error),
        }
    }
}
