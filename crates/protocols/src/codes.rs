//! The status codes of refusals in gRPC and HTTP.

use http::StatusCode;
use serde_json::{Value, json};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};
use watershed_access::Denial;
use watershed_service::Refusal;

fn both(refusal: &Refusal) -> (Code, StatusCode) {
    match refusal {
        Refusal::Invalid(_) => (Code::InvalidArgument, StatusCode::BAD_REQUEST),
        // Without `RetryInfo`, OTLP exporters do not retry.
        Refusal::TooLarge(_) => (Code::ResourceExhausted, StatusCode::PAYLOAD_TOO_LARGE),
        Refusal::SlowBody(_) => (Code::DeadlineExceeded, StatusCode::REQUEST_TIMEOUT),
        Refusal::Overloaded { .. } | Refusal::Limited { .. } => {
            (Code::ResourceExhausted, StatusCode::TOO_MANY_REQUESTS)
        }
        Refusal::Unavailable(_) => (Code::Unavailable, StatusCode::SERVICE_UNAVAILABLE),
        Refusal::Deadline(_) | Refusal::Incomplete(_) => {
            (Code::DeadlineExceeded, StatusCode::GATEWAY_TIMEOUT)
        }
        Refusal::Denied(denial) if denial.is_unauthenticated() => {
            (Code::Unauthenticated, StatusCode::UNAUTHORIZED)
        }
        Refusal::Denied(_) | Refusal::Forbidden(_) => {
            (Code::PermissionDenied, StatusCode::FORBIDDEN)
        }
        Refusal::NotFound(_) => (Code::NotFound, StatusCode::NOT_FOUND),
        Refusal::Precondition(_) | Refusal::Excessive(_) => {
            (Code::FailedPrecondition, StatusCode::BAD_REQUEST)
        }
        Refusal::Aborted(_) => (Code::Aborted, StatusCode::CONFLICT),
        Refusal::Internal(_) => (Code::Internal, StatusCode::INTERNAL_SERVER_ERROR),
    }
}

pub(crate) fn grpc(refusal: &Refusal) -> Code {
    both(refusal).0
}

pub(crate) fn http(refusal: &Refusal) -> StatusCode {
    both(refusal).1
}

/// A refusal as the status of a gRPC call.
#[must_use]
pub fn status(refusal: Refusal) -> Status {
    let (code, message) = (grpc(&refusal), refusal.to_string());
    match refusal.retry_after() {
        Some(wait) => {
            Status::with_error_details(code, message, ErrorDetails::with_retry_info(Some(wait)))
        }
        None => Status::new(code, message),
    }
}

/// The last message of a WebSocket or of server-sent events whose caller has lost access.
pub(crate) fn access_ended(denial: &Denial) -> Value {
    json!({ "type": "error", "code": "unauthenticated", "message": denial.message() })
}
