//! The calls between services, and from services to databases.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::parents::Spans;
use crate::scope::weight;
use crate::{Event, Kind, Scope, Table};

/// Above this number of spans, whole traces are sampled by the end of their id.
const SPANS_MAX: i64 = 100_000;
const ID_ENDINGS: i64 = 0x1_0000;
const CALLS_MAX: usize = 500;

/// The way in which a service is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Via {
    Request,
    Message,
    Database,
}

/// The calls from a service to another, or to a database system.
#[derive(Debug, Serialize)]
pub struct Calls {
    pub from: String,
    pub to: String,
    pub via: Via,
    pub calls: f64,
    pub errors: f64,
}

/// The service map.
#[derive(Debug, Serialize)]
pub struct Map {
    /// The busiest first.
    pub edges: Vec<Calls>,
    pub edges_omitted: usize,
    /// The share of the stored traces that was read. Counts are scaled up from it.
    pub share: f64,
}

/// The traces that the map is computed from.
#[derive(Clone, Copy)]
pub struct Sample {
    endings: i64,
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
        Self {
            endings: (SPANS_MAX * ID_ENDINGS / spans.max(1)).clamp(1, ID_ENDINGS),
        }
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
        format!(
            "SELECT {}, db_system, CASE WHEN data LIKE '%th:%' THEN json_get(data, 'trace_state') END AS trace_state, {own} AS is_sampled, \
             CASE WHEN msg_operation IS NOT NULL THEN json_get(data, 'links') END AS _links \
             FROM events WHERE {} AND ({own} OR CASE WHEN msg_operation IS NOT NULL THEN {} END) LIMIT {}",
            Event::columns(),
            scope.condition(),
            within("json_get(data, 'links.0.trace_id')"),
            3 * SPANS_MAX,
            own = within("trace_id"),
        )
    }

    /// Reads the result of [`Sample::sql`].
    #[must_use]
    pub fn map(self, table: &Table) -> Map {
        let share = self.endings as f64 / ID_ENDINGS as f64;
        let events = Event::all(table);
        let spans = Spans::of(&events);
        let mut counts = BTreeMap::<_, [f64; 2]>::new();
        for (span, row) in events.iter().zip(table.rows()) {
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
            let callers = callers.into_iter().filter_map(|at| events[at].service);
            let calls = callers
                .filter(|caller| *caller != service)
                .map(|caller| (caller, service, via));
            let database = row.text("db_system").filter(|_| is_sampled);
            let weight = weight(row.text("trace_state")) / share;
            for edge in calls.chain(database.map(|system| (service, system, Via::Database))) {
                let [calls, errors] = counts.entry(edge).or_default();
                *calls += weight;
                *errors += if span.is_failed { weight } else { 0.0 };
            }
        }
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
            share,
        }
    }
}
