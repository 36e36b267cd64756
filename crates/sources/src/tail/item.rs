//! An item of `tail()`: a `tail` row, a span, and a row for each log line and further exception.

use std::collections::HashMap;

use serde_json::value::RawValue;
use watershed_schema::{Column, EventType, GeneratedId};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::calls::{Call, Calls};
use super::console::{self, Position};
use super::invocation::Invocation;
use super::script::Script;
use super::span::{Kind, Span};
use super::{SOURCE, outcome};
use crate::Fault;
use crate::attributes::Attributes;
use crate::json::{self, Loose as _, Members, Object};
use crate::rows::{Row, Rows};
use crate::trace_context::TraceParent;

/// The fields that have a column or go to `data` in another form.
const OWN: [&str; 6] = [
    "outcome",
    "eventTimestamp",
    "cpuTime",
    "wallTime",
    "scriptName",
    "event",
];
/// The fields that tell the invocations of one ray apart.
const KEY: [&str; 8] = [
    "scriptName",
    "eventTimestamp",
    "cpuTime",
    "wallTime",
    "outcome",
    "event",
    "logs",
    "exceptions",
];

/// The items of one request.
#[derive(Default)]
pub(super) struct Items {
    /// The number of items with each key: equal ones in one request are different invocations.
    twins: HashMap<String, u64>,
}

struct Item<'r, 'a> {
    record: &'r Object<'a>,
    script: Script<'a>,
    invocation: Invocation<'a>,
    at: Option<i64>,
    status: Option<i64>,
}

/// The call that the item's own rows stand for.
struct Own<'c> {
    id: GeneratedId,
    position: Position,
    call: &'c Call,
    /// 1 if the first exception is in those rows.
    exceptions: usize,
}

impl Items {
    /// `is_retried`: whether the sender repeats a failed request. Logpush does, the runtime does not.
    pub(super) fn add(
        &mut self,
        record: &Object<'_>,
        is_retried: bool,
        rows: &mut Rows<'_>,
    ) -> Result<(), Fault> {
        let invocation = Invocation::of(record.object("event")?.unwrap_or_default());
        let item = Item {
            record,
            at: record.time("eventTimestamp")?,
            script: Script::of(record)?,
            status: invocation.status()?,
            invocation,
        };
        let outcome = record.required("outcome", Object::text)?;
        let [cpu_ms, wall_ms] = item.script.times_ms(record)?;
        let mut calls = Calls::new();
        for line in item.objects("logs") {
            calls.read(&line);
        }
        let first = item.objects("exceptions").next().unwrap_or_default();
        let (call, exception, exceptions) = match calls.thrower(&first) {
            Some(message) if item.is_batch() => (message, first, 1),
            Some(other) if !std::ptr::eq(other, calls.last()) => {
                (calls.last(), Object::default(), 0)
            }
            _ => (calls.last(), first, 1),
        };
        let script = item.script.with(&call.notes);
        let write_call = |row: &mut Row<'_, '_>| {
            row.float(Column::CpuTimeMs, cpu_ms);
            row.int(Column::HttpStatus, item.status);
            item.invocation.write(&item.script, row);
        };

        let mut written = None;
        rows.add(EventType::Tail, |row| {
            let id = self
                .id(&item, row)
                .unwrap_or_else(|| row.position(item.at.filter(|_| is_retried)));
            row.id(id.as_str());
            // Both forms of a position give the same ids to the other rows.
            let id = GeneratedId::equivalent(id.as_str()).unwrap_or(id);
            row.name(&format!("workers.{}", item.invocation.kind()));
            row.time(item.at)?;
            let position = call
                .position
                .as_deref()
                .cloned()
                .unwrap_or_else(|| item.position(&id));
            let Own { position, .. } = written.insert(Own {
                id,
                position,
                call,
                exceptions,
            });
            write_position(position, row);
            row.text(Column::ParentId, position.parent.as_deref());
            row.text(
                Column::Outcome,
                Some(outcome::normalized(&outcome, item.status)),
            );
            row.float(Column::DurationMs, wall_ms);
            row.int(Column::StatusCode, item.status);
            script.write(row);
            console::write_exception(&exception, row);
            write_call(row);
            row.data(item.data(exceptions));
            Ok(())
        })?;
        let Some(own) = written else {
            return Ok(());
        };
        rows.add(EventType::Trace, |row| {
            let span = Span {
                key: own.id.as_str(),
                position: &own.position,
                name: &item.invocation.span_name(&script),
                kind: item.invocation.span_kind(),
                start_us: call.at.filter(|_| item.is_batch()).or(item.at),
                duration_ms: wall_ms,
                outcome: &outcome,
                http_status: item.status,
                exception: &exception,
                links: &[],
            };
            span.write(&script, row)?;
            let mut attributes = Attributes::default();
            call.notes.add_attributes(&mut attributes);
            attributes.write(|_| false, row);
            write_call(row);
            Ok(())
        })?;
        item.add_other_calls(&own, &calls, rows)?;
        item.add_lines(&own, &calls, rows)
    }

    /// The id that follows from Cloudflare's id of the request. A sender's own key is more exact.
    fn id(&mut self, item: &Item<'_, '_>, row: &Row<'_, '_>) -> Option<GeneratedId> {
        let is_identified =
            item.at.is_some() && !item.script.is_inner() && row.context().idempotency_key.is_none();
        let ray = item.invocation.ray().filter(|_| is_identified)?;
        let key = KEY.map(|name| item.record.raw(name).map_or("", RawValue::get).as_bytes());
        let key = GeneratedId::of_key(ray.as_bytes(), &key);
        let twins = self.twins.entry(key.as_str().to_owned()).or_default();
        *twins += 1;
        Some(GeneratedId::of_key(
            ray.as_bytes(),
            &[key.as_str().as_bytes(), &twins.to_le_bytes()],
        ))
    }
}

impl<'a> Item<'_, 'a> {
    fn objects(&self, name: &'static str) -> impl Iterator<Item = Object<'a>> + use<'a> {
        let list = self.record.list(name).or_absent().unwrap_or_default();
        list.into_iter().filter_map(Object::of)
    }

    fn is_batch(&self) -> bool {
        self.invocation.span_kind() == Kind::Consumer
    }

    /// Without an announcement: below the header `traceparent`, or in the trace of the ray.
    fn position(&self, id: &GeneratedId) -> Position {
        let header = self.invocation.header("traceparent").unwrap_or_default();
        let (trace, parent) = TraceParent::of_header(&header).into_ids();
        // Only the header has the data centre after the id.
        let ray = self.invocation.ray();
        let request = ray
            .as_deref()
            .and_then(|ray| ray.split('-').next())
            .unwrap_or(id.as_str());
        Position {
            trace: trace.map_or_else(
                || format!("{:032x}", xxh3_128(request.as_bytes())),
                Into::into,
            ),
            span: format!("{:016x}", xxh3_64(id.as_str().as_bytes())),
            parent: parent.map(Into::into),
        }
    }

    fn add_lines(&self, own: &Own<'_>, calls: &Calls, rows: &mut Rows<'_>) -> Result<(), Fault> {
        let logs = self.objects("logs").map(|line| (EventType::Log, line));
        let exceptions = self
            .objects("exceptions")
            .skip(own.exceptions)
            .map(|line| (EventType::Tail, line));
        // A line has the user of its time.
        let (mut so_far, id) = (Calls::new(), own.id.as_str());
        for (number, (kind, line)) in logs.chain(exceptions).enumerate() {
            if rows.is_refused() {
                break;
            }
            let call = match kind {
                EventType::Log => so_far.read(&line),
                _ => calls.thrower(&line).or(Some(own.call)),
            };
            let Some(Call {
                position,
                mut notes,
                ..
            }) = call.cloned()
            else {
                continue;
            };
            if notes.service.iter().all(Option::is_none) {
                notes.service.clone_from(&own.call.notes.service);
            }
            let script = self.script.with(&notes);
            rows.add(kind, |row| {
                row.id_of(id, &[SOURCE, id, &number.to_string()]);
                row.time(line.time("timestamp").or_absent().or(self.at))?;
                write_position(position.as_deref().unwrap_or(&own.position), row);
                if kind == EventType::Log {
                    row.name("log");
                    script.write_service(row);
                    console::write_line(&line, row);
                    row.data(line.rest(&["message", "level", "timestamp"]).finish());
                } else {
                    row.name("workers.exception");
                    script.write(row);
                    console::write_exception(&line, row);
                    row.data(
                        line.rest(&["name", "message", "stack", "timestamp"])
                            .finish(),
                    );
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// The spans of the other messages of a batch, or of concurrent calls, each in its own trace.
    fn add_other_calls(
        &self,
        own: &Own<'_>,
        calls: &Calls,
        rows: &mut Rows<'_>,
    ) -> Result<(), Fault> {
        let batch = self
            .is_batch()
            .then(|| self.invocation.span_name(&self.script));
        for call in calls.all() {
            let is_other = !std::ptr::eq(call, own.call);
            let Some(mut position) = call.position.as_deref().filter(|_| is_other).cloned() else {
                continue;
            };
            let mut notes = call.notes.clone();
            let batch = batch.as_deref().filter(|_| call.is_announced);
            // Without a parent, a concurrent call would be a request, which its own item already is.
            if batch.is_none() && !(call.is_announced && position.parent.is_some()) {
                if notes.error().is_none() {
                    continue;
                }
                // Its own item does not know of its failure, which becomes a span below it.
                let span = format!("{:016x}", xxh3_64(position.span.as_bytes()));
                position.parent = Some(std::mem::replace(&mut position.span, span));
                notes.duration_ms = None;
            }
            let name = batch.or(call.notes.name.as_deref());
            let span = Span {
                key: own.id.as_str(),
                position: &position,
                name: name
                    .or(self.script.entrypoint.as_deref())
                    .unwrap_or("invocation"),
                kind: if batch.is_some() {
                    Kind::Consumer
                } else {
                    Kind::Internal
                },
                start_us: call.at.or(self.at),
                duration_ms: None,
                outcome: call.notes.duration_ms.map_or("unknown", |_| "ok"),
                http_status: None,
                exception: &Object::default(),
                links: &[],
            };
            rows.add(EventType::Trace, |row| {
                let mut attributes = Attributes::default();
                notes.add_attributes(&mut attributes);
                attributes.write(|_| false, row);
                span.write(&self.script.with(&notes), row)
            })?;
        }
        Ok(())
    }

    /// The members of the item and its event that are not empty. A line or an exception with a row of
    /// its own is only there, so that it goes when that row is dropped, deleted or expired.
    fn data(&self, own_exceptions: usize) -> Option<String> {
        let mut data = Members::default();
        for (name, value) in self
            .record
            .members()
            .filter(|(name, _)| !OWN.contains(name))
        {
            let left = match name {
                "logs" => without_objects(value, 0),
                "exceptions" => without_objects(value, own_exceptions),
                _ => None,
            };
            let value = left.as_deref().unwrap_or(value.get());
            if !matches!(value, "[]" | "{}" | "null" | "\"\"") {
                data.raw(name, value);
            }
        }
        self.invocation.write_data(&mut data);
        data.finish()
    }
}

/// The JSON of a list with only the first `kept` of its objects.
fn without_objects(list: &RawValue, kept: usize) -> Option<String> {
    let mut objects = 0;
    let items = json::array(list.get())?.into_iter().map(RawValue::get);
    let left = items.filter(|item| {
        objects += usize::from(item.starts_with('{'));
        !item.starts_with('{') || objects <= kept
    });
    Some(format!("[{}]", Vec::from_iter(left).join(",")))
}

fn write_position(position: &Position, row: &mut Row<'_, '_>) {
    row.text(Column::TraceId, Some(&position.trace));
    row.text(Column::SpanId, Some(&position.span));
}
