//! Joins the streamed events of one request into spans.
//!
//! A span needs the event that opens it and one that ends it. Nothing is kept between requests,
//! because the next one may go to another node.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::value::RawValue;
use watershed_schema::{Column, EventType};

use super::console::{self, Mark, Position};
use super::invocation::Invocation;
use super::notes::Notes;
use super::script::Script;
use super::span::{self, Kind, Span};
use super::stream::Event;
use crate::attributes::Attributes;
use crate::json::{Loose as _, Object};
use crate::rows::{Row, Rows};
use crate::trace_context::TraceParent;
use crate::{Fault, Warning};

/// The runtime's spans for calls to Durable Objects and other Workers.
const CALLS: [&str; 2] = ["durable_object_subrequest", "fetch"];

/// The most invocations, and the most spans, that one request joins. It bounds the memory.
const JOINED_MAX: usize = 65_536;

/// The streamed invocations of a request, by their ids.
#[derive(Default)]
pub(super) struct Invocations<'a> {
    by_id: BTreeMap<Cow<'a, str>, Joined<'a>>,
    spans: usize,
}

#[derive(Default)]
struct Joined<'a> {
    script: Script<'a>,
    /// In the order of their start.
    spans: Vec<Parts<'a>>,
    by_id: BTreeMap<Cow<'a, str>, usize>,
    root: Option<usize>,
    /// The time and the status of the response.
    returned: Option<(Option<i64>, Option<i64>)>,
    end: Option<End<'a>>,
}

/// The parts of one span.
struct Parts<'a> {
    /// The position of its first event in the request.
    record: u64,
    position: Position,
    name: Cow<'a, str>,
    /// The `info` of an onset.
    trigger: Option<&'a RawValue>,
    start_us: Option<i64>,
    end: Option<End<'a>>,
    attributes: Attributes<'a>,
    exception: Object<'a>,
    /// The status that the application has set, if that is an error.
    failure: Option<&'a RawValue>,
    links: Vec<String>,
    notes: Notes,
}

struct End<'a> {
    at: Option<i64>,
    outcome: Cow<'a, str>,
    cpu_ms: Option<f64>,
    wall_ms: Option<f64>,
}

impl<'a> Invocations<'a> {
    /// Adds the row of an event, and keeps its part of a span.
    pub(super) fn add(&mut self, record: &Object<'a>, rows: &mut Rows<'_>) -> Result<(), Fault> {
        let event = Event::of(record)?;
        // A Tail Worker that does not read the notes passes them on. No erasure would find their ids.
        if event.kind == "log" && matches!(console::mark(&event.body), Some(Mark::Notes(..))) {
            return Ok(());
        }
        let (mut alone, script) = (Joined::default(), event.script()?);
        let has_space = self.by_id.len().max(self.spans) < JOINED_MAX;
        let joined = match &event.invocation {
            Some(id) if has_space => self.by_id.entry(id.clone()).or_default(),
            Some(id) => self.by_id.get_mut(id).unwrap_or(&mut alone),
            None => &mut alone,
        };
        if let Some(script) = script {
            joined.script = script;
        }
        if !(event.is_part() && has_space && event.invocation.is_some()) {
            rows.add(EventType::Tail, |row| {
                event.write(&joined.script, joined.status(), row)
            })?;
        }
        if event.opened.is_some() && !has_space {
            rows.warn(Warning::SplitSpan);
        } else {
            self.spans += usize::from(event.opened.is_some());
            joined.take(&event, rows.index());
        }
        Ok(())
    }

    pub(super) fn add_spans(self, rows: &mut Rows<'_>) {
        for (id, joined) in &self.by_id {
            for (at, parts) in joined.spans.iter().enumerate() {
                // The end of an invocation ends all of its spans.
                let Some(end) = parts.end.as_ref().or(joined.end.as_ref()) else {
                    rows.warn_of(Warning::SplitSpan, parts.record);
                    continue;
                };
                let added = rows.add(EventType::Trace, |row| {
                    if joined.root == Some(at) {
                        joined.write_root(id, parts, end, row)?;
                    } else {
                        joined.write_child(id, parts, end, row)?;
                    }
                    row.text(Column::CorrelationId, Some(id));
                    Ok(())
                });
                added.expect("invariant: the time of the opening event was checked");
            }
        }
    }
}

impl<'a> Joined<'a> {
    fn status(&self) -> Option<i64> {
        self.returned?.1
    }

    fn take(&mut self, event: &Event<'_, 'a>, record: u64) {
        let [cpu_ms, wall_ms] = self.script.times_ms(&event.body).unwrap_or_default();
        let end = || End {
            at: event.at,
            outcome: event.body.text("outcome").or_absent().unwrap_or_default(),
            cpu_ms,
            wall_ms,
        };
        let known = event
            .context
            .as_ref()
            .and_then(|id| self.by_id.get(id).copied());
        match (&*event.kind, known.map(|at| &mut self.spans[at])) {
            ("onset" | "spanOpen", _) => self.open(event, record),
            ("return", _) => {
                self.returned = Some((event.at, event.info().int("statusCode").or_absent()));
            }
            ("outcome", _) => self.end = Some(end()),
            ("spanClose", Some(parts)) => parts.end = Some(end()),
            (_, Some(parts)) => parts.take(event),
            (_, None) => {}
        }
    }

    fn open(&mut self, event: &Event<'_, 'a>, record: u64) {
        let Some((trace, id)) = event.trace.as_ref().zip(event.opened.as_ref()) else {
            return;
        };
        if self.by_id.contains_key(id) {
            return;
        }
        self.by_id.insert(id.clone(), self.spans.len());
        if event.kind == "onset" {
            self.root = Some(self.spans.len());
        }
        let mut attributes = Attributes::default();
        for list in event
            .body
            .raw("attributes")
            .into_iter()
            .chain(event.info().raw("info"))
        {
            super::attributes::add(list, &mut attributes);
        }
        let notes = event.notes();
        notes.add_attributes(&mut attributes);
        self.spans.push(Parts {
            record,
            position: Position {
                trace: trace.to_string(),
                span: id.to_string(),
                parent: event.context.as_deref().map(str::to_owned),
            },
            name: event.body.text("name").or_absent().unwrap_or_default(),
            trigger: event.body.raw("info"),
            start_us: event.at,
            end: None,
            attributes,
            exception: Object::default(),
            failure: None,
            links: Vec::new(),
            notes,
        });
    }

    fn write_root(
        &self,
        id: &str,
        parts: &Parts<'_>,
        end: &End<'_>,
        row: &mut Row<'_, '_>,
    ) -> Result<(), Fault> {
        let trigger = parts.trigger.and_then(Object::of).unwrap_or_default();
        let invocation = Invocation::streamed(
            trigger,
            parts.attributes.text("jsrpc.method").map(Into::into),
        );
        // Without `joinTrace`, the runtime starts a trace of its own, whatever the caller sent.
        let header = invocation.header("traceparent").unwrap_or_default();
        let mut links = parts.links.clone();
        if let (Some(trace), Some(span)) = TraceParent::of_header(&header).into_ids()
            && trace != parts.position.trace
        {
            links.push(span::link(&trace, &span));
        }
        // Work after the response is not part of the request's duration.
        let responded = self.returned.and_then(|(at, _)| parts.ms_until(at));
        let script = self.script.with(&parts.notes);
        let (failure, name) = (parts.failure(), invocation.span_name(&script));
        let span = parts.span(id, end, failure.as_ref());
        let span = Span {
            name: if parts.name.is_empty() {
                &name
            } else {
                &parts.name
            },
            kind: invocation.span_kind(),
            duration_ms: responded
                .or(end.wall_ms.filter(|ms| *ms > 0.0))
                .or(span.duration_ms),
            http_status: self.status(),
            links: &links,
            ..span
        };
        span.write(&script, row)?;
        row.float(Column::CpuTimeMs, end.cpu_ms);
        row.int(Column::HttpStatus, self.status());
        invocation.write(&self.script, row);
        let is_of_user = |column| {
            matches!(
                column,
                Column::ActorId | Column::ActorName | Column::AnonymousId | Column::SessionId
            ) && !script.has_user(column)
        };
        parts.attributes.write(is_of_user, row);
        Ok(())
    }

    fn write_child(
        &self,
        id: &str,
        parts: &Parts<'_>,
        end: &End<'_>,
        row: &mut Row<'_, '_>,
    ) -> Result<(), Fault> {
        let is_call =
            CALLS.contains(&&*parts.name) || parts.attributes.text("db.system.name").is_some();
        let failure = parts.failure();
        let span = Span {
            kind: if is_call {
                Kind::Client
            } else {
                Kind::Internal
            },
            http_status: parts.attributes.int("http.response.status_code"),
            ..parts.span(id, end, failure.as_ref())
        };
        let script = self.script.with(&parts.notes);
        span.write(&script, row)?;
        let is_written = |column| {
            matches!(
                column,
                Column::ErrorType
                    | Column::ErrorMessage
                    | Column::ErrorStack
                    | Column::CorrelationId
            ) || script.has_user(column)
        };
        parts.attributes.write(|column| !is_written(column), row);
        Ok(())
    }
}

impl<'a> Parts<'a> {
    fn take(&mut self, event: &Event<'_, 'a>) {
        match &*event.kind {
            "attributes" => event
                .body
                .raw("info")
                .into_iter()
                .for_each(|list| super::attributes::add(list, &mut self.attributes)),
            "exception" => {
                self.exception = event
                    .body
                    .only(|name| matches!(name, "name" | "message" | "stack"));
            }
            "spanUpdate" => {
                let info = event.info();
                if let Some(name) = info.text("name").or_absent() {
                    self.name = name;
                }
                if let Some(status) = info.object("status").or_absent() {
                    let is_error = status
                        .text("code")
                        .or_absent()
                        .is_some_and(|code| code == "error");
                    self.failure = info.raw("status").filter(|_| is_error);
                }
            }
            "spanLinks" => {
                let links = event.body.list("links").or_absent().into_iter().flatten();
                self.links.extend(links.filter_map(|link| {
                    let context = Object::of(link)?.object("context").or_absent()?;
                    Some(span::link(
                        &context.id("traceId").or_absent()?,
                        &context.id("spanId").or_absent()?,
                    ))
                }));
            }
            _ => {}
        }
    }

    fn failure(&self) -> Option<Object<'a>> {
        self.failure.and_then(Object::of)
    }

    fn ms_until(&self, end_us: Option<i64>) -> Option<f64> {
        Some(end_us?.saturating_sub(self.start_us?).max(0) as f64 / 1e3)
    }

    fn span<'s>(
        &'s self,
        key: &'s str,
        end: &'s End<'s>,
        failure: Option<&'s Object<'s>>,
    ) -> Span<'s> {
        Span {
            key,
            position: &self.position,
            name: &self.name,
            kind: Kind::Internal,
            start_us: self.start_us,
            duration_ms: self.ms_until(end.at),
            outcome: if failure.is_some() {
                "exception"
            } else {
                &end.outcome
            },
            http_status: None,
            exception: failure
                .filter(|_| !self.exception.has("message"))
                .unwrap_or(&self.exception),
            links: &self.links,
        }
    }
}
