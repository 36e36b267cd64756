//! Logs and spans. Spans come in a list, or inside a transaction, which is itself their root.

use watershed_schema::{Column, EventType};

use super::event::{attributes_of, write_origin};
use super::{Envelope, SOURCE, inner};
use crate::Fault;
use crate::attributes::Attributes;
use crate::json::{Loose as _, Members, Object, missing, quoted};
use crate::rows::Rows;

/// Attributes that are the same for all spans, and long.
const NOISE: [&str; 2] = ["sentry.sdk.integrations", "sentry.trace_lifecycle"];

/// Adds attributes of the form `{"value": …, "type": …}`, and plain ones.
fn add_attributes<'a>(record: &Object<'a>, to: &mut Attributes<'a>) {
    for (name, typed) in inner(record, "attributes")
        .members()
        .filter(|(name, _)| !NOISE.contains(name))
    {
        let value = Object::of(typed).and_then(|typed| typed.raw("value"));
        to.put(name.to_owned().into(), value.unwrap_or(typed).get());
    }
    for (name, value) in inner(record, "data").members() {
        to.put(name.to_owned().into(), value.get());
    }
}

pub(super) fn add_log(
    log: &Object<'_>,
    envelope: &Envelope<'_>,
    rows: &mut Rows<'_>,
) -> Result<(), Fault> {
    let mut attributes = Attributes::default();
    add_attributes(log, &mut attributes);
    // In Sentry's logs it names the sender's own host.
    attributes.rename("server.address", "host.name");
    rows.add(EventType::Log, |row| {
        let time_us = envelope.time(log, "timestamp")?;
        row.id_of_position(time_us);
        row.name("log");
        row.time(time_us)?;
        row.level(&log.text("level")?.unwrap_or_default());
        row.text(Column::LogMessage, log.id("body")?);
        row.text(Column::LogLogger, attributes.text("logger.name"));
        row.text(Column::TraceId, log.id("trace_id")?);
        let span = log
            .id("span_id")?
            .map(Into::into)
            .or_else(|| attributes.text("sentry.trace.parent_span_id"));
        row.text(Column::SpanId, span);
        write_origin(&attributes, envelope, row);
        attributes.write(|_| true, row);
        Ok(())
    })
}

pub(super) fn add_transaction(
    event: &Object<'_>,
    envelope: &Envelope<'_>,
    rows: &mut Rows<'_>,
) -> Result<(), Fault> {
    let mut root = inner(&inner(event, "contexts"), "trace");
    for (name, own) in [
        ("name", "transaction"),
        ("start_timestamp", "start_timestamp"),
        ("timestamp", "timestamp"),
    ] {
        event
            .raw(own)
            .into_iter()
            .for_each(|value| root.push(name, value));
    }
    add_span(&root, event, envelope, rows)?;
    // The request is the root's alone.
    let shared =
        event.only(|name| matches!(name, "release" | "environment" | "server_name" | "tags"));
    for span in event
        .list("spans")?
        .into_iter()
        .flatten()
        .filter_map(Object::of)
    {
        if let Err(fault) = add_span(&span, &shared, envelope, rows) {
            rows.reject_part(fault);
        }
    }
    Ok(())
}

/// `event` is the transaction of the span, or empty.
pub(super) fn add_span<'a>(
    span: &Object<'a>,
    event: &Object<'a>,
    envelope: &Envelope<'_>,
    rows: &mut Rows<'_>,
) -> Result<(), Fault> {
    let mut attributes = attributes_of(event);
    add_attributes(span, &mut attributes);
    attributes.put_text("sentry.op", span.text("op").or_absent());
    let operation = attributes.text("sentry.op").unwrap_or_default();
    let kind = kind_of(
        attributes
            .text("sentry.kind")
            .or_else(|| attributes.text("otel.kind")),
        &operation,
    );
    if kind != CLIENT && !operation.starts_with("http") {
        attributes.rename("server.address", "host.name");
    }
    let (trace, id) = (
        span.required("trace_id", Object::id)?,
        span.required("span_id", Object::id)?,
    );
    let start_us = envelope
        .time(span, "start_timestamp")?
        .ok_or_else(|| missing("start_timestamp"))?;
    let end_us = envelope
        .time(span, "end_timestamp")?
        .or(envelope.time(span, "timestamp")?);
    let name = span
        .text("name")?
        .or(span.text("description")?)
        .unwrap_or(operation.into());
    let (status, parent) = (
        span.text("status")?.unwrap_or_default(),
        span.id("parent_span_id")?,
    );
    rows.add(EventType::Trace, |row| {
        row.id_of(&trace, &[SOURCE, &id]);
        row.name(if name.is_empty() { "span" } else { &name });
        row.time(Some(start_us))?;
        row.text(Column::TraceId, Some(&trace));
        row.text(Column::SpanId, Some(&id));
        row.bool(Column::IsRoot, Some(parent.is_none()));
        row.text(Column::ParentId, parent);
        row.int(Column::StartedAt, Some(start_us));
        row.float(
            Column::DurationMs,
            end_us.map(|end_us| end_us.saturating_sub(start_us).max(0) as f64 / 1e3),
        );
        // As in OpenTelemetry, a request that the client got wrong is no failure of the server.
        let is_refusal = kind == SERVER
            && attributes
                .int("http.response.status_code")
                .is_some_and(|status| (400..500).contains(&status));
        let is_failure = !is_refusal && !matches!(&*status, "" | "ok" | "unknown" | "cancelled");
        row.text(
            Column::Outcome,
            Some(if is_failure { "error" } else { "success" }),
        );
        let reason = || {
            attributes
                .text("sentry.status.message")
                .unwrap_or_else(|| status.to_string())
        };
        row.text(Column::OutcomeReason, is_failure.then(reason));
        write_origin(&attributes, envelope, row);
        attributes.write(|_| true, row);
        let mut data = Members::default();
        data.raw("kind", &kind.to_string());
        let state = envelope
            .sample_rate
            .map(watershed_schema::sampling_threshold);
        data.maybe("trace_state", state.as_deref().map(quoted));
        row.data(data.finish());
        Ok(())
    })
}

const SERVER: u8 = 2;
const CLIENT: u8 = 3;

/// OTLP's number for the kind that a span names, or that follows from its operation.
fn kind_of(named: Option<String>, operation: &str) -> u8 {
    let kinds = ["internal", "server", "client", "producer", "consumer"];
    let named = kinds.into_iter().zip(1..).find(|(kind, _)| {
        named
            .as_ref()
            .is_some_and(|named| named.eq_ignore_ascii_case(kind))
    });
    named.map_or_else(
        || match operation.split_once('.').unwrap_or((operation, "")) {
            (_, "server") => SERVER,
            (_, "client") | ("db" | "cache", _) => CLIENT,
            ("queue", "publish" | "submit") => 4,
            ("queue", _) => 5,
            _ => 1,
        },
        |(_, number)| number,
    )
}
