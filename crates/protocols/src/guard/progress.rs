//! `Prefer: progress` on any request that reads (`docs/reference/limits.md`).
//!
//! A slow response begins with lines of progress. Its status and its own body follow in the same
//! response, so no node keeps a state for it, and closing the connection cancels the work.

use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt as _, ok};
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use http::HeaderMap;
use serde_json::{Value, json};
use tokio::time::timeout;
use watershed_memory::{MemoryBudget, Purpose};
use watershed_service::{Service, Watch};

use crate::headers::REASON;
use crate::http::refusal_json;
use crate::raw::Reserved;

const INTERVAL: Duration = Duration::from_millis(500);
const HEADERS: [(&str, &str); 3] = [
    ("content-type", "application/x-watershed-progress"),
    ("cache-control", "no-store"),
    ("x-accel-buffering", "no"),
];

type Chunks = BoxStream<'static, Result<Bytes, axum::Error>>;

/// `None` unless the client wants progress.
pub(super) fn preferred(headers: &HeaderMap) -> Option<Watch> {
    let prefers = |name: &str| {
        let lists = headers
            .get_all("prefer")
            .iter()
            .filter_map(|list| list.to_str().ok());
        lists
            .flat_map(|list| list.split(','))
            .any(|one| one.trim().eq_ignore_ascii_case(name))
    };
    prefers("progress").then(|| Watch {
        is_long: prefers("long"),
        ..Watch::default()
    })
}

/// Runs a request. A response that is ready in time is unchanged.
pub(super) async fn respond(
    service: &Service,
    watch: Watch,
    work: BoxFuture<'static, Response>,
) -> Response {
    let (progress, memory) = (watch.progress.clone(), service.memory().clone());
    let work = service.watched(watch, work);
    let mut work = work.map(|done| done.unwrap_or_else(|refusal| refusal_json(&refusal)));
    if let Ok(response) = timeout(INTERVAL, &mut work).await {
        return response;
    }
    let report = move || {
        let now = progress.so_far();
        let planned = now.hot_events_planned + now.lake_events_planned;
        line(&json!({ "read": planned.min(now.hot_events + now.lake_events), "planned": planned }))
    };
    let first = report();
    let rest = stream::unfold(Some((work, report, memory)), |state| async move {
        let (mut work, report, memory) = state?;
        Some(match timeout(INTERVAL, &mut work).await {
            Ok(response) => (ending(response, memory), None),
            Err(_) => (report(), Some((work, report, memory))),
        })
    });
    (HEADERS, Body::from_stream(first.chain(rest.flatten()))).into_response()
}

fn line(value: &Value) -> Chunks {
    stream::once(ok(Bytes::from(format!("{value}\n")))).boxed()
}

fn ending(response: Response, memory: MemoryBudget) -> Chunks {
    let mut status = json!({ "status": response.status().as_u16() });
    if let Some(reason) = response.headers().get(REASON) {
        status["reason"] = reason.to_str().ok().into();
    }
    // The listener charges such a body, but sees only the stream around it.
    let is_unreserved = response.body().size_hint().exact().is_some()
        && response.extensions().get::<Reserved>().is_none();
    let body = response
        .into_body()
        .into_data_stream()
        .map_ok(move |chunk| match is_unreserved {
            true => memory.charge(Purpose::Query, chunk),
            false => chunk,
        });
    line(&status).chain(body).boxed()
}
