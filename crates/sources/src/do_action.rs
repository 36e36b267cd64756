//! Actions: a command that ran to its end. One that has not ended yet is a reject: it will be sent again.

use watershed_schema::{ACTION_SOURCE, Column, EventType};

use crate::application::Application;
use crate::json::{Loose as _, Members, Object, missing};
use crate::members;
use crate::rows::{self, Row};
use crate::trace_context::TraceParent;
use crate::{Context, Fault, InvalidRequest, Transformed};

/// The fields that have a column.
const OWN: [&str; 18] = members::names(&members::ACTION);

/// Events of a request.
///
/// # Errors
/// [`InvalidRequest`] when the request is not JSON or holds more than a batch may.
pub fn transform(request: &[u8], context: &Context) -> Result<Transformed, InvalidRequest> {
    rows::transform(ACTION_SOURCE, EventType::Trace, request, context, action)
}

fn action(record: &Object<'_>, row: &mut Row<'_, '_>) -> Result<(), Fault> {
    let id = record.id("id")?.ok_or_else(|| missing("id"))?;
    let verb = record.required("verb", Object::text)?;
    let outcome = outcome(&record.required("status", Object::text)?)?;
    let (started, completed) = (record.time("startedAt")?, record.time("completedAt")?);
    row.id(&id);
    row.name(&format!("action.{verb}"));
    row.time(started.or(completed))?;
    row.text(Column::SpanId, Some(&id));
    TraceParent::of(record).or_trace(Some(id)).write(row);
    Application::default().write_service(record, row);
    row.text(Column::SessionId, record.id("sessionId")?);
    row.text(Column::WorkflowId, record.id("workflowId")?);
    row.text(Column::CorrelationId, record.id("requestId")?);
    row.text(Column::ActorId, record.id("actor")?);
    row.text(Column::ActorType, record.text("actorType")?);
    let target = record
        .text("target")?
        .filter(|target| !crate::normalize::is_blank(target));
    row.text(
        Column::ResourceType,
        target
            .as_deref()
            .map(|target| target.split('/').next().unwrap_or(target)),
    );
    row.text(
        Column::ResourceId,
        target.as_deref().map(|target| row.qualified(target)),
    );
    if let Some(target) = target.as_deref().filter(|_| row.context().has_targets) {
        let name = target
            .rsplit('/')
            .find(|part| !crate::normalize::is_blank(part));
        row.text(Column::ResourceName, name.or(Some(target)));
    }
    row.int(Column::StartedAt, started);
    row.int(Column::EndedAt, completed);
    row.float(
        Column::DurationMs,
        took(started, completed).or(record.float("durationMs")?),
    );
    row.text(Column::Outcome, Some(outcome));
    let mut data = record.rest(&OWN);
    write_error(record, row, &mut data);
    row.text(Column::ActionVerb, Some(verb));
    row.text(Column::ActionDurability, durability(record)?);
    row.text(Column::ActionTarget, target);
    row.int(Column::ActionInputVersion, record.int("inputVersion")?);
    row.data(data.finish());
    Ok(())
}

fn outcome(status: &str) -> Result<&'static str, Fault> {
    match status {
        "completed" => Ok("success"),
        "failed" => Ok("error"),
        "pending" | "in_progress" => Err((
            "status",
            format!("`{status}` is not a final status; send the action when it has ended"),
        )),
        other => Err((
            "status",
            format!("`{other}` is neither completed nor failed"),
        )),
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "exact for 285 years of microseconds"
)]
fn took(started: Option<i64>, completed: Option<i64>) -> Option<f64> {
    Some(completed?.saturating_sub(started?).max(0) as f64 / 1e3)
}

/// An object with a `message` is an exception, and its other members stay in `data.error`. Of any
/// other value, the text or the JSON is the message.
fn write_error(record: &Object<'_>, row: &mut Row<'_, '_>, data: &mut Members) {
    let error = record.object("error").or_absent().unwrap_or_default();
    let Some(message) = error.text("message").or_absent() else {
        let json = || Some(record.raw("error")?.get().into());
        return row.text(
            Column::ErrorMessage,
            record.text("error").or_absent().or_else(json),
        );
    };
    row.text(Column::ErrorMessage, Some(message));
    let mut written = vec!["message"];
    for (column, name) in [(Column::ErrorType, "name"), (Column::ErrorStack, "stack")] {
        let text = error.text(name).or_absent();
        written.extend(text.is_some().then_some(name));
        row.text(column, text);
    }
    data.maybe("error", error.rest(&written).finish());
}

fn durability<'a>(record: &Object<'a>) -> Result<Option<std::borrow::Cow<'a, str>>, Fault> {
    let label = record.text("durability")?;
    match label.as_deref() {
        None | Some("send" | "try" | "do") => Ok(label),
        Some(other) => Err((
            "durability",
            format!("`{other}` is not one of send, try, do"),
        )),
    }
}
