//! Searches for spans by operation, duration and tags, as OpenTracing's tools do.

use std::time::Duration;

use serde_json::Value;
use watershed_schema::sql;
use watershed_schema::sql::Sql;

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
            let either = sql!(
                "(service_name IS NULL OR service_name = '{UNKNOWN_SERVICE}')",
                UNKNOWN_SERVICE
            );
            scope.conditions.push(either);
        } else {
            scope.service.clone_from(&self.service);
        }
        if !self.operation.is_empty() {
            (scope.conditions).push(sql!(
                "event_name = {name}",
                name = Sql::text(&self.operation)
            ));
        }
        for (operator, bound) in [(">=", self.duration_min), ("<=", self.duration_max)] {
            let ms = bound.map(|bound| bound.as_nanos() as f64 / 1e6);
            (scope.conditions)
                .extend(ms.map(|ms| sql!("duration_ms {operator} {ms:e}", operator, ms)));
        }
        (scope.conditions).extend(self.tags.iter().map(|(key, value)| has_tag(key, value)));
        Ok(scope)
    }
}

/// Some tags are not attributes, but fields of the span.
fn has_tag(key: &str, value: &str) -> Sql {
    let text = Sql::text(value);
    let has = |column: &'static str, path: &str| {
        sql!(
            "json_has({column}, {path}, {text})",
            column,
            text,
            path = Sql::text(path)
        )
    };
    match (key, value) {
        ("error", "true") => "is_error".into(),
        ("error", "false") => "NOT is_error".into(),
        ("span.kind", _) => sql!("span_kind = {text}", text),
        ("otel.status_code", "OK") => "status_code = 1".into(),
        ("otel.status_code", "ERROR") => "status_code = 2".into(),
        ("otel.status_description", _) => has("data", "status_message"),
        ("w3c.tracestate", _) => has("data", "trace_state"),
        ("otel.scope.name", _) => has("context", "scope.name"),
        ("otel.scope.version", _) => has("context", "scope.version"),
        _ => sql!(
            "({own} OR {of_resource} OR {of_events})",
            own = has("attributes", key),
            of_resource = has("context", &format!("resource.{key}")),
            of_events = in_span_events(key, value)
        ),
    }
}

/// No path covers all elements of a list, so this looks for the member in the list's text.
fn in_span_events(key: &str, value: &str) -> Sql {
    let key = Value::from(if key == "event" { "name" } else { key });
    let mut members = vec![format!("{key}:{}", Value::from(value))];
    if let Ok(Value::Number(_) | Value::Bool(_)) = serde_json::from_str(value) {
        members.extend([',', '}'].map(|end| format!("{key}:{value}{end}")));
    }
    let has = |member: &String| {
        sql!(
            "contains(json_get(data, 'events'), {text})",
            text = Sql::text(member)
        )
    };
    Sql::join(members.iter().map(has), " OR ")
}
