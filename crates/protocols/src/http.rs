//! The HTTP API: every source, SQL, analytics, streams, health, metrics.

mod address;
mod analytics;
mod answer;
mod api;
mod console;
mod gzip;
mod health;
pub(crate) mod iceberg;
mod jaeger;
mod mcp;
mod openapi;
mod otlp;
mod prometheus;
mod remote_write;
mod sentry;
mod sources;
mod sql;
mod stream;
mod typed;

use std::path::PathBuf;
use std::sync::Arc;

use axum::{Extension, Router};
use watershed_service::{Caller, Service};

use crate::endpoint::Endpoint;
pub use answer::refusal_json;
use openapi::Route;

/// The parts of the HTTP API that are not operations of the service.
pub struct HttpSettings {
    /// The folder of the console; empty for the embedded one.
    pub console_dir: PathBuf,
    pub grpc_port: u16,
    pub pg_port: Option<u16>,
    pub has_tls: bool,
    /// The address for links to the console; empty for that of the request.
    pub external_url: String,
    pub metrics_public: bool,
    /// Renders the metrics of the process, given whether the node is ready.
    pub metrics: Box<dyn Fn(bool) -> String + Send + Sync>,
}

/// State that the handlers share.
#[derive(Clone)]
pub(crate) struct Context {
    service: Service,
    settings: Arc<HttpSettings>,
}

/// The caller, which the guard adds to every request that is not public.
type Authenticated = Extension<Arc<Caller>>;

pub(crate) fn router(service: Service, settings: HttpSettings) -> Router {
    let settings = Arc::new(settings);
    routes().with_state(Context { service, settings })
}

/// Those that are not described need an entry in `guard/endpoints.rs`.
pub(crate) fn routes() -> Router<Context> {
    let add = |router: Router<_>, route: Route| {
        router.route(route.operation.endpoint.path, route.handler)
    };
    (described().into_iter().fold(Router::new(), add))
        .merge(otlp::routes())
        .merge(sources::routes())
        .merge(console::routes())
        .merge(iceberg::routes())
        .merge(jaeger::routes())
        .merge(mcp::routes())
        .merge(prometheus::routes())
        .merge(sentry::routes())
}

/// The declarations of our own API.
pub(crate) fn endpoints() -> impl Iterator<Item = Endpoint> {
    described()
        .into_iter()
        .map(|route| route.operation.endpoint)
}

/// The routes of our own API, in the order of its OpenAPI document.
fn described() -> Vec<Route> {
    let mut routes = sources::script_route();
    routes.extend(sql::routes());
    routes.extend(stream::routes());
    routes.extend(analytics::routes());
    routes.extend(api::routes());
    routes.extend(health::routes());
    routes.extend(openapi::routes());
    routes
}
