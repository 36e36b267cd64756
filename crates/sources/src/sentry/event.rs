//! An error or a message: <https://develop.sentry.dev/sdk/data-model/event-payloads/>.

use std::borrow::Cow;

use serde_json::value::RawValue;
use watershed_schema::{Column, EventType};

use super::stack::Exception;
use super::{Envelope, inner, list, message};
use crate::attributes::Attributes;
use crate::json::{Loose as _, Members, Object, quoted};
use crate::normalize::log_level;
use crate::rows::{Row, Rows};
use crate::{Fault, Warning};

/// The newest of them are kept.
const BREADCRUMBS_MAX: usize = 100;

pub(super) fn add(
    event: &Object<'_>,
    envelope: &Envelope<'_>,
    rows: &mut Rows<'_>,
) -> Result<(), Fault> {
    let message = message::of(event);
    let level = event.text("level").or_absent().unwrap_or("error".into());
    // A stack trace would put a lesser message into a group.
    let is_error = matches!(log_level(0, &level), Some("error" | "fatal"));
    let exception =
        Exception::of(event, message.as_ref()).filter(|one| is_error || !one.is_message);
    if let Some(reason) = exception.as_ref().and_then(Exception::truncation) {
        rows.warn_with(Warning::TruncatedValue, || reason);
    }
    rows.add(EventType::Log, |row| {
        let time_us = envelope.time(event, "timestamp")?;
        match event.id("event_id")? {
            Some(id) => row.id(&id),
            None => row.id_of_position(time_us),
        }
        row.name(if exception.as_ref().is_some_and(|one| !one.is_message) {
            "exception"
        } else {
            "message"
        });
        row.time(time_us)?;
        row.level(&level);
        row.text(
            Column::LogMessage,
            message.or_else(|| exception.as_ref().map(|one| one.title().into())),
        );
        row.text(Column::LogLogger, event.text("logger").or_absent());
        let trace = inner(&inner(event, "contexts"), "trace");
        row.text(Column::TraceId, trace.id("trace_id").or_absent());
        row.text(Column::SpanId, trace.id("span_id").or_absent());
        let mut attributes = attributes_of(event);
        attributes.put_text("sentry.transaction", event.text("transaction").or_absent());
        write_origin(&attributes, envelope, row);
        attributes.write(
            |column| {
                !matches!(
                    column,
                    Column::ErrorType | Column::ErrorMessage | Column::ErrorStack
                )
            },
            row,
        );
        write_device(event, row);
        let mut data = details(event);
        if let Some(exception) = &exception {
            exception.write(&mut data, row);
        }
        row.data(data.finish());
        Ok(())
    })
}

/// The tags, the user, the release and the request of an event or a transaction, under the names
/// that spans and logs have. Of the request, other headers, cookies and the body are left out.
pub(super) fn attributes_of<'a>(event: &Object<'a>) -> Attributes<'a> {
    let mut attributes = Attributes::default();
    for (name, value) in inner(event, "tags").members() {
        attributes.put(name.to_owned().into(), value.get());
    }
    let (user, request) = (inner(event, "user"), inner(event, "request"));
    let headers = inner(&request, "headers");
    let header = |wanted: &str| {
        headers
            .members()
            .find(|(name, _)| name.eq_ignore_ascii_case(wanted))
            .map(|(_, value)| value)
    };
    for (name, value) in [
        ("user.id", user.raw("id")),
        ("user.name", user.raw("username")),
        ("user.email", user.raw("email")),
        ("sentry.release", event.raw("release")),
        ("sentry.environment", event.raw("environment")),
        ("host.name", event.raw("server_name")),
        ("url.full", request.raw("url")),
        ("http.request.method", request.raw("method")),
        ("user_agent.original", header("user-agent")),
    ] {
        value
            .into_iter()
            .for_each(|value| attributes.put(name.into(), value.get()));
    }
    attributes
}

/// Writes the columns that a resource fills in OTLP.
pub(super) fn write_origin(
    attributes: &Attributes<'_>,
    envelope: &Envelope<'_>,
    row: &mut Row<'_, '_>,
) {
    envelope.write_service(attributes.text("service.name"), row);
    row.text(Column::ServiceVersion, attributes.text("sentry.release"));
    row.text(Column::ResourceNs, attributes.text("sentry.environment"));
    row.text(Column::HostName, attributes.text("host.name"));
}

fn write_device(event: &Object<'_>, row: &mut Row<'_, '_>) {
    let contexts = inner(event, "contexts");
    row.text(
        Column::OsName,
        inner(&contexts, "os").text("name").or_absent(),
    );
    let mut context = contexts.rest(&["trace", "request", "response"]);
    for name in ["request", "response"] {
        let kept = inner(&contexts, name).rest(&["body", "cookies", "data", "headers"]);
        context.maybe(name, kept.finish());
    }
    context.maybe(
        "user",
        inner(event, "user")
            .rest(&["id", "username", "email", "ip_address"])
            .finish(),
    );
    let sdk = inner(event, "sdk").only(|name| matches!(name, "name" | "version"));
    context.maybe("sdk", sdk.rest(&[]).finish());
    row.composed(Column::Context, context.finish());
}

/// The members of `data` besides those of an exception.
fn details(event: &Object<'_>) -> Members {
    let mut data = event
        .only(|name| matches!(name, "platform" | "extra" | "fingerprint" | "dist"))
        .rest(&[]);
    let breadcrumbs = list::values(event, "breadcrumbs").map(RawValue::get);
    let (newest, _) = list::last(breadcrumbs, BREADCRUMBS_MAX);
    data.maybe(
        "breadcrumbs",
        (!newest.is_empty()).then(|| format!("[{}]", newest.join(","))),
    );
    let mut ids = Members::default();
    for image in list::items(inner(event, "debug_meta").raw("images")).filter_map(Object::of) {
        let [file, id]: [Option<Cow<'_, str>>; 2] =
            ["code_file", "debug_id"].map(|name| image.text(name).or_absent());
        if let Some((file, id)) = file.zip(id) {
            ids.raw(&file, &quoted(&id));
        }
    }
    data.maybe("debug_ids", ids.finish());
    data
}
