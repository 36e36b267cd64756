//! OTLP/gRPC: three services, one method each.

use axum::Router;
use bytes::Bytes;
use prost::Message as _;
use tonic::{Request, Status};
use watershed_sources::otlp::Signal;

use super::Context;
use super::raw::unary_with_headers;
use crate::ingest::{self, Format, Sender};
use crate::{admission, refusal::Refusal};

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

pub(super) fn routes(context: &Context) -> Router {
    let method = |(signal, path): (Signal, &str)| {
        let context = context.clone();
        unary_with_headers(path, move |request| {
            export(context.clone(), signal, request)
        })
    };
    METHODS
        .into_iter()
        .map(method)
        .fold(Router::new(), Router::merge)
}

async fn export(
    context: Context,
    signal: Signal,
    request: Request<Bytes>,
) -> Result<(http::HeaderMap, Bytes), Status> {
    let refuse = |refusal: Refusal| {
        ingest::refused(signal.as_str(), &refusal);
        Status::from(refusal)
    };
    let sender = Sender::of(request.metadata().as_ref()).map_err(refuse)?;
    let body = request.into_inner();
    let permit = admission::admit(&context.intake, &context.drain, &sender.tenant, body.len())
        .await
        .map_err(refuse)?;
    let receipt = context
        .intake
        .ingest(Format::OtlpProtobuf(signal), body, sender, permit)
        .await?;
    let response = Bytes::from(receipt.to_otlp().encode_to_vec());
    Ok((receipt.otlp_headers(), response))
}
