//! The responses of the ports while the node starts.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::response::IntoResponse as _;
use axum::routing::get;
use http::StatusCode;
use metrics_exporter_prometheus::PrometheusHandle;
use tokio::time::sleep;
use tonic_health::ServingStatus;

use crate::cluster::{Gauges, Presence};
use crate::listen::Server;
use watershed_protocols::{Port, refusal_json, set_health, status};
use watershed_service::Refusal;

/// Requests are held for this time before they are refused: most starts are over by then.
const HOLD: Duration = Duration::from_millis(500);
const LOG_INTERVAL: Duration = Duration::from_secs(1);
/// A start that takes so many intervals is logged as a warning, and again after as many.
const INTERVALS_PER_WARNING: u32 = 60;

/// Answers requests and logs what the node waits for, until the future is dropped.
pub(super) async fn answer(
    server: &Server,
    presence: &Presence,
    gauges: Arc<Gauges>,
    metrics: Option<PrometheusHandle>,
) -> Infallible {
    sleep(HOLD).await;
    server.route(Port::Http, http(presence.clone(), gauges, metrics));
    server.route(Port::Grpc, grpc(presence.clone()).await);
    server.admit_postgres(Arc::new({
        let presence = presence.clone();
        move || Err(Refusal::Unavailable(presence.waiting_for()))
    }));
    let (grpc_addr, http_addr) = (server.address(Port::Grpc), server.address(Port::Http));
    let mut logged = String::new();
    loop {
        for _ in 0..INTERVALS_PER_WARNING {
            sleep(LOG_INTERVAL).await;
            let reason = presence.waiting_for();
            if reason != logged {
                tracing::info!(%grpc_addr, %http_addr, "{reason}");
                logged = reason;
            }
        }
        tracing::warn!("still {logged}");
    }
}

fn http(presence: Presence, gauges: Arc<Gauges>, metrics: Option<PrometheusHandle>) -> Router {
    let ready = get({
        let presence = presence.clone();
        || async move {
            (
                StatusCode::SERVICE_UNAVAILABLE,
                presence.waiting_for() + "\n",
            )
        }
    });
    let metrics = get(|| async move {
        gauges.update(false);
        // Keys cannot be checked yet, so metrics that need one are unavailable.
        match metrics {
            Some(metrics) => metrics.render().into_response(),
            None => refusal_json(&Refusal::Unavailable("the node is starting".to_owned())),
        }
    });
    Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", ready.clone())
        .route("/healthz", ready)
        .route("/metrics", metrics)
        .fallback(|| async move { refusal_json(&Refusal::Unavailable(presence.waiting_for())) })
}

async fn grpc(presence: Presence) -> Router {
    let (health, service) = tonic_health::server::health_reporter();
    set_health(&health, ServingStatus::NotServing).await;
    tonic::service::Routes::new(service)
        .into_axum_router()
        .fallback(|| async move {
            status(Refusal::Unavailable(presence.waiting_for())).into_http::<axum::body::Body>()
        })
}
