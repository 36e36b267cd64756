//! The stack traces in a batch of events.

use std::collections::{BTreeMap, HashMap};

use serde::Deserialize;
use watershed_schema::payload::{quote, to_json};
use watershed_schema::{BatchBuilder, Column, EventBatch, Projection, Row, Value};

use crate::Script;
use crate::stack::Frame;

/// The member of `data` with the stack trace as it was sent.
pub const RAW_STACK: &str = "raw_stack";
/// The scripts of one stack trace that are looked up.
const SCRIPTS_MAX: usize = 32;

/// An event with a stack trace of JavaScript.
pub struct Failure<'a> {
    pub stack: &'a str,
    pub message: &'a str,
    release: &'a str,
    service: &'a str,
    data: Data,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Data {
    /// By the path of a script.
    debug_ids: BTreeMap<String, String>,
    version_tag: String,
}

impl<'a> Failure<'a> {
    /// From an event's columns; `data` is JSON.
    #[must_use]
    pub fn new(
        stack: &'a str,
        message: &'a str,
        release: &'a str,
        service: &'a str,
        data: &str,
    ) -> Self {
        Self {
            stack,
            message,
            release,
            service,
            data: serde_json::from_str(data).unwrap_or_default(),
        }
    }

    /// The scripts of its frames, by their paths.
    #[must_use]
    pub fn scripts(&self) -> BTreeMap<&str, Script<'_>> {
        let (mut scripts, release, service) = (BTreeMap::new(), self.release, self.service);
        for Frame { path, .. } in self.stack.lines().filter_map(Frame::of) {
            if scripts.len() < SCRIPTS_MAX {
                let debug_id = || self.data.debug_ids.get(path).map(String::as_str);
                scripts.entry(path).or_insert_with(|| Script {
                    path,
                    debug_id: debug_id(),
                    tag: &self.data.version_tag,
                    release,
                    service,
                });
            }
        }
        scripts
    }
}

fn data_of(row: Row<'_>) -> String {
    let mut json = String::new();
    if let Ok(Some(Value::Payload(payload))) = row.get(Column::Data)
        && to_json(payload, &mut json).is_err()
    {
        json.clear();
    }
    json
}

/// The events with a stack trace, each with its index.
pub fn failures(batch: &EventBatch) -> impl Iterator<Item = (usize, Failure<'_>)> {
    batch.rows().enumerate().filter_map(|(at, row)| {
        watershed_work::spend(row.bytes());
        let text = |column| row.get(column).ok()??.as_str();
        let stack = text(Column::ErrorStack)?;
        let [message, release, service] = [
            Column::ErrorMessage,
            Column::ServiceVersion,
            Column::ServiceName,
        ]
        .map(|column| text(column).unwrap_or_default());
        Some((
            at,
            Failure::new(stack, message, release, service, &data_of(row)),
        ))
    })
}

/// The batch with other stack traces in some events, whose `data` gets the former. `None` if it would be too large.
#[must_use]
pub fn with_stacks(batch: &EventBatch, stacks: &BTreeMap<usize, String>) -> Option<EventBatch> {
    let all = Projection::new(Column::ALL);
    let mut builder = BatchBuilder::new(batch.tenant().clone(), 2 * batch.body().len());
    let (mut known, mut is_whole) = (HashMap::new(), true);
    for (at, row) in batch.rows().enumerate() {
        watershed_work::spend(row.own.len());
        let shared = row.shared.map(|own| {
            *known.entry(own.as_ptr()).or_insert_with(|| {
                builder.shared(|to| {
                    let copied = Row { shared: None, own }
                        .visit(&all, |place, value| to.value(Column::ALL[place], value));
                    is_whole &= copied.is_ok();
                })
            })
        });
        let changed = stacks
            .get(&at)
            .and_then(|stack| Some((stack, with_raw_stack(row)?)));
        builder.row(shared, |to| {
            let copied = Row {
                shared: None,
                ..row
            }
            .visit(&all, |place, value| match Column::ALL[place] {
                Column::ErrorStack | Column::Data if changed.is_some() => {}
                column => to.value(column, value),
            });
            is_whole &= copied.is_ok();
            if let Some((stack, data)) = &changed {
                to.str(Column::ErrorStack, stack);
                to.json(Column::Data, data);
            }
        });
    }
    builder.finish().ok().filter(|_| is_whole)
}

/// `None` if `data` is no object.
fn with_raw_stack(row: Row<'_>) -> Option<String> {
    let data = data_of(row);
    let members = if data.is_empty() {
        ""
    } else {
        data.trim().strip_prefix('{')?.strip_suffix('}')?.trim()
    };
    let mut json = format!(
        "{{{members}{}\"{RAW_STACK}\":",
        if members.is_empty() { "" } else { "," }
    );
    quote(row.get(Column::ErrorStack).ok()??.as_str()?, &mut json);
    Some(json + "}")
}
