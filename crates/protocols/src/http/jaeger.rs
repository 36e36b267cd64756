//! Jaeger's query API under `/jaeger`: the classic one, and version 3 (`docs/reference/tools.md`).

mod classic;
mod parameters;
mod stored;
mod v3;

use axum::Router;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use http::{StatusCode, Uri};
use serde_json::json;
use watershed_service::Refusal;
use watershed_service::spans::{Detail, Names};

use super::{Authenticated, Context, answer};
use crate::codes;
use parameters::{Parameters, TraceIds};

pub(super) fn routes() -> Router<Context> {
    Router::new()
        .route("/jaeger/api/services", get(services))
        .route("/jaeger/api/services/{service}/operations", get(names))
        .route("/jaeger/api/operations", get(operations))
        .route("/jaeger/api/traces", get(traces))
        .route("/jaeger/api/traces/{id}", get(trace))
        .route("/jaeger/api/dependencies", get(dependencies))
        .route("/jaeger/api/v3/services", get(v3_services))
        .route("/jaeger/api/v3/operations", get(v3_operations))
        .route("/jaeger/api/v3/trace-summaries", get(v3_summaries))
        .route("/jaeger/api/v3/traces", get(v3_traces))
        .route("/jaeger/api/v3/traces/{id}", get(v3_trace))
}

/// A response of the classic API, which decides the form of an error.
struct Classic(Bytes);
/// A response of version 3.
struct V3(Bytes);
/// An error in the form of the API `A`.
struct Failure<A>(Refusal, std::marker::PhantomData<A>);
type Reply<A> = Result<A, Failure<A>>;

impl<A> From<Refusal> for Failure<A> {
    fn from(refusal: Refusal) -> Self {
        Self(refusal, std::marker::PhantomData)
    }
}

impl IntoResponse for Classic {
    fn into_response(self) -> Response {
        answer::respond(StatusCode::OK, answer::JSON, self.0)
    }
}

impl IntoResponse for V3 {
    fn into_response(self) -> Response {
        answer::respond(StatusCode::OK, answer::JSON, self.0)
    }
}

impl IntoResponse for Failure<Classic> {
    fn into_response(self) -> Response {
        let error = json!({ "code": codes::http(&self.0).as_u16(), "msg": self.0.to_string() });
        let body = json!({ "data": null, "total": 0, "limit": 0, "offset": 0, "errors": [error] });
        answer::refusal(&self.0, answer::JSON, body.to_string())
    }
}

impl IntoResponse for Failure<V3> {
    fn into_response(self) -> Response {
        let code = codes::http(&self.0).as_u16();
        let body = json!({ "error": { "httpCode": code, "message": self.0.to_string() } });
        answer::refusal(&self.0, answer::JSON, body.to_string())
    }
}

async fn services(context: State<Context>, uri: Uri, caller: Authenticated) -> Reply<Classic> {
    let recent = Parameters::of(&uri).recent_spans()?;
    let json = (context.service).span_names(&caller, &recent, Names::Services, classic::names);
    Ok(Classic(json.await?))
}

async fn names(
    context: State<Context>,
    Path(service): Path<String>,
    uri: Uri,
    caller: Authenticated,
) -> Reply<Classic> {
    let mut recent = Parameters::of(&uri).recent_spans()?;
    recent.service = service;
    let json = (context.service).span_names(&caller, &recent, Names::Operations, classic::names);
    Ok(Classic(json.await?))
}

async fn operations(context: State<Context>, uri: Uri, caller: Authenticated) -> Reply<Classic> {
    let (recent, names) = (
        Parameters::of(&uri).recent_spans()?,
        Names::OperationsWithKinds,
    );
    let json = (context.service).span_names(&caller, &recent, names, classic::operations);
    Ok(Classic(json.await?))
}

async fn traces(context: State<Context>, uri: Uri, caller: Authenticated) -> Reply<Classic> {
    let (service, parameters) = (&context.service, Parameters::of(&uri));
    let ids = TraceIds::of(parameters.all("traceid"))?;
    let traces = if ids.stored().is_empty() {
        let (criteria, limit) = (parameters.classic_search()?, parameters.limit()?);
        (service.search_traces(&caller, &criteria, limit, Detail::Whole)).await?
    } else {
        service.traces_by_id(&caller, &ids.stored()).await?
    };
    let json = traces.encode(move |traces| {
        let missing = ids.missing(&traces);
        classic::traces(traces, &missing)
    });
    Ok(Classic(json.await?))
}

fn not_found() -> Refusal {
    Refusal::NotFound("trace not found".to_owned())
}

async fn trace(
    context: State<Context>,
    Path(id): Path<String>,
    caller: Authenticated,
) -> Reply<Classic> {
    let ids = TraceIds::of([id.as_str()].into_iter())?.stored();
    let traces = context.service.traces_by_id(&caller, &ids).await?;
    let json = traces.encode(|traces| match traces.is_empty() {
        true => Err(not_found()),
        false => classic::traces(traces, &[]),
    });
    Ok(Classic(json.await?))
}

async fn dependencies(context: State<Context>, uri: Uri, caller: Authenticated) -> Reply<Classic> {
    let parameters = Parameters::of(&uri);
    let (scope, service) = (parameters.lookback()?, parameters.text("service"));
    let encode = move |map| classic::dependencies(&map, &service);
    let json = context
        .service
        .service_map_as(&caller, scope, false, encode);
    Ok(Classic(json.await?))
}

async fn v3_services(context: State<Context>, uri: Uri, caller: Authenticated) -> Reply<V3> {
    let recent = Parameters::of(&uri).recent_spans()?;
    let json = (context.service).span_names(&caller, &recent, Names::Services, v3::services);
    Ok(V3(json.await?))
}

async fn v3_operations(context: State<Context>, uri: Uri, caller: Authenticated) -> Reply<V3> {
    let (recent, names) = (
        Parameters::of(&uri).recent_spans()?,
        Names::OperationsWithKinds,
    );
    let json = (context.service).span_names(&caller, &recent, names, v3::operations);
    Ok(V3(json.await?))
}

async fn v3_summaries(context: State<Context>, uri: Uri, caller: Authenticated) -> Reply<V3> {
    let parameters = Parameters::of(&uri);
    let (criteria, limit) = (parameters.v3_search()?, parameters.limit()?);
    let traces = (context.service).search_traces(&caller, &criteria, limit, Detail::Outline);
    let json = traces.await?.encode(|traces| v3::summaries(&traces));
    Ok(V3(json.await?))
}

async fn v3_traces(context: State<Context>, uri: Uri, caller: Authenticated) -> Reply<V3> {
    let parameters = Parameters::of(&uri);
    let (criteria, limit) = (parameters.v3_search()?, parameters.limit()?);
    let traces = (context.service).search_traces(&caller, &criteria, limit, Detail::Whole);
    let json = traces.await?.encode(|traces| match traces.is_empty() {
        true => Err(Refusal::NotFound("no traces found".to_owned())),
        false => v3::traces(&traces),
    });
    Ok(V3(json.await?))
}

async fn v3_trace(
    context: State<Context>,
    Path(id): Path<String>,
    caller: Authenticated,
) -> Reply<V3> {
    let ids = TraceIds::of([id.as_str()].into_iter())?.stored();
    let traces = context.service.traces_by_id(&caller, &ids).await?;
    let json = traces.encode(|traces| match traces.is_empty() {
        true => Err(not_found()),
        false => v3::traces(&traces),
    });
    Ok(V3(json.await?))
}
