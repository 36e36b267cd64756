//! Logs and spans. Spans come in a list, or inside a transaction, which is itself their root.

use serde_json::value::RawValue;
use watershed_schema::{Column, EventType};

use super::event::{attributes_of, write_origin};
use super::{Envelope, SOURCE, inner, list};
use crate::Fault;
use crate::attributes::Attributes;
use crate::json::{Loose as _, Members, Object, mismatch, missing, quoted};
use crate::rows::Rows;
use crate::system::storable;

/// Attributes that are the same for all spans, and long.
const NOISE: [&str; 2] = ["sentry.sdk.integrations", "sentry.trace_lifecycle"];

/// The statuses that SDKs give a span for an HTTP status from 400 to 499.
const REFUSALS: [&str; 9] = [
    "aborted",
    "already_exists",
    "failed_precondition",
    "invalid_argument",
    "not_found",
    "out_of_range",
    "permission_denied",
    "resource_exhausted",
    "unauthenticated",
];
const STATUS_CODE: &str = "http.response.status_code";
/// The tag in which older SDKs report it.
const STATUS_TAG: &str = "http.status_code";

/// Whether an attribute has a body, a header or a cookie. SDKs leave their cleaning to the server.
fn is_content(name: &str) -> bool {
    let of_message = ["http.", "rpc.grpc.", "rpc."]
        .into_iter()
        .find_map(|protocol| {
            let rest = name.strip_prefix(protocol)?;
            rest.strip_prefix("request.")
                .or_else(|| rest.strip_prefix("response."))
        });
    let is_part = |part: &str| match part.split_once('.').unwrap_or((part, "")) {
        ("body", rest) => !matches!(rest, "size" | "decoded_size"),
        (first, _) => matches!(
            first,
            "header" | "headers" | "cookie" | "cookies" | "metadata"
        ),
    };
    of_message.is_some_and(is_part) || name.starts_with("remix.action_form_data")
}

/// Adds attributes of the form `{"value": …, "type": …}`, and plain ones.
fn add_attributes<'a>(record: &Object<'a>, to: &mut Attributes<'a>) {
    let (typed, plain) = (inner(record, "attributes"), inner(record, "data"));
    let unwrapped = typed.members().map(|(name, typed)| {
        let value = Object::of(typed).and_then(|typed| typed.raw("value"));
        (name, value.unwrap_or(typed))
    });
    let mut agent = None;
    for (name, value) in unwrapped.chain(plain.members()) {
        if matches!(
            name,
            "http.request.header.user-agent" | "http.request.header.user_agent"
        ) {
            agent = list::items(Some(value)).next().or(Some(value));
        } else if !is_content(name) && !NOISE.contains(&name) {
            to.put(name.to_owned().into(), value.get());
        }
    }
    if let Some(agent) = agent.filter(|_| to.text("user_agent.original").is_none()) {
        to.put("user_agent.original".into(), agent.get());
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
        row.log_message(log.id("body")?);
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
    let contexts = inner(event, "contexts");
    let mut root = inner(&contexts, "trace");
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
    let spans = event.raw("spans");
    if let Some(other) = spans.map(RawValue::get).filter(|raw| !raw.starts_with('[')) {
        return Err(("spans", mismatch("an array", other)));
    }
    let mut own = attributes_of(event);
    if let Some(status) = inner(&contexts, "response").raw("status_code") {
        own.put(STATUS_CODE.into(), status.get());
    }
    add_span(&root, &own, envelope, rows)?;
    // The request and its status are the root's alone.
    let mut shared = attributes_of(
        &event.only(|name| matches!(name, "release" | "environment" | "server_name" | "tags")),
    );
    shared.remove(STATUS_TAG);
    for span in list::items(spans).filter_map(Object::of) {
        if rows.is_refused() {
            break;
        }
        if let Err(fault) = add_span(&span, &shared, envelope, rows) {
            rows.reject_part(fault);
        }
    }
    Ok(())
}

/// `inherited` has the attributes of the span's transaction. They are only read for a span that
/// is stored, so the work for them is no more than the output.
pub(super) fn add_span(
    span: &Object<'_>,
    inherited: &Attributes<'_>,
    envelope: &Envelope<'_>,
    rows: &mut Rows<'_>,
) -> Result<(), Fault> {
    let (trace, id) = (
        span.required("trace_id", Object::id)?,
        span.required("span_id", Object::id)?,
    );
    let start_us = envelope
        .time(span, "start_timestamp")?
        .ok_or_else(|| missing("start_timestamp"))?;
    let start_us = storable("timestamp", start_us)?;
    let end_us = envelope
        .time(span, "end_timestamp")?
        .or(envelope.time(span, "timestamp")?);
    let name = span.text("name")?.or(span.text("description")?);
    let (status, parent) = (
        span.text("status")?.unwrap_or_default(),
        span.id("parent_span_id")?,
    );
    rows.add(EventType::Trace, |row| {
        let mut attributes = inherited.borrowed();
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
        let name = name.unwrap_or(operation.into());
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
        let reason = attributes
            .text("sentry.status.message")
            .unwrap_or_else(|| status.to_string());
        let code = attributes.int(STATUS_CODE).or(attributes.int(STATUS_TAG));
        // As in OpenTelemetry, a request that the client got wrong is no failure of the server.
        let is_refusal = kind == SERVER
            && code.map_or(REFUSALS.contains(&&*reason), |code| {
                (400..500).contains(&code)
            });
        let is_failure = !is_refusal && !matches!(&*status, "" | "ok" | "unknown" | "cancelled");
        row.text(
            Column::Outcome,
            Some(if is_failure { "error" } else { "success" }),
        );
        row.text(Column::OutcomeReason, is_failure.then_some(reason));
        write_origin(&attributes, envelope, row);
        attributes.write(|_| true, row);
        let mut data = Members::default();
        data.raw("kind", &kind.to_string());
        let state = envelope
            .sample_rate
            .map(|rate| watershed_schema::TraceState::of_share(&trace, rate));
        data.maybe("trace_state", state.as_deref().map(quoted));
        row.data(data.finish());
        Ok(())
    })
}

const SERVER: u8 = 2;
const CLIENT: u8 = 3;

/// OTLP's number for the kind that a span names, or that follows from its operation.
fn kind_of(named: Option<String>, operation: &str) -> u8 {
    // They are the requests of a page's service.
    if matches!(operation, "pageload" | "navigation") {
        return SERVER;
    }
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
