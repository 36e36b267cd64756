//! OTLP/gRPC: three services, one method each.

use axum::Router;
use bytes::Bytes;
use prost::Message as _;
use tonic::{Request, Status};
use watershed_service::{Format, Service};
use watershed_sources::otlp::Signal;

use super::call::split;
use super::raw::unary_with_headers;
use crate::codes::status;
use crate::{headers, otlp};

const METHODS: [(Signal, &str); 3] = [
    (
        Signal::Traces,
        "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
    ),
    (
        Signal::Metrics,
        "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
    ),
    (
        Signal::Logs,
        "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
    ),
];

pub(super) fn routes(service: &Service) -> Router {
    let method = |(signal, path): (Signal, &str)| {
        let service = service.clone();
        unary_with_headers(path, move |request| {
            export(service.clone(), signal, request)
        })
    };
    METHODS
        .into_iter()
        .map(method)
        .fold(Router::new(), Router::merge)
}

async fn export(
    service: Service,
    signal: Signal,
    request: Request<Bytes>,
) -> Result<(http::HeaderMap, Bytes), Status> {
    let format = Format::OtlpProtobuf(signal);
    let key = headers::idempotency_key(request.metadata().as_ref())
        .inspect_err(|refusal| format.count_refusal(refusal))
        .map_err(status)?;
    let (caller, body) = split(request);
    service.admit(&caller, format).map_err(status)?;
    let receipt = service.ingest(&caller, format, body, key).await;
    let receipt = receipt.map_err(status)?;
    let response = Bytes::from(otlp::response(&receipt).encode_to_vec());
    Ok((otlp::headers(&receipt), response))
}
