//! The events of `tailStream()`: `onset`, `log`, `spanOpen`, `outcome` and others. Each becomes a
//! `tail` row unless it is a [part](Event::is_part), and `correlation_id` ties the rows of one invocation together.

use std::borrow::Cow;

use watershed_schema::Column;

use super::notes::Notes;
use super::request::Request;
use super::script::Script;
use super::{SOURCE, attributes, console, outcome};
use crate::Fault;
use crate::json::{Loose as _, Members, Object};
use crate::rows::Row;
use crate::system::storable;

pub(super) fn is_event(record: &Object<'_>) -> bool {
    !record.has("outcome") && (record.has("invocationId") || record.has("spanContext"))
}

pub(super) struct Event<'r, 'a> {
    record: &'r Object<'a>,
    /// The member `event`.
    pub(super) body: Object<'a>,
    pub(super) kind: Cow<'a, str>,
    pub(super) invocation: Option<Cow<'a, str>>,
    pub(super) at: Option<i64>,
    pub(super) trace: Option<Cow<'a, str>>,
    /// The span in which it happened, or the parent of the span that it opens.
    pub(super) context: Option<Cow<'a, str>>,
    pub(super) opened: Option<Cow<'a, str>>,
}

impl<'r, 'a> Event<'r, 'a> {
    pub(super) fn of(record: &'r Object<'a>) -> Result<Self, Fault> {
        let body = record.required("event", Object::object)?;
        let span = record.object("spanContext")?.unwrap_or_default();
        Ok(Self {
            record,
            kind: body.required("type", Object::text)?,
            invocation: record.id("invocationId")?,
            at: record
                .time("timestamp")?
                .map(|us| storable("timestamp", us))
                .transpose()?,
            trace: span.id("traceId")?.or(record.id("traceId")?),
            context: span.id("spanId")?,
            opened: body.id("spanId")?,
            body,
        })
    }

    /// An onset names the script. So does the member `script`, which a sender adds to events that
    /// it sends before their onset.
    pub(super) fn script(&self) -> Result<Option<Script<'a>>, Fault> {
        if self.kind == "onset" {
            return Script::of(&self.body).map(Some);
        }
        self.record
            .object("script")?
            .map(|script| Script::of(&script))
            .transpose()
    }

    /// The member `notes`, which a sender adds.
    pub(super) fn notes(&self) -> Notes {
        let mut notes = Notes::default();
        notes.update(&self.record.object("notes").or_absent().unwrap_or_default());
        notes
    }

    /// Whether its sender wants only the span that it is a part of, and has sent all of that.
    pub(super) fn is_part(&self) -> bool {
        self.record.bool("part").or_absent() == Some(true)
    }

    pub(super) fn info(&self) -> Object<'a> {
        self.body.object("info").or_absent().unwrap_or_default()
    }

    /// `status` is that of the invocation's response.
    pub(super) fn write(
        &self,
        script: &Script<'_>,
        status: Option<i64>,
        row: &mut Row<'_, '_>,
    ) -> Result<(), Fault> {
        let trace = self.trace.as_deref();
        match (&self.invocation, self.record.id("sequence")?) {
            (Some(invocation), Some(sequence)) => row.id_of(
                invocation,
                &[SOURCE, trace.unwrap_or_default(), invocation, &sequence],
            ),
            _ => row.id_of_position(None),
        }
        row.name(&format!("workers.{}", self.kind));
        row.time(self.at)?;
        row.text(Column::TraceId, trace);
        row.text(
            Column::SpanId,
            self.opened.as_ref().or(self.context.as_ref()),
        );
        row.text(
            Column::ParentId,
            self.opened.as_ref().and(self.context.as_ref()),
        );
        row.text(Column::CorrelationId, self.invocation.as_deref());
        script.with(&self.notes()).write(row);
        let status = status.filter(|_| self.kind == "outcome");
        let ended = self.body.text("outcome").or_absent();
        row.text(
            Column::Outcome,
            ended.map(|ended| outcome::normalized(&ended, status)),
        );
        let [cpu_ms, wall_ms] = script.times_ms(&self.body)?;
        row.float(Column::CpuTimeMs, cpu_ms);
        row.float(Column::DurationMs, wall_ms);
        match &*self.kind {
            "exception" => console::write_exception(&self.body, row),
            "log" if console::mark(&self.body).is_none() => {
                console::write_line(&self.body, row);
            }
            _ => {}
        }

        let info = self.info();
        let status = info.int("statusCode").or_absent();
        row.int(Column::StatusCode, status);
        row.int(Column::HttpStatus, status);
        if let Some(queue) = info.text("queueName").or_absent() {
            row.text(Column::MsgSystem, Some("cloudflare_queues"));
            row.text(Column::MsgDestination, Some(queue));
            row.int(Column::MsgBatchSize, info.int("batchSize").or_absent());
        }
        if info.has("url") {
            Request::streamed(&info).write(row);
        }
        let mut data = self
            .record
            .rest(&["event", "invocationId", "timestamp", "script", "notes"]);
        data.maybe("event", kept(&self.body, true));
        row.data(data.finish());
        Ok(())
    }
}

/// The body of an event, or its `info`, without credentials.
fn kept(object: &Object<'_>, is_body: bool) -> Option<String> {
    if !is_body && object.has("url") {
        return Request::streamed(object).kept();
    }
    let mut members = Members::default();
    for (name, value) in object.members() {
        let info = || kept(&Object::of(value).filter(|_| is_body)?, false);
        let cleaned =
            matches!(name, "info" | "attributes").then(|| attributes::kept(value).or_else(info));
        members.raw(name, cleaned.flatten().as_deref().unwrap_or(value.get()));
    }
    members.finish()
}
