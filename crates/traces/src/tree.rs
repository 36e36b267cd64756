//! The events of one trace as a tree.
//!
//! Every event appears once, also with missing parents, repeated ids or cycles. Nothing recurses,
//! and apart from sorting the work is linear.

mod json;
mod shape;
mod times;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_schema::Search;
use watershed_schema::sql::literal;

pub use crate::event::Link;
use crate::scope::{millis, time};
use crate::{Event, Kind};
pub use json::{TraceTree, to_json};
use shape::Node;

/// The most events of a tree.
pub const EVENTS_MAX: usize = 500_000;

/// The statement for the events of a trace: the given SQL expressions, and those that the tree
/// needs. It returns at most one row more than [`EVENTS_MAX`].
#[must_use]
pub fn sql(trace_id: &str, columns: &str) -> String {
    // W3C ids are stored in lower case; other ids as they were sent.
    let ids = [literal(trace_id), literal(&trace_id.to_ascii_lowercase())].join(", ");
    format!(
        "SELECT {columns}, {}, \
         CASE WHEN event_type = 'trace' THEN json_get(data, 'events') END AS _events, \
         CASE WHEN event_type = 'trace' THEN json_get(data, 'links') END AS _links, \
         (event_type = 'tail' AND log_message IS NULL AND error_message IS NULL) AS _part, {} AS _sent \
         FROM events WHERE trace_id IN ({ids}) LIMIT {}",
        Event::COLUMNS,
        Search::SENT,
        EVENTS_MAX + 1
    )
}

/// A trace.
#[derive(Debug, Default)]
pub struct Tree {
    pub summary: Summary,
    /// Parents before their children, siblings by start.
    pub rows: Vec<Row>,
}

/// The figures of a trace.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct Summary {
    /// The start of the first span, RFC 3339. Without spans, the other events count.
    pub started_at: String,
    /// Up to the end of the last span.
    pub duration_ms: f64,
    pub spans: usize,
    pub failed_spans: usize,
    pub other_events: usize,
    /// Spans whose parent is not stored, or is one of their descendants.
    pub missing_parents: usize,
    /// The position in `rows` of the longest span without a parent.
    pub root: Option<usize>,
    /// The largest own time first.
    pub services: Vec<Service>,
}

/// The part of a service in a trace.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[schemars(rename = "TraceService")]
pub struct Service {
    pub name: String,
    /// The time in which its spans had no running child.
    pub own_ms: f64,
    /// The largest correction of its clock.
    pub shift_ms: f64,
}

/// An event in the tree. Times count from the start of the trace.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct Row {
    /// The position of the event in the input.
    #[serde(skip)]
    pub index: usize,
    pub kind: Kind,
    /// 0 for a root.
    pub depth: usize,
    pub start_ms: f64,
    pub end_ms: f64,
    /// The time in which no child span ran.
    #[serde(skip_serializing_if = "is_default")]
    pub own_ms: f64,
    /// The correction of clock skew that the times include.
    #[serde(skip_serializing_if = "is_default")]
    pub shift_ms: f64,
    #[serde(skip_serializing_if = "is_default")]
    pub failed: bool,
    /// The parent of this span is not stored.
    #[serde(skip_serializing_if = "is_default")]
    pub parent_missing: bool,
    /// The number of replay events that this row represents.
    #[serde(skip_serializing_if = "is_default")]
    pub folded: usize,
    /// Start and end of the span's own parts of the critical path, the latest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub critical: Vec<[f64; 2]>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub span_events: Vec<SpanEvent>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
}

/// A named moment of a span.
#[derive(Debug, Serialize, JsonSchema)]
pub struct SpanEvent {
    pub name: String,
    pub at_ms: f64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Tree {
    /// Arranges the events of one trace.
    #[must_use]
    pub fn of(events: &[Event<'_>]) -> Self {
        let mut nodes = shape::nodes(events);
        times::correct_skew(&mut nodes);
        let has_spans = events.iter().any(|event| event.kind.is_span());
        let timed = || nodes.iter().filter(|node| node.is_span() || !has_spans);
        let origin_us = timed().map(Node::start_us).min().unwrap_or_default();
        let end_us = timed().map(Node::end_us).max().unwrap_or_default();
        let roots =
            (0..nodes.len()).filter(|at| nodes[*at].is_span() && nodes[*at].parent.is_none());
        let root = roots.min_by_key(|at| -nodes[*at].event.duration_us);
        let mut rows: Vec<_> = nodes
            .iter()
            .map(|node| row(node, &nodes, origin_us))
            .collect();
        for (at, part) in root.map_or_else(Vec::new, |root| times::critical_path(&nodes, root)) {
            rows[at]
                .critical
                .push(part.map(|us| millis(us - origin_us)));
        }
        let spans = || rows.iter().filter(|row| row.kind.is_span());
        let others = rows.iter().filter(|row| !row.kind.is_span());
        let summary = Summary {
            started_at: time(origin_us),
            duration_ms: millis(end_us - origin_us),
            spans: spans().count(),
            failed_spans: spans().filter(|row| row.failed).count(),
            other_events: others.map(|row| row.folded.max(1)).sum(),
            missing_parents: spans().filter(|row| row.parent_missing).count(),
            root,
            services: services(spans(), events),
        };
        Self { summary, rows }
    }
}

fn row(node: &Node<'_>, nodes: &[Node<'_>], origin_us: i64) -> Row {
    let event = node.event;
    Row {
        index: node.index,
        kind: event.kind,
        depth: node.depth,
        start_ms: millis(node.start_us() - origin_us),
        end_ms: millis(node.end_us() - origin_us),
        own_ms: millis(times::own_us(node, nodes)),
        shift_ms: millis(node.shift_us),
        failed: event.is_failed,
        parent_missing: node.is_span() && node.parent.is_none() && event.parent_id.is_some(),
        folded: node.folded,
        critical: Vec::new(),
        span_events: span_events(event, origin_us - node.shift_us),
        links: event.links(),
    }
}

fn span_events(span: &Event<'_>, origin_us: i64) -> Vec<SpanEvent> {
    #[derive(Deserialize)]
    struct Stored {
        #[serde(default)]
        name: String,
        time_unix_nano: Option<i64>,
    }
    let stored = span
        .events
        .and_then(|json| serde_json::from_str::<Vec<Stored>>(json).ok());
    let event = |stored: Stored| SpanEvent {
        at_ms: millis(stored.time_unix_nano.map_or(span.start_us, |ns| ns / 1000) - origin_us),
        name: stored.name,
    };
    stored.into_iter().flatten().map(event).collect()
}

fn services<'a>(spans: impl Iterator<Item = &'a Row>, events: &[Event<'_>]) -> Vec<Service> {
    let mut by_name = BTreeMap::new();
    for span in spans {
        let name = events[span.index].service.unwrap_or("unknown");
        let service = by_name.entry(name).or_insert_with(|| Service {
            name: name.to_owned(),
            ..Service::default()
        });
        service.own_ms += span.own_ms;
        if span.shift_ms.abs() > service.shift_ms.abs() {
            service.shift_ms = span.shift_ms;
        }
    }
    let mut services: Vec<_> = by_name.into_values().collect();
    services.sort_by(|a, b| b.own_ms.total_cmp(&a.own_ms));
    services
}
