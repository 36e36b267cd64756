//! OpenTelemetry traces, metrics and logs, decoded in one pass over the protobuf bytes.
//!
//! Attributes are copied without decoding them into structs. Protobuf allows fields in any
//! order, so a group is scanned for its resource or scope before its records are read.

mod attributes;
mod columns;
mod descriptor;
pub mod export;
mod json;
mod log_ids;
mod logs;
mod metrics;
mod resource;
mod traces;
mod truncate;
mod walk;
mod work;

use watershed_schema::EventType;
use watershed_schema::wire::{Fields, Raw};

use crate::batches::Allowance;
use crate::{Context, InvalidRequest, Transformed};
use descriptor::Descriptor;
use resource::{Resource, Scope};
pub(crate) use truncate::MARKER as TRUNCATION_MARKER;
use walk::Group;
use work::Work;

/// The type of an export request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Signal {
    /// `ExportTraceServiceRequest`.
    Traces,
    /// `ExportMetricsServiceRequest`.
    Metrics,
    /// `ExportLogsServiceRequest`.
    Logs,
}

impl Signal {
    const ALL: [Self; 3] = [Self::Traces, Self::Metrics, Self::Logs];

    /// The name in URL paths and metric labels.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Traces => "traces",
            Self::Metrics => "metrics",
            Self::Logs => "logs",
        }
    }

    fn event_type(self) -> EventType {
        match self {
            Self::Traces => EventType::Trace,
            Self::Metrics => EventType::Metric,
            Self::Logs => EventType::Log,
        }
    }

    fn descriptor(self) -> &'static Descriptor {
        match self {
            Self::Traces => &descriptor::TRACES,
            Self::Metrics => &descriptor::METRICS,
            Self::Logs => &descriptor::LOGS,
        }
    }
}

/// Decodes an export request in protobuf.
///
/// # Errors
/// [`InvalidRequest`] if the bytes are not such a request or exceed the limits.
pub fn transform(
    signal: Signal,
    request: &[u8],
    context: &Context,
) -> Result<Transformed, InvalidRequest> {
    let work = Work::new(request, Allowance::of(request.len()), context);
    walk_request(signal, request, work).map_err(|error| match (error, request) {
        (InvalidRequest::Undecodable(reason), [b'{', ..]) => InvalidRequest::Undecodable(format!(
            "{reason}; the body looks like JSON, send Content-Type: application/json"
        )),
        (InvalidRequest::Undecodable(reason), [0x1f, 0x8b, ..]) => InvalidRequest::Undecodable(
            format!("{reason}; the body looks like gzip, send Content-Encoding: gzip"),
        ),
        (error, _) => error,
    })
}

/// Decodes one export request in JSON, an array of them, or one per line. The events equal those of
/// the same request in protobuf.
///
/// # Errors
/// [`InvalidRequest`] with line and column if the text is not such a request.
pub fn transform_json(
    signal: Signal,
    request: &[u8],
    context: &Context,
) -> Result<Transformed, InvalidRequest> {
    let transcoded = json::transcode(signal, request)?;
    let mut work = Work::new(&transcoded.protobuf, Allowance::of(request.len()), context);
    work.invalid = transcoded.invalid.into();
    work.rejects = transcoded.rejects;
    work.warnings = transcoded.warnings;
    walk_request(signal, &transcoded.protobuf, work)
}

/// Decodes a request that came without a content type.
pub(crate) fn transform_any(
    signal: Signal,
    request: &[u8],
    context: &Context,
) -> Result<Transformed, InvalidRequest> {
    // Protobuf starts with the tag 0x0a, which is also a line feed.
    match (request, request.trim_ascii_start()) {
        ([b'\n', ..], [b'{' | b'[', ..]) => transform_json(signal, request, context)
            .or_else(|_not_json| transform(signal, request, context)),
        ([] | [b'\n', ..], _) => transform(signal, request, context),
        _ => transform_json(signal, request, context),
    }
}

fn walk_request(
    signal: Signal,
    request: &[u8],
    mut work: Work<'_>,
) -> Result<Transformed, InvalidRequest> {
    let mut fields = Fields::new(request);
    while let Some((field, raw)) = fields.next_field()? {
        match (field, raw) {
            (1, Raw::Bytes(group)) => walk_resource(signal, group, &mut work)?,
            _ => work.unknown_field("the request", Some(field)),
        }
    }
    if walk::repeated(request, 1).next().is_none() {
        work.refuse_unknown_fields(signal)?;
    }
    work.finish()
}

/// Reads a `ResourceSpans`, `ResourceMetrics` or `ResourceLogs`.
fn walk_resource(
    signal: Signal,
    message: &[u8],
    work: &mut Work<'_>,
) -> Result<(), InvalidRequest> {
    let group = Group::of(message)?;
    work.unknown_field("a resource group", group.unknown);
    if group.count == 0 {
        return Ok(());
    }
    let records = std::cell::LazyCell::new(|| signal.descriptor().records_in_field(1, message));
    let header = truncate::shared(group.header, &descriptor::RESOURCE, || *records, work)?;
    let resource = Resource::of(&header, group.schema_url, signal.event_type(), work)?;
    for message in group.members() {
        let group = Group::of(message)?;
        work.unknown_field("a scope group", group.unknown);
        if group.count == 0 {
            continue;
        }
        work.batches.check_rows(group.count)?;
        let header = truncate::shared(group.header, &descriptor::SCOPE, || *records, work)?;
        let mut scope = Scope::of(
            &resource,
            &header,
            group.schema_url,
            signal.event_type(),
            work,
        )?;
        for record in group.members() {
            match signal {
                Signal::Traces => traces::span(record, &mut scope, work)?,
                Signal::Logs => logs::record(record, &mut scope, work)?,
                Signal::Metrics => metrics::metric(record, &mut scope, work)?,
            }
        }
    }
    Ok(())
}
