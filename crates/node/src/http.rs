//! The HTTP API: every source, SQL, analytics, streams, health, metrics.

mod analytics;
mod answer;
mod api;
pub(crate) mod body;
mod console;
mod health;
mod otlp;
mod sources;
mod sql;
mod stream;

use std::path::Path;
use std::sync::Arc;

use axum::Router;
use metrics_exporter_prometheus::PrometheusHandle;
use watershed_actors::Node;
use watershed_lake::Lake;
use watershed_query::Engine;
use watershed_streams::Streams;

pub(crate) use answer::refusal_json;

use crate::drain::Drain;
use crate::ingest::Intake;

/// State that the handlers share.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) auth: crate::auth::Auth,
    pub(crate) node: Node,
    pub(crate) intake: Intake,
    pub(crate) lake: Option<Arc<Lake>>,
    pub(crate) console_dir: Arc<Path>,
    pub(crate) grpc_port: u16,
    pub(crate) drain: Drain,
    pub(crate) streams: Streams,
    pub(crate) metrics: PrometheusHandle,
    pub(crate) gauges: Arc<crate::cluster::Gauges>,
    pub(crate) engine: Engine,
}

/// Returns all routes.
pub(crate) fn router(context: Context) -> Router {
    let auth = context.auth.clone();
    auth.guard(crate::listen::Port::Http, routes().with_state(context))
}

/// Each of these needs an entry in `auth/endpoints.rs`.
pub(crate) fn routes() -> Router<Context> {
    Router::new()
        .merge(otlp::routes())
        .merge(sources::routes())
        .merge(analytics::routes())
        .merge(api::routes())
        .merge(console::routes())
        .merge(sql::routes())
        .merge(stream::routes())
        .merge(health::routes())
}
