//! The calls between services, and from services to databases and outside hosts.

mod edges;
mod strata;

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;
use watershed_schema::sql;
use watershed_schema::sql::Sql;

use crate::event::Link;
use crate::parents::Spans;
use crate::table::Row;
use crate::{Event, Kind, Scope, Table};
pub use edges::{Edges, Exact};
pub use strata::{Pick, Strata, Total, Weights};

/// Above this number of spans, traces are sampled.
pub const SPANS_MAX: u64 = 100_000;
const ID_ENDINGS: i64 = 0x1_0000;

/// The way in which a service is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Via {
    Request,
    Message,
    Database,
    /// A call to a host that sends no spans.
    Host,
}

/// The calls from a service to another, to a database system or to an outside host.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ServiceCalls")]
pub struct Calls {
    pub from: String,
    pub to: String,
    pub via: Via,
    pub calls: f64,
    pub errors: f64,
}

/// One call. For a database or a host, both spans are that of the client.
pub(crate) struct Call<'a, 'e> {
    pub(crate) from: &'a str,
    pub(crate) to: &'a str,
    pub(crate) via: Via,
    /// The number of calls that it represents.
    pub(crate) weight: f64,
    /// The host that the caller's span names.
    pub(crate) host: Option<&'a str>,
    pub(crate) caller: &'e Event<'e>,
    pub(crate) callee: &'e Event<'e>,
}

/// The service map.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ServiceMap")]
pub struct Map {
    /// Up to 500, the busiest first.
    pub edges: Vec<Calls>,
    /// The number of further edges.
    pub edges_omitted: usize,
    /// The share of the stored traces in the sample; 1 for an exact map. Rare calls are read besides.
    pub share: f64,
}

/// The traces that the map is computed from.
#[derive(Clone, Copy)]
pub struct Sample {
    /// The share of the spans that the statement sees.
    seen: f64,
    /// Of those, it keeps whole traces by the end of their id.
    endings: i64,
}

/// A span that has called one of the sample, and is not in it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Caller {
    /// The service that it has called.
    pub called: String,
    pub trace_id: String,
    pub span_id: String,
    /// Whether it has sent a message, which may be consumed much later.
    pub is_producer: bool,
    /// The start of the span that it has called.
    pub called_us: i64,
}

impl Sample {
    /// The most rows of [`Sample::sql`].
    pub const SPANS_READ_MAX: u64 = 3 * SPANS_MAX;
    /// The most rows of [`Sample::callers_sql`].
    pub const CALLERS_READ_MAX: u64 = 10 * SPANS_MAX;

    /// The statement for [`Sample::of`].
    #[must_use]
    pub fn count_sql(scope: &Scope) -> String {
        format!(
            "SELECT count(*) AS spans FROM events WHERE {}",
            scope.condition()
        )
    }

    /// Reads the result of [`Sample::count_sql`].
    #[must_use]
    pub fn of(count: &Table) -> Self {
        let spans = count
            .rows()
            .find_map(|row| row.int("spans"))
            .unwrap_or_default();
        Self::new(1.0, SPANS_MAX as f64 / spans as f64)
    }

    /// Keeps a part of the share that is `seen`.
    #[must_use]
    pub fn new(seen: f64, kept: f64) -> Self {
        #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
        let endings = ((kept * ID_ENDINGS as f64) as i64).clamp(1, ID_ENDINGS);
        Self { seen, endings }
    }

    /// The statement for the callers in some traces. Its first column is their id.
    #[must_use]
    pub fn callers_sql(scope: &Scope) -> Sql {
        sql!(
            "SELECT span_id, {columns}, called_host AS host FROM events WHERE {condition} LIMIT {limit}",
            columns = Event::COLUMNS,
            condition = scope.condition(),
            limit = Self::CALLERS_READ_MAX
        )
    }

    /// Up to [`SPANS_MAX`] callers that a table lacks, in order.
    #[must_use]
    pub fn missing_callers(table: &Table) -> Vec<Caller> {
        let mut missing = Vec::new();
        each_missing(table, |caller, _, _| {
            missing.extend(((missing.len() as u64) < SPANS_MAX).then_some(caller));
        });
        missing.sort();
        missing
    }

    /// The condition that an id is that of a trace in the sample.
    fn has(self, id: &'static str) -> Sql {
        match self.endings {
            ID_ENDINGS.. => "true".into(),
            _ => sql!(
                "right({id}, 4) <= '{last:04x}'",
                id,
                last = self.endings - 1
            ),
        }
    }

    /// The statement for its spans. It includes the consumers that link to the sample.
    #[must_use]
    pub fn sql(self, scope: &Scope) -> Sql {
        sql!(
            "{all} LIMIT {limit}",
            all = self.unlimited_sql(scope),
            limit = Self::SPANS_READ_MAX
        )
    }

    fn unlimited_sql(self, scope: &Scope) -> Sql {
        sql!(
            "SELECT {columns}, db_system, sample_weight, is_request, {own} AS is_sampled, {host} AS host, \
             CASE WHEN msg_operation IS NOT NULL THEN json_get(data, 'links') END AS _links \
             FROM events WHERE {condition} AND ({own} OR CASE WHEN msg_operation IS NOT NULL THEN {linked} END)",
            columns = Event::COLUMNS,
            host = host_sql(scope),
            condition = scope.condition(),
            linked = self.has("json_get(data, 'links.0.trace_id')"),
            own = self.has("trace_id"),
        )
    }

    /// The share of the stored traces that is in the sample.
    #[must_use]
    pub fn share(self) -> f64 {
        self.seen * self.endings as f64 / ID_ENDINGS as f64
    }

    /// Calls `take` with each call in the result of [`Sample::sql`]. Returns the hosts at which a service has answered.
    pub(crate) fn each_call<'a>(
        self,
        table: &'a Table,
        mut take: impl FnMut(Call<'a, '_>),
    ) -> BTreeSet<&'a str> {
        let events = Event::all(table);
        let spans = Spans::of(&events);
        let hosts = Vec::from_iter(table.rows().map(|row| row.text("host")));
        let (outside, answered) = outside_hosts(&hosts, &events, &spans);
        for (at, (span, row)) in events.iter().zip(table.rows()).enumerate() {
            let Some(service) = span.service else {
                continue;
            };
            let is_sampled = row.is("is_sampled");
            let mut callers = BTreeSet::from_iter(spans.parent(span).filter(|_| is_sampled));
            let is_consumer = span.kind == Kind::Consumer;
            if is_consumer {
                let links = span.links().into_iter();
                callers
                    .extend(links.filter_map(|link| spans.linked(&link.trace_id, &link.span_id)));
            }
            let via = if is_consumer {
                Via::Message
            } else {
                Via::Request
            };
            let calls = callers.into_iter().filter_map(|at| {
                let from = events[at].service.filter(|from| *from != service)?;
                Some((at, from, service, via))
            });
            let ends = [
                (row.text("db_system"), Via::Database),
                (outside[at], Via::Host),
            ];
            let ends = (ends.into_iter().filter(|_| is_sampled))
                .filter_map(|(to, via)| Some((at, service, to?, via)));
            for (caller, from, to, via) in calls.chain(ends) {
                take(Call {
                    from,
                    to,
                    via,
                    weight: weight(row) / self.share(),
                    host: hosts[caller],
                    caller: &events[caller],
                    callee: span,
                });
            }
        }
        answered
    }
}

fn weight(row: Row<'_>) -> f64 {
    row.float("sample_weight").unwrap_or(1.0)
}

/// SQL for the host that a span calls. Without the callee's spans, every service would look like an outside host.
#[must_use]
pub fn host_sql(scope: &Scope) -> &'static str {
    match scope.search.is_empty() && scope.service.is_empty() && scope.namespace.is_empty() {
        true => "called_host",
        false => "CAST(NULL AS TEXT)",
    }
}

/// Calls `take` with each caller that a table lacks, and with the span that it has called and its weight.
fn each_missing(table: &Table, mut take: impl FnMut(Caller, &Event<'_>, f64)) {
    let events = Event::all(table);
    let spans = Spans::of(&events);
    for (span, row) in events.iter().zip(table.rows()) {
        let Some(service) = span.service.filter(|_| row.is("is_sampled")) else {
            continue;
        };
        let is_producer = span.kind == Kind::Consumer;
        let links = Link::all(span.links.filter(|_| is_producer));
        let linked = links.iter().map(|link| (&*link.trace_id, &*link.span_id));
        let parent = span.parent_id.filter(|_| spans.parent(span).is_none());
        let all = linked.filter(|(trace, id)| spans.linked(trace, id).is_none());
        for (trace_id, span_id) in
            BTreeSet::from_iter(all.chain(parent.map(|id| (span.trace_id, id))))
        {
            let caller = Caller {
                called: service.to_owned(),
                trace_id: trace_id.to_owned(),
                span_id: span_id.to_owned(),
                is_producer,
                called_us: span.start_us,
            };
            take(caller, span, weight(row));
        }
    }
}

/// For each span, the host that it calls, if it is the innermost client span and no service answers there.
/// Also the hosts at which one does.
fn outside_hosts<'a, 'e>(
    all: &[Option<&'a str>],
    events: &[Event<'e>],
    spans: &Spans<'e>,
) -> (Vec<Option<&'a str>>, BTreeSet<&'a str>) {
    let (mut outside, mut answered) = (all.to_vec(), BTreeSet::new());
    for span in events {
        let Some(parent) = spans.parent(span) else {
            continue;
        };
        let is_answer = span.kind == Kind::Server || span.service != events[parent].service;
        answered.extend(all[parent].filter(|_| is_answer));
        outside[parent].take_if(|_| span.kind == Kind::Client);
    }
    for host in &mut outside {
        host.take_if(|host| answered.contains(*host));
    }
    (outside, answered)
}
