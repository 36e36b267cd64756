//! The parts that all gRPC methods share.

use std::sync::Arc;

use tonic::{Request, Response, Status};
use watershed_schema::proto;
use watershed_service::{Caller, Refusal, Service};

use crate::codes;

/// Implements the generated services.
pub(super) struct Api(pub(super) Service);

/// The caller and the message of a request.
pub(super) fn split<T>(request: Request<T>) -> (Arc<Caller>, T) {
    let (_, mut extensions, message) = request.into_parts();
    let caller = extensions.remove();
    (
        caller.expect("invariant: the guard adds the caller"),
        message,
    )
}

pub(super) fn respond<T>(result: Result<T, Refusal>) -> Result<Response<T>, Status> {
    result.map(Response::new).map_err(codes::status)
}

/// A refusal as a message of a stream that continues.
pub(super) fn refused(refusal: &Refusal) -> proto::Refused {
    let wait = refusal.retry_after().unwrap_or_default();
    proto::Refused {
        code: codes::grpc(refusal) as i32,
        message: refusal.to_string(),
        retry_after_ms: u64::try_from(wait.as_millis()).unwrap_or(u64::MAX),
    }
}
