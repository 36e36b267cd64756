//! The protocols that clients speak, one folder each: `http`, `grpc` and `postgres`.
//!
//! **Invariant:** a protocol decodes a request, calls the [`Service`] with the caller, and encodes
//! the result. It cannot reach the cluster, the lake or the query engine.

mod codes;
mod csv;
mod endpoint;
mod grpc;
mod guard;
mod headers;
mod http;
pub mod inbound;
mod otlp;
mod patience;
mod port;
pub mod postgres;
mod preview;
mod sql;

use axum::Router;
use tonic_health::server::HealthReporter;
use watershed_service::Service;

pub use self::http::{HttpSettings, refusal_json};
pub use codes::status;
pub use csv::Csv;
pub use grpc::{raw, set_health};
pub use guard::is_stream;
pub use port::Port;

/// All HTTP routes, behind access control.
pub fn http_router(service: &Service, settings: HttpSettings) -> Router {
    let metrics_public = settings.metrics_public;
    let router = http::router(service.clone(), settings);
    guard::protect(router, Port::Http, service, metrics_public)
}

/// All gRPC services, behind access control, and the reporter of their health.
pub fn grpc_router(service: &Service) -> (Router, HealthReporter) {
    let (reporter, health) = tonic_health::server::health_reporter();
    let router = grpc::routes(service).add_service(health).into_axum_router();
    (guard::protect(router, Port::Grpc, service, false), reporter)
}
