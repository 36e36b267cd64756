//! `QueryService.GetTrace` and `GetSession`. They bypass the generated service, because decoded
//! events take some twenty times the memory of encoded ones.

use axum::Router;
use bytes::Bytes;
use prost::Message as _;
use tonic::{Request, Status};
use watershed_query::{Engine, Lookup};
use watershed_schema::proto::{GetSessionRequest, GetTraceRequest};

use super::Context;
use super::query::status;
use super::raw::unary;
use crate::refusal::Refusal;
use crate::tenant;

pub(super) fn routes(context: &Context) -> Router {
    let route = |path, kind| {
        let engine = context.engine.clone();
        unary(path, move |request| lookup(engine.clone(), kind, request))
    };
    route("/watershed.v1.QueryService/GetTrace", Lookup::Trace).merge(route(
        "/watershed.v1.QueryService/GetSession",
        Lookup::Session,
    ))
}

async fn lookup(engine: Engine, kind: Lookup, request: Request<Bytes>) -> Result<Bytes, Status> {
    let tenant = tenant::of(&request.metadata().clone().into_headers())?;
    let message = &request.get_ref()[..];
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
    let id = id.map_err(|error| Refusal::Invalid(format!("cannot decode the request: {error}")))?;
    if id.is_empty() {
        return Err(Refusal::Invalid(format!("{field} is missing")).into());
    }
    engine.lookup(&tenant, kind, &id).await.map_err(status)
}
