//! OTLP over gRPC, as any exporter sends it; an event's id is in its span's id.

use std::ops::Range;
use std::time::Duration;

use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value::Value};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use tonic::client::Grpc;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use super::times::Times;

pub(crate) const TRACES: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Some of a trace, so that a high-volume tenant's batches go to several shards.
const SPANS_OF_A_TRACE: u64 = 4;
/// The values of the attribute `board`.
pub(super) const BOARDS: u64 = 64;

/// A way to one node, which connects when it is used.
#[derive(Clone, Debug)]
pub(crate) struct Exporter {
    channel: Channel,
    tenant: MetadataValue<Ascii>,
}

impl Exporter {
    pub(crate) fn new(endpoint: &str, tenant: &str) -> Self {
        let endpoint =
            Endpoint::from_shared(endpoint.to_owned()).expect("invariant: an address of ours");
        let channel = endpoint
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_nodelay(true)
            .connect_lazy();
        Self {
            channel,
            tenant: tenant.parse().expect("invariant: a tenant's name is ASCII"),
        }
    }

    /// Whether all of it was taken; an error says nothing about what was stored.
    pub(crate) async fn send(
        &self,
        spans: ExportTraceServiceRequest,
        deadline: Duration,
    ) -> Result<(), Status> {
        let mut request = Request::new(spans);
        request
            .metadata_mut()
            .insert("x-scope-orgid", self.tenant.clone());
        let answer = tokio::time::timeout(deadline, self.export(request)).await;
        let answer = answer.map_err(|_late| Status::deadline_exceeded("no answer"))??;
        match answer.partial_success {
            Some(partial) if partial.rejected_spans > 0 => {
                Err(Status::invalid_argument(partial.error_message))
            }
            _ => Ok(()),
        }
    }

    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<ExportTraceServiceResponse, Status> {
        let mut grpc = Grpc::new(self.channel.clone());
        grpc.ready()
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let path = http::uri::PathAndQuery::from_static(TRACES);
        Ok(grpc
            .unary(request, path, tonic_prost::ProstCodec::default())
            .await?
            .into_inner())
    }
}

/// Spans with these ids; the same bytes each time.
pub(crate) fn spans(ids: Range<u64>, times: Times) -> ExportTraceServiceRequest {
    let span = |id: u64| Span {
        trace_id: (u128::from(id / SPANS_OF_A_TRACE) << 64 | 1)
            .to_be_bytes()
            .to_vec(),
        // No id is zero: that would be no id.
        span_id: crate::span_id::of(id),
        name: "chaos".to_owned(),
        start_time_unix_nano: times.start_ns(id),
        end_time_unix_nano: times.start_ns(id) + 500_000,
        attributes: vec![KeyValue {
            key: "board".to_owned(),
            value: Some(AnyValue {
                value: Some(Value::StringValue(format!("r{}", id % BOARDS))),
            }),
            ..KeyValue::default()
        }],
        ..Span::default()
    };
    let scope_spans = ScopeSpans {
        spans: ids.map(span).collect(),
        ..ScopeSpans::default()
    };
    let of_resource = ResourceSpans {
        scope_spans: vec![scope_spans],
        ..ResourceSpans::default()
    };
    ExportTraceServiceRequest {
        resource_spans: vec![of_resource],
    }
}
