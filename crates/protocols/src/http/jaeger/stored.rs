//! The JSON columns of a span. Sources other than OTLP can store anything there, so whatever has
//! another shape reads as absent.

use serde::Serialize;
use serde_json::Value;
use watershed_service::Refusal;

pub(super) fn parse(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or_default()
}

pub(super) fn members(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let members = object.as_object().into_iter().flatten();
    members.map(|(key, value)| (key.as_str(), value))
}

pub(super) fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn count(value: &Value) -> u64 {
    value.as_u64().unwrap_or_default()
}

/// The number of the kind in a span's `data`. Sources other than OTLP may send it as a text.
pub(super) fn kind(data: &Value) -> u64 {
    text(&data["kind"]).parse().unwrap_or(count(&data["kind"]))
}

/// The links of a span's `data` that name a trace.
pub(super) fn links(data: &Value) -> impl Iterator<Item = &Value> {
    elements(&data["links"]).filter(|link| !text(&link["trace_id"]).is_empty())
}

/// The text in `{"$bytes": "…"}` or `{"$double": "NaN"}`, which stand for values that JSON lacks.
pub(super) fn wrapped<'a>(value: &'a Value, key: &str) -> Option<&'a str> {
    let object = value.as_object().filter(|object| object.len() == 1)?;
    object.get(key)?.as_str()
}

/// A list that is written while it is computed, so that only one element is in memory.
pub(super) struct Lazy<F>(pub(super) F);

impl<F: Fn() -> I, I: Iterator<Item: Serialize>> Serialize for Lazy<F> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0())
    }
}

pub(super) fn encode(response: &impl Serialize) -> Result<Vec<u8>, Refusal> {
    serde_json::to_vec(response).map_err(|error| Refusal::Internal(error.to_string()))
}
