//! Adds up the calls of the map, and counts them exactly in a stream of whole traces.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use watershed_schema::sql;
use watershed_schema::sql::Sql;

use super::{Calls, Map, Sample, Via, each_missing};
use crate::{Scope, Table};

const EDGES_MAX: usize = 500;
/// The memory of an entry of a map, without its texts.
const ENTRY_BYTES: usize = 160;

/// Calls, and the failed ones among them.
pub(super) type Counts = [f64; 2];

/// The calls that have been counted.
#[derive(Default)]
pub struct Edges {
    counts: BTreeMap<(String, String, Via), Counts>,
    /// The hosts at which a service has answered.
    pub(super) answered: BTreeSet<String>,
    bytes: usize,
}

impl Edges {
    pub(super) fn add(&mut self, from: &str, to: &str, via: Via, [calls, errors]: Counts) {
        let key = (from.to_owned(), to.to_owned(), via);
        let own = self.counts.entry(key).or_insert_with(|| {
            self.bytes += ENTRY_BYTES + from.len() + to.len();
            [0.0; 2]
        });
        *own = [own[0] + calls, own[1] + errors];
    }

    /// The map of a sample with this share of the traces.
    #[must_use]
    pub fn map(self, share: f64) -> Map {
        let is_real = |((_, to, via), _): &((_, String, Via), _)| {
            *via != Via::Host || !self.answered.contains(to)
        };
        let edges = self.counts.into_iter().filter(is_real);
        let mut edges = Vec::from_iter(edges.map(|((from, to, via), [calls, errors])| Calls {
            from,
            to,
            via,
            calls,
            errors: errors.min(calls),
        }));
        edges.sort_by(|a, b| b.calls.total_cmp(&a.calls));
        let edges_omitted = edges.len().saturating_sub(EDGES_MAX);
        edges.truncate(EDGES_MAX);
        Map {
            edges,
            edges_omitted,
            share,
        }
    }
}

/// Counts all calls, of some whole traces at a time.
#[derive(Default)]
pub struct Exact {
    pub edges: Edges,
    /// The consumers of the spans that links name, by their trace and id, until those are found.
    linked: HashMap<[String; 2], Vec<(String, Counts)>>,
}

impl Exact {
    /// The statement for all spans, ordered by their first column, the trace.
    #[must_use]
    pub fn sql(scope: &Scope) -> Sql {
        sql!(
            "{all} ORDER BY 1",
            all = Sample::new(1.0, 1.0).unlimited_sql(scope)
        )
    }

    /// Adds whole traces of the result of [`Self::sql`].
    pub fn add(&mut self, table: &Table) {
        let counts =
            |weight: f64, is_failed: bool| [weight, f64::from(u8::from(is_failed)) * weight];
        let answered = Sample::new(1.0, 1.0).each_call(table, |call| {
            (self.edges).add(
                call.from,
                call.to,
                call.via,
                counts(call.weight, call.callee.is_failed),
            );
        });
        self.edges
            .answered
            .extend(answered.into_iter().map(str::to_owned));
        each_missing(table, |caller, span, weight| {
            if caller.trace_id != span.trace_id {
                self.edges.bytes += 2 * ENTRY_BYTES
                    + caller.trace_id.len()
                    + caller.span_id.len()
                    + caller.called.len();
                let consumers = self
                    .linked
                    .entry([caller.trace_id, caller.span_id])
                    .or_default();
                consumers.push((caller.called, counts(weight, span.is_failed)));
            }
        });
    }

    /// After all traces: the statement for [`Self::add_producers`], if links are left.
    #[must_use]
    pub fn producers_sql(&self, scope: &Scope) -> Option<Sql> {
        let condition = scope.condition();
        (!self.linked.is_empty()).then(|| {
            sql!(
                "SELECT trace_id, span_id, service_name FROM events WHERE {condition}",
                condition
            )
        })
    }

    /// Counts the messages of these spans.
    pub fn add_producers(&mut self, table: &Table) {
        for row in table.rows() {
            let key = ["trace_id", "span_id"].map(|id| row.text(id).unwrap_or_default().to_owned());
            for (to, counts) in self.linked.remove(&key).into_iter().flatten() {
                if let Some(from) = row.text("service_name").filter(|from| *from != to) {
                    self.edges.add(from, &to, Via::Message, counts);
                }
            }
        }
    }

    /// The memory in use.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.edges.bytes
    }
}
