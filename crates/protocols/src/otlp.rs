//! The response to an OTLP export, over HTTP and gRPC.

use http::HeaderMap;
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTracePartialSuccess, ExportTraceServiceResponse,
};
use watershed_service::Receipt;

/// OTLP has no field for duplicates, and its clients report any `partial_success` as a problem.
pub(crate) fn headers(receipt: &Receipt) -> HeaderMap {
    let name = http::HeaderName::from_static("watershed-duplicates");
    let header = (receipt.duplicates > 0).then(|| (name, receipt.duplicates.into()));
    header.into_iter().collect()
}

/// The responses of the three signals are the same on the wire.
pub(crate) fn response(receipt: &Receipt) -> ExportTraceServiceResponse {
    let rejects = (receipt.rejects.count > 0).then(|| receipt.rejects.summary());
    let messages: Vec<_> = rejects
        .into_iter()
        .chain(receipt.warnings.messages())
        .collect();
    let partial_success = (!messages.is_empty()).then(|| ExportTracePartialSuccess {
        rejected_spans: i64::try_from(receipt.rejects.count).unwrap_or(i64::MAX),
        error_message: messages.join("; "),
    });
    ExportTraceServiceResponse { partial_success }
}
