//! Health and the node's own metrics.

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use http::StatusCode;

use super::Context;

pub(super) fn routes() -> Router<Context> {
    Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .route("/healthz", get(ready))
        .route("/metrics", get(metrics))
}

/// 200 if the node can serve requests. The lines after `ok` are conditions that need attention.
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
