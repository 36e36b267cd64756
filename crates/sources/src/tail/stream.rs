//! Events of a streaming Tail Worker (`tailStream`): `onset`, `log`, `spanOpen`, `outcome` and
//! others. Each becomes a row, and `correlation_id` ties the rows of one invocation together.

use std::borrow::Cow;

use watershed_schema::Column;

use super::request::Request;
use super::{SOURCE, outcome, version};
use crate::json::{Loose as _, Object};
use crate::rows::Row;
use crate::{Fault, normalize};

pub(super) fn is_event(record: &Object<'_>) -> bool {
    !record.has("outcome") && (record.has("invocationId") || record.has("spanContext"))
}

pub(super) fn write(record: &Object<'_>, row: &mut Row<'_, '_>) -> Result<(), Fault> {
    let event = record.required("event", Object::object)?;
    let kind = event.required("type", Object::text)?;
    let (invocation, time) = (record.id("invocationId")?, record.time("timestamp")?);
    let span = record.object("spanContext")?.unwrap_or_default();
    let trace = span.id("traceId")?.or(record.id("traceId")?);
    match (&invocation, record.id("sequence")?) {
        (Some(invocation), Some(sequence)) => row.id_of(
            invocation,
            &[
                SOURCE,
                trace.as_deref().unwrap_or_default(),
                invocation,
                &sequence,
            ],
        ),
        _ => row.id_of_position(time),
    }
    row.name(&format!("workers.{kind}"));
    row.time(time)?;
    row.text(Column::TraceId, trace);
    // An event that opens a span has the parent in its context.
    let opened = event.id("spanId")?;
    row.text(
        if opened.is_some() {
            Column::ParentId
        } else {
            Column::SpanId
        },
        span.id("spanId")?,
    );
    row.text(Column::SpanId, opened);
    row.text(Column::CorrelationId, invocation);
    row.text(Column::CloudProvider, Some("cloudflare"));
    write_event(&kind, &event, row)?;

    let info = event.object("info").or_absent().unwrap_or_default();
    let request = info.has("url").then(|| Request::streamed(&info));
    let status = info.int("statusCode").or_absent();
    row.int(Column::StatusCode, status);
    row.int(Column::HttpStatus, status);
    if let Some(queue) = info.text("queueName").or_absent() {
        row.text(Column::MsgSystem, Some("cloudflare_queues"));
        row.text(Column::MsgDestination, Some(queue));
        row.int(Column::MsgBatchSize, info.int("batchSize").or_absent());
    }
    let mut kept = event.rest(if request.is_some() { &["info"] } else { &[] });
    if let Some(request) = request {
        request.write(row);
        kept.maybe("info", request.kept());
    }
    let mut data = record.rest(&["event", "invocationId", "timestamp"]);
    data.maybe("event", kept.finish());
    row.data(data.finish());
    Ok(())
}

fn write_event(kind: &str, event: &Object<'_>, row: &mut Row<'_, '_>) -> Result<(), Fault> {
    let text = |name| event.text(name).or_absent();
    row.text(Column::ServiceName, text("scriptName"));
    row.text(Column::ServiceVersion, version(event));
    row.text(
        Column::Outcome,
        text("outcome").as_deref().map(outcome::normalized),
    );
    row.float(Column::CpuTimeMs, event.float("cpuTime")?);
    row.float(Column::DurationMs, event.float("wallTime")?);
    if kind == "exception" {
        row.text(Column::ErrorType, text("name"));
        row.text(Column::ErrorMessage, text("message"));
        row.text(Column::ErrorStack, text("stack"));
    } else if kind == "log" {
        row.text(
            Column::LogLevel,
            text("level").and_then(|level| normalize::log_level(0, &level)),
        );
        let arguments = || Some(Cow::Borrowed(event.raw("message")?.get()));
        row.text(Column::LogMessage, text("message").or_else(arguments));
    }
    Ok(())
}
