//! The parts of an event that decide its position in a trace.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Table;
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
    /// Orders events with the same start.
    pub sent: Option<&'a str>,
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

impl Link {
    /// Reads a span's `data.links`. Other sources than OTLP can store anything there; that is not a link.
    #[must_use]
    pub fn all(json: Option<&str>) -> Vec<Self> {
        let links = json.and_then(|json| serde_json::from_str(json).ok());
        let mut links: Vec<Self> = links.unwrap_or_default();
        links.retain(|link| !link.trace_id.is_empty());
        links
    }
}

/// Keeps sums and differences of times far from overflow: 9 000 years.
const TIME_US_MAX: i64 = 1 << 58;

impl<'a> Event<'a> {
    /// The columns that [`Event::all`] reads, except span events and links.
    pub(crate) const COLUMNS: &'static str = "trace_id AS _trace, span_id AS _span, parent_id AS _parent, \
        service_name AS _service, CASE WHEN event_type = 'replay' THEN 'replay' \
        WHEN event_type = 'snippet' AND span_id IS NOT NULL THEN 'client' ELSE span_kind END AS _kind, \
        CAST(timestamp AS BIGINT) AS _start, duration_ms AS _duration, is_error AS _failed";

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
                Some("server") => Kind::Server,
                Some("client") => Kind::Client,
                Some("producer") => Kind::Producer,
                Some("consumer") => Kind::Consumer,
                Some("replay") => Kind::Replay,
                None => Kind::Event,
                Some(_) => Kind::Internal,
            },
            trace_id: row.text("_trace").unwrap_or_default(),
            span_id: row.text("_span"),
            parent_id: row.text("_parent"),
            service: row.text("_service"),
            start_us: (row.int("_start").unwrap_or_default()).clamp(-TIME_US_MAX, TIME_US_MAX),
            sent: row.text("_sent"),
            duration_us: duration_us.clamp(0, TIME_US_MAX),
            is_failed: row.is("_failed"),
            is_span_part: row.is("_part"),
            events: row.text("_events"),
            links: row.text("_links"),
        }
    }

    pub(crate) fn links(&self) -> Vec<Link> {
        Link::all(self.links)
    }
}
