//! The reasons for refusing a request. Each protocol maps them to its status codes.

use std::time::Duration;

use watershed_actors::{AppendError, Busy};
use watershed_memory::Exhausted;
use watershed_memory::request::Exceeded;

use crate::denial::Denial;

/// A request that was not served.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Bad input: names the field and the limit. Nothing was written.
    #[error("{0}")]
    Invalid(String),
    /// The request exceeds a size limit. Nothing was written.
    #[error("{0}")]
    TooLarge(String),
    /// The body did not arrive in time. Nothing was written.
    #[error("{0}")]
    SlowBody(String),
    /// Too much at the moment. Nothing was written.
    #[error("{reason}")]
    Overloaded {
        reason: String,
        retry_after: Duration,
    },
    /// More than the tenant may send. Nothing was written.
    #[error("{reason}")]
    Limited {
        reason: String,
        retry_after: Duration,
        spent: Spent,
    },
    /// Not now; something may have been written, a retry is recognised.
    #[error("{0}")]
    Unavailable(String),
    /// It took longer than allowed.
    #[error("{0}")]
    Deadline(String),
    /// A search reached its deadline. The rows before this error are valid.
    #[error("{0}")]
    Incomplete(String),
    /// The caller lacks a valid key or a right.
    #[error("{}", .0.message())]
    Denied(#[from] Denial),
    /// The request would grant more than the caller has.
    #[error("{0}")]
    Forbidden(String),
    /// The request names something that does not exist, or that the caller may not see.
    #[error("{0}")]
    NotFound(String),
    /// The request is valid, but not in the present state.
    #[error("{0}")]
    Precondition(String),
    /// A query selects more than a limit allows, and would do so again.
    #[error("{0}")]
    Excessive(String),
    /// The operation met a concurrent change or was given up; start it again from the beginning.
    #[error("{0}")]
    Aborted(String),
    /// A defect of the node.
    #[error("{0}")]
    Internal(String),
}

/// A limit that was reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spent {
    /// The unit: events or bytes.
    pub what: &'static str,
    /// The amount that is allowed in the window.
    pub quota: u64,
    pub window: Duration,
}

const UNAVAILABLE_RETRY: Duration = Duration::from_secs(1);

impl Refusal {
    /// The label in metrics and stream errors.
    #[must_use]
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Invalid(_) | Self::TooLarge(_) => "invalid",
            Self::SlowBody(_) => "slow_body",
            Self::Overloaded { .. } => "overloaded",
            Self::Limited { .. } => "rate_limited",
            Self::Unavailable(_) => "unavailable",
            Self::Deadline(_) | Self::Incomplete(_) => "deadline",
            Self::Denied(_) | Self::Forbidden(_) => "denied",
            Self::NotFound(_) => "not_found",
            Self::Precondition(_) | Self::Excessive(_) => "failed_precondition",
            Self::Aborted(_) => "aborted",
            Self::Internal(_) => "internal",
        }
    }

    /// The cause, for programs that treat some in their own way (`docs/reference/http-api.md`).
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Denied(denial) => denial.reason(),
            Self::TooLarge(_) | Self::Excessive(_) => "too_large",
            _ => self.as_str(),
        }
    }

    /// A failure of another part of the node, which a retry may not meet.
    #[must_use]
    pub fn unavailable(error: impl std::fmt::Display) -> Self {
        Self::Unavailable(error.to_string())
    }

    /// The time after which the same request may succeed.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Overloaded { retry_after, .. } | Self::Limited { retry_after, .. } => {
                Some(*retry_after)
            }
            Self::Unavailable(_) | Self::SlowBody(_) => Some(UNAVAILABLE_RETRY),
            _ => None,
        }
    }
}

impl From<Busy> for Refusal {
    fn from(busy: Busy) -> Self {
        Self::Overloaded {
            reason: busy.to_string(),
            retry_after: busy.retry_after,
        }
    }
}

impl From<Exhausted> for Refusal {
    fn from(exhausted: Exhausted) -> Self {
        let reason = exhausted.to_string();
        if exhausted.is_permanent() {
            return Self::TooLarge(reason);
        }
        Self::Overloaded {
            reason,
            retry_after: exhausted.retry_after,
        }
    }
}

impl From<Exceeded> for Refusal {
    fn from(exceeded: Exceeded) -> Self {
        match exceeded {
            Exceeded::Deadline(_) | Exceeded::Cpu(_) | Exceeded::Cancelled => {
                Self::Deadline(exceeded.to_string())
            }
            Exceeded::Memory(_) => Self::Precondition(exceeded.to_string()),
            Exceeded::Budget(exhausted) => exhausted.into(),
        }
    }
}

impl From<AppendError> for Refusal {
    fn from(error: AppendError) -> Self {
        let reason = error.to_string();
        match error {
            AppendError::DiskFull { retry_after, .. }
            | AppendError::Busy { retry_after, .. }
            | AppendError::ArchiveBehind { retry_after, .. } => Self::Overloaded {
                reason,
                retry_after,
            },
            AppendError::NotLeader { .. }
            | AppendError::Rerouted { .. }
            | AppendError::Stopped { .. }
            | AppendError::Unknown { .. } => Self::Unavailable(reason),
        }
    }
}
