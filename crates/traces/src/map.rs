//! The calls between services, and from services to databases and outside hosts.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::Serialize;

use crate::parents::Spans;
use crate::{Event, Kind, Scope, Table};

/// Above this number of spans, traces are sampled.
pub const SPANS_MAX: u64 = 100_000;
const ID_ENDINGS: i64 = 0x1_0000;
const CALLS_MAX: usize = 500;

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
    /// The share of the stored traces that was read. Counts are scaled up from it.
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
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Caller {
    /// The service that has consumed its message. That may be much later.
    pub consumer: Option<String>,
    pub trace_id: String,
    pub span_id: String,
    /// The start of the span that it has called.
    pub called_us: i64,
}

impl Sample {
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

    /// The statement for callers, each of which represents `weight` of those that are missing.
    #[must_use]
    pub fn callers_sql(scope: &Scope, weight: f64) -> String {
        let (columns, condition) = (Event::COLUMNS, scope.condition());
        format!(
            "SELECT span_id, {columns}, CAST({weight} AS DOUBLE) AS caller_weight FROM events WHERE {condition} LIMIT {}",
            10 * SPANS_MAX
        )
    }

    /// Up to [`SPANS_MAX`] callers that a table lacks, in order.
    #[must_use]
    pub fn missing_callers(table: &Table) -> Vec<Caller> {
        let (events, mut missing) = (Event::all(table), Vec::new());
        let spans = Spans::of(&events);
        for (span, _) in events
            .iter()
            .zip(table.rows())
            .filter(|(_, row)| row.is("is_sampled"))
        {
            let consumer = span.service.filter(|_| span.kind == Kind::Consumer);
            let links = consumer.map(|_| span.links()).unwrap_or_default();
            let linked = links.iter().map(|link| (&*link.trace_id, &*link.span_id));
            let parent = span.parent_id.filter(|_| spans.parent(span).is_none());
            let all = linked.filter(|(trace, id)| spans.linked(trace, id).is_none());
            for (trace_id, span_id) in all.chain(parent.map(|id| (span.trace_id, id))) {
                missing.extend(((missing.len() as u64) < SPANS_MAX).then(|| Caller {
                    consumer: consumer.map(str::to_owned),
                    trace_id: trace_id.to_owned(),
                    span_id: span_id.to_owned(),
                    called_us: span.start_us,
                }));
            }
        }
        missing.sort();
        missing
    }

    /// The last ending of an id in the sample, unless all traces are in it.
    fn last(self) -> Option<String> {
        (self.endings < ID_ENDINGS).then(|| format!("{:04x}", self.endings - 1))
    }

    /// The statement for [`Sample::map`]. It includes the consumers that link to the sample.
    #[must_use]
    pub fn sql(self, scope: &Scope) -> String {
        let within = |id: &str| {
            (self.last()).map_or("true".to_owned(), |last| {
                format!("right({id}, 4) <= '{last}'")
            })
        };
        // Without the callee's spans, every service would look like an outside host.
        let has_callees =
            scope.search.is_empty() && scope.service.is_empty() && scope.namespace.is_empty();
        format!(
            "SELECT {}, db_system, sample_weight, {own} AS is_sampled, \
             CASE WHEN {has_callees} AND db_system IS NULL AND msg_system IS NULL \
             THEN left(coalesce(nullif(split_part(http_url, '/', 3), ''), http_host), 300) END AS host, \
             CASE WHEN msg_operation IS NOT NULL THEN json_get(data, 'links') END AS _links \
             FROM events WHERE {} AND ({own} OR CASE WHEN msg_operation IS NOT NULL THEN {} END) LIMIT {}",
            Event::COLUMNS,
            scope.condition(),
            within("json_get(data, 'links.0.trace_id')"),
            3 * SPANS_MAX,
            own = within("trace_id"),
        )
    }

    /// The share of the stored traces that is in the sample.
    #[must_use]
    pub fn share(self) -> f64 {
        self.seen * self.endings as f64 / ID_ENDINGS as f64
    }

    /// Calls `take` with each call in the result of [`Sample::sql`].
    pub(crate) fn each_call<'a>(self, table: &'a Table, mut take: impl FnMut(Call<'a, '_>)) {
        let events = Event::all(table);
        let spans = Spans::of(&events);
        let hosts = outside_hosts(table, &events, &spans);
        let weights = Vec::from_iter(table.rows().map(|row| row.float("caller_weight")));
        for ((span, row), host) in events.iter().zip(table.rows()).zip(hosts) {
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
                let caller = &events[at];
                let from = caller.service.filter(|from| *from != service)?;
                Some((caller, from, service, via, weights[at].unwrap_or(1.0)))
            });
            let database = row.text("db_system").filter(|_| is_sampled);
            let database = database.map(|system| (span, service, system, Via::Database, 1.0));
            let host = host.filter(|_| is_sampled);
            let host = host.map(|host| (span, service, host, Via::Host, 1.0));
            let weight = row.float("sample_weight").unwrap_or(1.0) / self.share();
            for (caller, from, to, via, callers) in calls.chain(database).chain(host) {
                take(Call {
                    from,
                    to,
                    via,
                    weight: weight * callers,
                    caller,
                    callee: span,
                });
            }
        }
    }

    /// Reads the result of [`Sample::sql`].
    #[must_use]
    pub fn map(self, table: &Table) -> Map {
        let mut counts = BTreeMap::<_, [f64; 2]>::new();
        self.each_call(table, |call| {
            let [calls, errors] = counts.entry((call.from, call.to, call.via)).or_default();
            *calls += call.weight;
            *errors += if call.callee.is_failed {
                call.weight
            } else {
                0.0
            };
        });
        let edges = counts
            .into_iter()
            .map(|((from, to, via), [calls, errors])| Calls {
                from: from.to_owned(),
                to: to.to_owned(),
                via,
                calls,
                errors,
            });
        let mut edges: Vec<_> = edges.collect();
        edges.sort_by(|a, b| b.calls.total_cmp(&a.calls));
        let edges_omitted = edges.len().saturating_sub(CALLS_MAX);
        edges.truncate(CALLS_MAX);
        Map {
            edges,
            edges_omitted,
            share: self.share(),
        }
    }
}

/// For each span, the host that it calls, if it is the innermost client span and no service answers there.
fn outside_hosts<'a, 'e>(
    table: &'a Table,
    events: &[Event<'e>],
    spans: &Spans<'e>,
) -> Vec<Option<&'a str>> {
    let hosts = events.iter().zip(table.rows()).map(|(span, row)| {
        let authority = row.text("host").filter(|_| span.kind == Kind::Client)?;
        authority.split(['?', '#']).next()?.rsplit('@').next()
    });
    let (all, mut of_services) = (Vec::from_iter(hosts), BTreeSet::new());
    let mut outside = all.clone();
    for span in events {
        let Some(parent) = spans.parent(span) else {
            continue;
        };
        let is_answer = span.kind == Kind::Server || span.service != events[parent].service;
        of_services.extend(all[parent].filter(|_| is_answer));
        outside[parent].take_if(|_| span.kind == Kind::Client);
    }
    let is_outside = |host: &&str| !of_services.contains(host);
    outside
        .into_iter()
        .map(|host| host.filter(is_outside))
        .collect()
}
