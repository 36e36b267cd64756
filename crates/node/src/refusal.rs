//! The reasons for refusing a request, and their status codes in HTTP and gRPC.

use std::time::Duration;

use axum::http::StatusCode;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};
use watershed_actors::{AppendError, Busy};
use watershed_memory::Exhausted;
use watershed_schema::proto;
use watershed_streams::StreamError;

/// A request that was not served.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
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
    /// A defect of the node.
    #[error("{0}")]
    Internal(String),
}

/// A limit that was reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Spent {
    /// The unit: events or bytes.
    pub(crate) what: &'static str,
    /// The amount that is allowed in the window.
    pub(crate) quota: u64,
    pub(crate) window: Duration,
}

const UNAVAILABLE_RETRY: Duration = Duration::from_secs(1);

impl Refusal {
    /// The label in metrics and stream errors.
    pub(crate) fn as_str(&self) -> &'static str {
        match self {
            Self::Invalid(_) | Self::TooLarge(_) => "invalid",
            Self::SlowBody(_) => "slow_body",
            Self::Overloaded { .. } => "overloaded",
            Self::Limited { .. } => "rate_limited",
            Self::Unavailable(_) => "unavailable",
            Self::Deadline(_) => "deadline",
            Self::Internal(_) => "internal",
        }
    }

    pub(crate) fn code(&self) -> Code {
        match self {
            Self::Invalid(_) => Code::InvalidArgument,
            // Without `RetryInfo`, OTLP exporters do not retry.
            Self::TooLarge(_) => Code::ResourceExhausted,
            Self::Overloaded { .. } | Self::Limited { .. } => Code::ResourceExhausted,
            Self::Unavailable(_) => Code::Unavailable,
            Self::Deadline(_) | Self::SlowBody(_) => Code::DeadlineExceeded,
            Self::Internal(_) => Code::Internal,
        }
    }

    pub(crate) fn http(&self) -> StatusCode {
        match self {
            Self::Invalid(_) => StatusCode::BAD_REQUEST,
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::SlowBody(_) => StatusCode::REQUEST_TIMEOUT,
            Self::Overloaded { .. } | Self::Limited { .. } => StatusCode::TOO_MANY_REQUESTS,
            Self::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
            Self::Deadline(_) => StatusCode::GATEWAY_TIMEOUT,
            Self::Internal(_) => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }

    pub(crate) fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Overloaded { retry_after, .. } | Self::Limited { retry_after, .. } => {
                Some(*retry_after)
            }
            Self::Unavailable(_) | Self::SlowBody(_) => Some(UNAVAILABLE_RETRY),
            Self::Invalid(_) | Self::TooLarge(_) | Self::Deadline(_) | Self::Internal(_) => None,
        }
    }
}

impl Refusal {
    /// The refusal as a message of a stream that continues.
    pub(crate) fn to_proto(&self) -> proto::Refused {
        let retry_after_ms = self.retry_after().map_or(0, |wait| {
            u64::try_from(wait.as_millis()).unwrap_or(u64::MAX)
        });
        proto::Refused {
            code: self.code() as i32,
            message: self.to_string(),
            retry_after_ms,
        }
    }
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        let (code, message) = (refusal.code(), refusal.to_string());
        match refusal.retry_after() {
            Some(wait) => {
                Self::with_error_details(code, message, ErrorDetails::with_retry_info(Some(wait)))
            }
            None => Self::new(code, message),
        }
    }
}

impl From<StreamError> for Refusal {
    fn from(error: StreamError) -> Self {
        match error {
            StreamError::Invalid(reason) => Self::Invalid(reason),
            StreamError::Overloaded {
                reason,
                retry_after,
            } => Self::Overloaded {
                reason,
                retry_after,
            },
            StreamError::Unavailable(_) | StreamError::Draining => {
                Self::Unavailable(error.to_string())
            }
            StreamError::Damaged(_) => Self::Internal(error.to_string()),
            StreamError::Memory(exhausted) => exhausted.into(),
            StreamError::Query(error) => (*error).into(),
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
            | AppendError::Stopped { .. }
            | AppendError::Unknown { .. } => Self::Unavailable(reason),
        }
    }
}
