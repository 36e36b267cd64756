//! `QueryService.GetTrace` and `GetSession`. They bypass the generated service, because decoded
//! events take some twenty times the memory of encoded ones.

use axum::Router;
use bytes::Bytes;
use prost::Message as _;
use tonic::{Request, Status};
use watershed_schema::proto::{GetSessionRequest, GetTraceRequest};
use watershed_service::{Lookup, Service};

use super::call::split;
use super::raw::unary;
use crate::codes::status;

pub(super) fn routes(service: &Service) -> Router {
    let route = |path, kind| {
        let service = service.clone();
        unary(path, move |request| lookup(service.clone(), kind, request))
    };
    let traces = route("/watershed.v1.QueryService/GetTrace", Lookup::Trace);
    traces.merge(route(
        "/watershed.v1.QueryService/GetSession",
        Lookup::Session,
    ))
}

async fn lookup(service: Service, kind: Lookup, request: Request<Bytes>) -> Result<Bytes, Status> {
    let (caller, message) = split(request);
    let (field, id) = match kind {
        Lookup::Trace => (
            "trace_id",
            GetTraceRequest::decode(message).map(|request| request.trace_id.to_ascii_lowercase()),
        ),
        Lookup::Session => (
            "session_id",
            GetSessionRequest::decode(message).map(|request| request.session_id),
        ),
    };
    let id = id
        .map_err(|error| Status::invalid_argument(format!("cannot decode the request: {error}")))?;
    if id.is_empty() {
        return Err(Status::invalid_argument(format!("{field} is missing")));
    }
    service.lookup(&caller, kind, &id).await.map_err(status)
}
