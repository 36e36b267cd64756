//! The HTTP API: every source, SQL, analytics, streams, health, metrics.

mod address;
mod analytics;
mod answer;
mod api;
mod console;
mod health;
pub(crate) mod iceberg;
mod jaeger;
mod mcp;
mod otlp;
mod prometheus;
mod remote_write;
mod sources;
mod sql;
mod stream;

use std::path::PathBuf;
use std::sync::Arc;

use axum::{Extension, Router};
use watershed_service::{Caller, Service};

pub use answer::refusal_json;

/// The parts of the HTTP API that are not operations of the service.
pub struct HttpSettings {
    /// The folder of the console; empty for the embedded one.
    pub console_dir: PathBuf,
    pub grpc_port: u16,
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

/// Each of these needs an entry in `guard/endpoints.rs`.
pub(crate) fn routes() -> Router<Context> {
    Router::new()
        .merge(otlp::routes())
        .merge(sources::routes())
        .merge(analytics::routes())
        .merge(api::routes())
        .merge(console::routes())
        .merge(iceberg::routes())
        .merge(jaeger::routes())
        .merge(mcp::routes())
        .merge(prometheus::routes())
        .merge(sql::routes())
        .merge(stream::routes())
        .merge(health::routes())
}
