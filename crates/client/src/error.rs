//! The error type of all calls. Programs may match it exhaustively, so it gets no new variants.

use std::time::Duration;

use tonic::Code;
use tonic::metadata::MetadataValue;
use tonic_types::StatusExt as _;

/// Marks a status that the client created.
const LOCAL: &str = "watershed-client";
/// Marks the status of a change to an object that has another version.
const CONFLICT: &str = "watershed-conflict";

/// Why a call or a stream ended.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The address, the API key or a TLS file cannot be used.
    #[error("{0}")]
    Endpoint(String),
    /// The tenant's name cannot be sent.
    #[error("tenant {0:?} is not a valid name")]
    Tenant(String),
    /// The connection or the TLS handshake failed.
    #[error("not reachable: {}", root_cause(.0))]
    Unreachable(#[source] tonic::transport::Error),
    /// The server refused the call, the connection broke, or an event was not stored.
    #[error("{}", describe(.0))]
    Status(Box<tonic::Status>),
    /// The response is damaged, or does not fit the requested type.
    #[error("result is not readable: {0}")]
    Result(#[from] arrow::error::ArrowError),
    /// The server skipped events without saying so, or sent some twice.
    #[error("shard {shard}: expected seq {expected}, got {got}")]
    Broken {
        /// Shard of the stream.
        shard: u32,
        /// The expected sequence number.
        expected: u64,
        /// The received sequence number.
        got: u64,
    },
    /// A message that the protocol does not know.
    #[error("server sent {0}")]
    Protocol(&'static str),
}

impl Error {
    /// Whether the same call may succeed later; a repeated publish is recognised by the events' ids.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Unreachable(_) => true,
            Self::Status(status) if !self.is_conflict() => {
                matches!(
                    status.code(),
                    Code::Unavailable | Code::ResourceExhausted | Code::Aborted
                ) || is_cut(status)
            }
            _ => false,
        }
    }

    /// The delay that the server requests before a retry.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        let Self::Status(status) = self else {
            return None;
        };
        status.get_details_retry_info()?.retry_delay
    }

    /// Whether [`crate::Following`] reports events that it cannot deliver.
    #[must_use]
    pub fn is_gap(&self) -> bool {
        matches!(self, Self::Status(status) if status.code() == Code::OutOfRange && is_local(status))
    }

    /// Whether an object does not have the expected version. Read it again before the next change.
    #[must_use]
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Status(status) if status.metadata().contains_key(CONFLICT))
    }

    /// The failure of a change to an object, where `ABORTED` means a conflict.
    pub(crate) fn of_change(mut status: tonic::Status) -> Self {
        if status.code() == Code::Aborted {
            let marker = MetadataValue::from_static("");
            status.metadata_mut().insert(CONFLICT, marker);
        }
        status.into()
    }

    pub(crate) fn local(mut status: tonic::Status) -> Self {
        status
            .metadata_mut()
            .insert(LOCAL, MetadataValue::from_static(""));
        status.into()
    }

    /// Whether no server responded.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        match self {
            Self::Unreachable(_) => true,
            Self::Status(status) => is_cut(status),
            _ => false,
        }
    }
}

fn describe(status: &tonic::Status) -> String {
    let message = status.message();
    if is_local(status) {
        message.to_owned()
    } else if is_cut(status) {
        format!("connection failed: {}", root_cause(status))
    } else if message.contains("mapped from HTTP status code 404") {
        "this is an HTTP port; use the node's gRPC port, 4317 by default".to_owned()
    } else {
        format!("server answered {:?}: {message}", status.code())
    }
}

fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

fn is_local(status: &tonic::Status) -> bool {
    status.metadata().contains_key(LOCAL)
}

/// The transport broke; a status that the server sent has no source.
fn is_cut(status: &tonic::Status) -> bool {
    std::error::Error::source(status).is_some()
}

/// An established connection broke. The failure to make one is `UNAVAILABLE`.
pub(crate) fn was_closed(status: &tonic::Status) -> bool {
    is_cut(status) && status.code() != Code::Unavailable
}

impl From<tonic::Status> for Error {
    fn from(status: tonic::Status) -> Self {
        Self::Status(Box::new(status))
    }
}
