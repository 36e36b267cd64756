//! Records of Logpush's dataset `workers_trace_events`: the items of `tail()` under other names.
//!
//! <https://developers.cloudflare.com/logs/logpush/logpush-job/datasets/account/workers_trace_events/>

use crate::Fault;
use crate::json::{self, Loose as _, Members, Object, quoted, with_member};

/// The names that differ from those of an item in more than the case of their beginning.
const NAMES: [(&str, &str); 8] = [
    ("CPUTimeMs", "cpuTime"),
    ("EventTimestampMs", "eventTimestamp"),
    ("ID", "id"),
    ("RayID", "rayId"),
    ("ScheduledTimeMs", "scheduledTime"),
    ("TimestampMs", "timestamp"),
    ("URL", "url"),
    ("WallTimeMs", "wallTime"),
];
/// Deeper values, such as the arguments of `console`, are the application's.
const LEVELS: usize = 3;

pub(super) fn is_record(record: &Object<'_>) -> bool {
    !record.has("outcome")
        && ["Outcome", "EventTimestampMs", "ScriptName"]
            .iter()
            .any(|name| record.has(name))
}

/// Logpush creates a job only if the destination accepts this record.
pub(super) fn is_test(record: &Object<'_>) -> bool {
    let content = record.text("content").or_absent();
    !record.has("outcome") && matches!(content.as_deref(), Some("test" | "tests"))
}

/// The record as the JSON of an item.
pub(super) fn to_item(record: &Object<'_>) -> Result<String, Fault> {
    if record.text("Outcome")?.is_none() {
        return Err((
            "Outcome",
            "is missing; add it to the fields of the Logpush job".to_owned(),
        ));
    }
    record.time("EventTimestampMs")?;
    let mut event = record
        .object("Event")?
        .map(|event| object(&event, LEVELS - 1));
    if let Some(kind) = record.id("EventType")? {
        let kind = match &*kind {
            "worker_rpc" => "rpc",
            "hibernatable_web_socket" => "hibernatableWebSocket",
            other => other,
        };
        event = Some(with_member(event.as_deref(), "type", &quoted(kind)));
    }
    let item = object(
        &record.only(|name| !matches!(name, "Event" | "EventType")),
        LEVELS,
    );
    Ok(with_member(
        Some(&item),
        "event",
        event.as_deref().unwrap_or("null"),
    ))
}

fn object(sent: &Object<'_>, levels: usize) -> String {
    let mut members = Members::default();
    for (name, raw) in sent.members() {
        let mut renamed = NAMES
            .iter()
            .find(|pair| pair.0 == name)
            .map_or(name, |pair| pair.1)
            .to_owned();
        renamed.get_mut(..1).map(str::make_ascii_lowercase);
        members.raw(&renamed, &value(raw.get(), levels - 1));
    }
    members.finish().unwrap_or_else(|| "{}".to_owned())
}

fn value(sent: &str, levels: usize) -> String {
    let renamed = match (levels, sent.as_bytes()) {
        (1.., [b'{', ..]) => Object::parse(sent).map(|sent| object(&sent, levels)),
        (1.., [b'[', ..]) => json::array(sent).map(|items| {
            let items = items.into_iter().map(|item| value(item.get(), levels - 1));
            format!("[{}]", Vec::from_iter(items).join(","))
        }),
        _ => None,
    };
    renamed.unwrap_or_else(|| sent.to_owned())
}
