//! Searches for spans by operation, duration and tags, as OpenTracing's tools do.

use std::time::Duration;

use serde_json::Value;
use watershed_schema::sql::literal;

use crate::span::UNKNOWN_SERVICE;
use crate::{Error, Scope};

const TAGS_MAX: usize = 32;

/// Conditions that one span must meet together. An empty text does not filter.
#[derive(Debug, Default)]
pub struct Criteria {
    /// Inclusive bounds of the start.
    pub from_us: i64,
    pub to_us: i64,
    pub service: String,
    pub operation: String,
    pub duration_min: Option<Duration>,
    pub duration_max: Option<Duration>,
    /// Keys and values of attributes of the span, its resource or its events.
    pub tags: Vec<(String, String)>,
}

impl Criteria {
    /// The matching spans.
    ///
    /// # Errors
    /// [`Error::Invalid`] for bounds in the wrong order, or too many tags.
    pub fn scope(&self) -> Result<Scope, Error> {
        let invalid = |message: &str| Err(Error::Invalid(message.to_owned()));
        if self.from_us > self.to_us {
            return invalid("the start of the time range is after its end");
        }
        if (self.duration_max).is_some_and(|max| Some(max) < self.duration_min) {
            return invalid("the minimum duration is above the maximum");
        }
        if self.tags.len() > TAGS_MAX {
            return invalid(&format!("{} tags, limit {TAGS_MAX}", self.tags.len()));
        }
        let mut scope = Scope::of(self.from_us, self.to_us);
        if self.service == UNKNOWN_SERVICE {
            let either = format!("(service_name IS NULL OR service_name = '{UNKNOWN_SERVICE}')");
            scope.conditions.push(either);
        } else {
            scope.service.clone_from(&self.service);
        }
        if !self.operation.is_empty() {
            (scope.conditions).push(format!("event_name = {}", literal(&self.operation)));
        }
        for (operator, bound) in [(">=", self.duration_min), ("<=", self.duration_max)] {
            let ms = bound.map(|bound| bound.as_nanos() as f64 / 1e6);
            (scope.conditions).extend(ms.map(|ms| format!("duration_ms {operator} {ms:e}")));
        }
        (scope.conditions).extend(self.tags.iter().map(|(key, value)| has_tag(key, value)));
        Ok(scope)
    }
}

/// Some tags are not attributes, but fields of the span.
fn has_tag(key: &str, value: &str) -> String {
    let text = literal(value);
    let has = |column: &str, path: &str| format!("json_has({column}, {}, {text})", literal(path));
    match (key, value) {
        ("error", "true") => "is_error".to_owned(),
        ("error", "false") => "NOT is_error".to_owned(),
        ("span.kind", _) => format!("span_kind = {text}"),
        ("otel.status_code", "OK") => "status_code = 1".to_owned(),
        ("otel.status_code", "ERROR") => "status_code = 2".to_owned(),
        ("otel.status_description", _) => has("data", "status_message"),
        ("w3c.tracestate", _) => has("data", "trace_state"),
        ("otel.scope.name", _) => has("context", "scope.name"),
        ("otel.scope.version", _) => has("context", "scope.version"),
        _ => format!(
            "({} OR {} OR {})",
            has("attributes", key),
            has("context", &format!("resource.{key}")),
            in_span_events(key, value)
        ),
    }
}

/// No path covers all elements of a list, so this looks for the member in the list's text.
fn in_span_events(key: &str, value: &str) -> String {
    let key = Value::from(if key == "event" { "name" } else { key });
    let mut members = vec![format!("{key}:{}", Value::from(value))];
    if let Ok(Value::Number(_) | Value::Bool(_)) = serde_json::from_str(value) {
        members.extend([',', '}'].map(|end| format!("{key}:{value}{end}")));
    }
    let has = |member: &String| format!("contains(json_get(data, 'events'), {})", literal(member));
    Vec::from_iter(members.iter().map(has)).join(" OR ")
}
