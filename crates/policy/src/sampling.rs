//! The decision to keep an event, and its record in the trace state.

use watershed_schema::{Column, Row, sampling_threshold};
use watershed_sources::removal::{Members, object};
use watershed_traces::span_weight;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The values of a hash without its last byte.
const ALL: f64 = (1_u64 << 56) as f64;
/// The ring hashes trace ids too, and the kept traces must not all be on one shard.
const SEED: u64 = 0x7361_6d70_6c65;
const TRACE_STATE: &str = "trace_state";

/// A trace that is kept at one share is kept at every higher one. Its id is hashed, so that the
/// decision does not depend on which ids an SDK's sampler has chosen.
pub(crate) fn is_kept(row: Row<'_>, share: f64) -> bool {
    let text = |column| {
        row.get(column)
            .ok()??
            .as_str()
            .filter(|text| !text.is_empty())
    };
    let key = [Column::TraceId, Column::SessionId, Column::Id]
        .into_iter()
        .find_map(text);
    let random = xxh3_64_with_seed(key.unwrap_or_default().as_bytes(), SEED) >> 8;
    (random as f64) < share * ALL
}

/// An event's `data` with the threshold of its earlier sampling and this one together.
pub(crate) fn weighted(data: &str, share: f64) -> Option<String> {
    let Members(mut members) =
        serde_json::from_str(if data.is_empty() { "{}" } else { data }).ok()?;
    let state = members.extract_if(.., |(key, _)| key == TRACE_STATE).last();
    let state = state.and_then(|(_, json)| serde_json::from_str::<String>(json).ok());
    let entries = state
        .iter()
        .flat_map(|state| state.split(','))
        .map(str::trim);
    let (ours, others): (Vec<_>, Vec<_>) = entries
        .filter(|entry| !entry.is_empty())
        .partition(|entry| entry.starts_with("ot="));
    let threshold = sampling_threshold(share / span_weight(data));
    let parts = ours
        .iter()
        .flat_map(|entry| entry["ot=".len()..].split(';'));
    let entry = parts
        .filter(|part| !part.starts_with("th:"))
        .fold(threshold, |entry, part| entry + ";" + part);
    let state = others
        .into_iter()
        .fold(entry, |state, other| state + "," + other);
    let state = serde_json::to_string(&state).ok()?;
    members.push((TRACE_STATE.to_owned(), &state));
    Some(object(members))
}
