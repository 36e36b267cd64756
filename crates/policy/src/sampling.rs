//! The decision to keep an event, and its record in the trace state of its `data`.

use watershed_schema::payload::to_json;
use watershed_schema::{Column, Row, TraceState, Value};
use watershed_sources::removal::{Members, object};
use watershed_work::spend;

const TRACE_STATE: &str = "trace_state";

/// Whether an event is in the share that is kept. Without `follows_sender`, the decision is that of
/// release 0.1.3, which ignores the trace state and the source.
pub(crate) fn is_kept(row: Row<'_>, share: f64, follows_sender: bool) -> bool {
    let state = follows_sender.then(|| state_of(row)).flatten();
    TraceState(&state.unwrap_or_default()).is_kept(key(row, follows_sender), share)
}

/// The `data` of a kept event, with the threshold of its earlier sampling and this one together.
pub(crate) fn weighted(
    row: Row<'_>,
    data: &str,
    share: f64,
    follows_sender: bool,
) -> Option<String> {
    let (Members(mut members), state) = take_state(data)?;
    let state =
        serde_json::to_string(&TraceState(&state).sampled(key(row, follows_sender), share)).ok()?;
    members.push((TRACE_STATE.to_owned(), &state));
    Some(object(members))
}

/// The events with the same key are kept or dropped together.
fn key(row: Row<'_>, follows_sender: bool) -> &str {
    let text = |column| {
        row.get(column)
            .ok()??
            .as_str()
            .filter(|text| !text.is_empty())
    };
    // Outside a request, Sentry's SDKs keep one trace for the life of the process.
    if follows_sender
        && text(Column::EventSource) == Some("sentry")
        && text(Column::EventType) == Some("log")
    {
        return text(Column::Id).unwrap_or_default();
    }
    let columns = [Column::TraceId, Column::SessionId, Column::Id];
    columns.into_iter().find_map(text).unwrap_or_default()
}

fn state_of(row: Row<'_>) -> Option<String> {
    let Value::Payload(payload) = row.get(Column::Data).ok()?? else {
        return None;
    };
    spend(payload.len());
    memchr::memmem::find(payload, TRACE_STATE.as_bytes())?;
    let mut data = String::new();
    to_json(payload, &mut data).ok()?;
    Some(take_state(&data)?.1)
}

/// The other members of `data`, and the trace state.
fn take_state(data: &str) -> Option<(Members<'_>, String)> {
    let Members(mut members) =
        serde_json::from_str(if data.is_empty() { "{}" } else { data }).ok()?;
    let state = members.extract_if(.., |(key, _)| key == TRACE_STATE).last();
    let state = state.and_then(|(_, json)| serde_json::from_str(json).ok());
    Some((Members(members), state.unwrap_or_default()))
}
