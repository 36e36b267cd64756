//! Health and the node's own metrics.

use axum::extract::State;
use http::StatusCode;
use serde_json::json;

use super::Context;
use super::openapi::{Draft, Part, Route, get, tagged};
use crate::endpoint::{METRICS, PUBLIC};

const TEXT: &str = "text/plain";

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        get("/livez", PUBLIC, async || "ok\n".to_owned())
            .named("getLiveness", "Check that the process runs"),
        get("/readyz", PUBLIC, ready)
            .named("getReadiness", "Check that the node can serve requests")
            .about("The lines after `ok` are conditions that need attention."),
        get("/healthz", PUBLIC, ready).named("getHealth", "The same as /readyz"),
        get("/metrics", METRICS, metrics)
            .named("getNodeMetrics", "Get the node's own metrics")
            .about("The text format of Prometheus (`docs/reference/node-metrics.md`)."),
    ];
    tagged("Node", routes)
}

impl Part for String {
    fn describe(draft: &mut Draft<'_>) {
        draft.text(TEXT);
    }
}

impl Part for (StatusCode, String) {
    fn describe(draft: &mut Draft<'_>) {
        draft.text(TEXT);
        draft.status(503, "The reasons why it cannot, one per line.")["content"] =
            json!({ TEXT: { "schema": { "type": "string" } } });
    }
}

/// 200 if the node can serve requests.
pub(super) async fn ready(State(context): State<Context>) -> (StatusCode, String) {
    match context.service.readiness() {
        Ok(conditions) => (StatusCode::OK, format!("ok\n{conditions}")),
        Err(reasons) => (StatusCode::SERVICE_UNAVAILABLE, reasons),
    }
}

async fn metrics(State(context): State<Context>) -> String {
    context.service.update_gauges();
    (context.settings.metrics)(context.service.readiness().is_ok())
}
