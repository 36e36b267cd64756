//! The parts of an event that decide its position in a trace.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Table;
use crate::scope::FAILED;
use crate::table::Row;

/// The kind of a span, or of another event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "TreeRowKind")]
pub enum Kind {
    #[default]
    Internal,
    Server,
    Client,
    Producer,
    Consumer,
    /// A part of a recording.
    Replay,
    /// Any other event that is not a span.
    Event,
}

impl Kind {
    /// Whether this is the kind of a span.
    #[must_use]
    pub fn is_span(self) -> bool {
        !matches!(self, Self::Replay | Self::Event)
    }
}

/// A span, or another event of a trace.
#[derive(Clone, Debug, Default)]
pub struct Event<'a> {
    pub kind: Kind,
    pub trace_id: &'a str,
    pub span_id: Option<&'a str>,
    pub parent_id: Option<&'a str>,
    pub service: Option<&'a str>,
    pub start_us: i64,
    pub duration_us: i64,
    pub is_failed: bool,
    /// A row of a Tail Worker without a message or an error. The span with its id has all of it.
    pub is_span_part: bool,
    /// The span's events, as stored JSON.
    pub events: Option<&'a str>,
    /// The span's links, as stored JSON.
    pub links: Option<&'a str>,
}

/// A reference to a span, usually of another trace.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "SpanLink")]
pub struct Link {
    #[serde(default)]
    pub trace_id: String,
    #[serde(default)]
    pub span_id: String,
}

/// Keeps sums and differences of times far from overflow: 9 000 years.
const TIME_US_MAX: i64 = 1 << 58;

impl<'a> Event<'a> {
    /// The columns that [`Event::all`] reads, except span events and links.
    pub(crate) fn columns() -> String {
        format!(
            "trace_id AS _trace, span_id AS _span, parent_id AS _parent, service_name AS _service, \
             CASE WHEN event_type = 'trace' THEN json_get(data, 'kind') WHEN event_type = 'replay' \
             THEN 'replay' ELSE 'event' END AS _kind, CAST(timestamp AS BIGINT) AS _start, \
             duration_ms AS _duration, CASE WHEN event_type = 'trace' THEN {FAILED} \
             ELSE outcome = 'error' OR log_level IN ('error', 'fatal') END AS _failed"
        )
    }

    /// The events in the result of a statement of this crate.
    #[must_use]
    pub fn all(table: &'a Table) -> Vec<Self> {
        table.rows().map(Self::of).collect()
    }

    fn of(row: Row<'a>) -> Self {
        #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
        let duration_us = (row.float("_duration").unwrap_or_default() * 1000.0).round() as i64;
        Self {
            kind: match row.text("_kind") {
                Some("2") => Kind::Server,
                Some("3") => Kind::Client,
                Some("4") => Kind::Producer,
                Some("5") => Kind::Consumer,
                Some("replay") => Kind::Replay,
                Some("event") => Kind::Event,
                _ => Kind::Internal,
            },
            trace_id: row.text("_trace").unwrap_or_default(),
            span_id: row.text("_span"),
            parent_id: row.text("_parent"),
            service: row.text("_service"),
            start_us: (row.int("_start").unwrap_or_default()).clamp(-TIME_US_MAX, TIME_US_MAX),
            duration_us: duration_us.clamp(0, TIME_US_MAX),
            is_failed: row.is("_failed"),
            is_span_part: row.is("_part"),
            events: row.text("_events"),
            links: row.text("_links"),
        }
    }

    /// Other sources than OTLP can store anything under `links`; that is not a link.
    pub(crate) fn links(&self) -> Vec<Link> {
        let links = self.links.and_then(|json| serde_json::from_str(json).ok());
        let mut links: Vec<Link> = links.unwrap_or_default();
        links.retain(|link| !link.trace_id.is_empty());
        links
    }
}
