//! Estimates the calls of the map within strata whose exact size is known (`docs/internals/decisions/samples.md`).
//!
//! A stratum is the requests of a service, or its calls to one host. If the first sample does not represent
//! it, some or all of its traces are picked for a second one.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use watershed_schema::sql;
use watershed_schema::sql::Sql;

use super::edges::Edges;
use super::{Call, Caller, Sample, Via, host_sql, weight};
use crate::{Scope, Table};

/// A stratum with fewer spans in the first sample is read again.
const SEEN_MIN: f64 = 200.0;
/// So is one with this many times more or fewer than its share, because they come in bursts.
const DEVIATION_MAX: f64 = 1.5;
/// The traces of the second sample. Each costs a page of every column.
const TRACES_MAX: u64 = 2_048;
/// The largest strata among those that are read again. The map has half as many edges.
const STRATA_MAX: usize = 1_000;

/// A service, and a host or else its requests.
type Key<'a> = (&'a str, Option<&'a str>);

/// The exact figures of a stratum, or of the calls of a service to a database.
#[derive(Deserialize)]
pub struct Total {
    service: String,
    host: Option<String>,
    database: Option<String>,
    spans: u64,
    weight: f64,
    failed: f64,
}

/// A trace of the second sample, and the times of its spans in a stratum.
#[derive(Deserialize)]
pub struct Pick {
    service: String,
    host: Option<String>,
    pub trace_id: String,
    pub first_us: i64,
    pub last_us: i64,
}

/// For the callers that were missing, by the called service, their trace and their id: the number that each
/// represents. It is 0 for one that was not looked up.
#[derive(Default)]
pub struct Weights(BTreeMap<[String; 3], f64>);

impl Weights {
    /// Keeps about `count` of the callers, the same number for each called service. They must be in order.
    pub fn thin_out(missing: &mut Vec<Caller>, count: usize) -> Self {
        let key = |one: &Caller| [&one.called, &one.trace_id, &one.span_id].map(String::clone);
        missing.dedup_by(|a, b| key(a) == key(b));
        let (mut all, by_service) = (
            BTreeMap::new(),
            missing.chunk_by(|a, b| a.called == b.called),
        );
        let each = count.div_ceil(by_service.clone().count().max(1));
        for own in by_service {
            let step = own.len().div_ceil(each);
            let weight = own.len() as f64 / own.len().div_ceil(step) as f64;
            let weights = (0..).map(|at| if at % step == 0 { weight } else { 0.0 });
            all.extend(own.iter().map(key).zip(weights));
        }
        missing.retain(|one| all[&key(one)] > 0.0);
        Self(all)
    }

    fn of(&self, call: &Call<'_, '_>) -> f64 {
        let key = [
            call.to,
            call.caller.trace_id,
            call.caller.span_id.unwrap_or_default(),
        ];
        let own = (!self.0.is_empty()).then(|| self.0.get(&key.map(str::to_owned)));
        own.flatten().copied().unwrap_or(1.0)
    }
}

/// The weights of some spans of a sample.
#[derive(Clone, Copy, Default)]
struct Seen {
    spans: f64,
    weight: f64,
    failed: f64,
    /// Of those whose failures do not tell those of the spans that they represent.
    unknown: f64,
}

impl Seen {
    fn add(&mut self, weight: f64, is_failed: bool) {
        (self.spans, self.weight) = (self.spans + 1.0, self.weight + weight);
        self.failed += if is_failed { weight } else { 0.0 };
    }
}

/// The strata of a range.
pub struct Strata<'a> {
    totals: BTreeMap<Key<'a>, &'a Total>,
    databases: Vec<&'a Total>,
    /// Those that are read again, with the traces that were picked for each.
    again: BTreeMap<Key<'a>, BTreeSet<&'a str>>,
    share: f64,
}

impl<'a> Strata<'a> {
    /// The statement for the totals, over the rows of the summary of calls.
    #[must_use]
    pub fn totals_sql(rows: &Sql, scope: &Scope) -> Sql {
        sql!(
            "SELECT service_name AS service, {host} AS host, db_system AS database,
               sum(n) AS spans, sum(weight) AS weight, sum(failed) AS failed
             FROM {rows} AND service_name IS NOT NULL AND (is_request OR db_system IS NOT NULL OR {host} IS NOT NULL)
             GROUP BY 1, 2, 3 ORDER BY weight DESC, 1, 2, 3 LIMIT 20000", rows,
            host = host_sql(scope)
        )
    }

    /// Finds the strata that the first sample does not represent.
    #[must_use]
    pub fn new(all: &'a [Total], share: f64, first: &Table) -> Self {
        let (databases, others): (Vec<_>, Vec<_>) =
            all.iter().partition(|one| one.database.is_some());
        let key = |one: &'a Total| (one.service.as_str(), one.host.as_deref());
        let seen = seen(first, |_, _| true);
        let again = others.iter().copied().filter(|one| {
            let spans = seen.get(&key(one)).map_or(0.0, |seen| seen.spans);
            let ratio = spans / (one.spans as f64 * share);
            spans < SEEN_MIN.min(one.spans as f64)
                || !(1.0 / DEVIATION_MAX..DEVIATION_MAX).contains(&ratio)
        });
        Self {
            again: again
                .take(STRATA_MAX)
                .map(|one| (key(one), BTreeSet::new()))
                .collect(),
            totals: others.into_iter().map(|one| (key(one), one)).collect(),
            databases,
            share,
        }
    }

    /// The statement for the picks, unless the first sample is enough. Small strata are read whole, and the
    /// others share the remaining traces.
    #[must_use]
    pub fn picks_sql(&self, scope: &Scope) -> Option<Sql> {
        let mut sizes = Vec::from_iter(self.again.keys().map(|key| self.totals[key].spans));
        sizes.sort_unstable();
        let (mut left, mut each) = (TRACES_MAX, None);
        for (size, others) in sizes.iter().zip((1..=sizes.len() as u64).rev()) {
            left -= *each.insert((left / others).min(*size));
        }
        let services = |has_host: bool| {
            let own = self
                .again
                .keys()
                .filter(|(_, host)| host.is_some() == has_host);
            Sql::list(BTreeSet::from_iter(
                own.map(|(service, _)| *service).chain([""]),
            ))
        };
        let hosts = Sql::list(self.again.keys().filter_map(|(_, host)| *host).chain([""]));
        Some(sql!(
            "SELECT * FROM (SELECT *, row_number() OVER (PARTITION BY service, host ORDER BY reverse(trace_id)) AS place FROM (
               SELECT service_name AS service, {host} AS host, trace_id, min(CAST(timestamp AS BIGINT)) AS first_us,
                 max(CAST(timestamp AS BIGINT) + coalesce(TRY_CAST(least(duration_ms, 1e12) * 1000 AS BIGINT), 0)) AS last_us
               FROM events WHERE {condition} AND service_name IN ({called}, {calling}) AND trace_id IS NOT NULL
                 AND (service_name IN ({called}) AND is_request OR service_name IN ({calling}) AND {host} IN ({hosts}))
               GROUP BY 1, 2, 3))
             WHERE place <= {each} ORDER BY place, service, host LIMIT {limit}", hosts,
            each = each?,
            host = host_sql(scope),
            condition = scope.condition(),
            called = services(false),
            calling = services(true),
            limit = 8 * TRACES_MAX
        ))
    }

    /// Notes a pick, and returns whether its stratum is read again.
    pub fn take(&mut self, pick: &'a Pick) -> bool {
        let own = self
            .again
            .get_mut(&(pick.service.as_str(), pick.host.as_deref()));
        own.map(|traces| traces.insert(&pick.trace_id)).is_some()
    }

    /// The stratum that a call is counted in. It does not depend on the sample that has the call.
    fn key(&self, call: &Call<'a, '_>) -> Key<'a> {
        let host = call.host.map(|host| (call.from, Some(host)));
        let own = host
            .filter(|_| call.via == Via::Host)
            .unwrap_or((call.to, None));
        // A job may be all that calls a busy service in some minutes.
        let caller = (call.via == Via::Request).then(|| host.unwrap_or((call.from, None)));
        let again = [Some(own), caller]
            .into_iter()
            .flatten()
            .filter(|key| self.again.contains_key(key));
        again
            .min_by_key(|key| self.totals[key].spans)
            .unwrap_or(own)
    }

    /// The edges from both samples. Each has the spans of [`Sample::sql`], and their callers.
    #[must_use]
    pub fn edges(&self, samples: [(&'a Table, &Weights); 2]) -> Edges {
        let (mut edges, mut estimates) = (Edges::default(), BTreeMap::new());
        for ((table, weights), is_second) in samples.into_iter().zip([false, true]) {
            let is_in = |key: Key<'a>, trace: &str| {
                !is_second || self.again.get(&key).is_some_and(|all| all.contains(trace))
            };
            let (seen, mut sums) = (seen(table, is_in), BTreeMap::<_, Seen>::new());
            let answered = Sample::new(1.0, 1.0).each_call(table, |call| {
                let (key, callers) = (self.key(&call), weights.of(&call));
                if call.via != Via::Database && callers > 0.0 && is_in(key, call.callee.trace_id) {
                    let sum = sums.entry((call.from, call.to, call.via, key)).or_default();
                    sum.add(
                        call.weight * callers,
                        call.callee.is_failed && callers <= 1.0,
                    );
                    sum.unknown += if callers > 1.0 {
                        call.weight * callers
                    } else {
                        0.0
                    };
                }
            });
            edges
                .answered
                .extend(answered.into_iter().map(str::to_owned));
            // The second sample replaces the estimates of the first, unless it lacks their calls.
            estimates.extend(sums.into_iter().map(|(edge @ (_, to, via, key), sum)| {
                let counts = match (self.totals.get(&key), seen.get(&key)) {
                    (Some(total), Some(seen)) => {
                        estimate(sum, total, seen, via == Via::Host || key == (to, None))
                    }
                    _ => [sum.weight, sum.failed].map(|weight| weight / self.share),
                };
                (edge, counts)
            }));
        }
        for ((from, to, via, _), counts) in estimates {
            edges.add(from, to, via, counts);
        }
        for one in &self.databases {
            let to = one.database.as_deref().unwrap_or_default();
            edges.add(&one.service, to, Via::Database, [one.weight, one.failed]);
        }
        edges
    }
}

/// The calls and the errors that some calls of a sample represent. With `shares_failures`, theirs are those of the stratum.
fn estimate(calls: Seen, total: &Total, seen: &Seen, shares_failures: bool) -> [f64; 2] {
    let all = calls.weight * total.weight / seen.weight;
    let errors = match seen.failed {
        _ if !shares_failures => calls.failed * total.weight / seen.weight,
        // A sample without a failure must not hide them.
        ..=0.0 => calls.weight * total.failed / seen.weight,
        failed => calls.failed * total.failed / failed + calls.unknown * total.failed / seen.weight,
    };
    [all, errors]
}

/// The spans of each stratum among those of a sample whose trace passes a test.
fn seen<'a>(table: &'a Table, is_in: impl Fn(Key<'a>, &str) -> bool) -> BTreeMap<Key<'a>, Seen> {
    let mut all = BTreeMap::<_, Seen>::new();
    for row in table.rows().filter(|row| row.is("is_sampled")) {
        let key = (row.text("_service").unwrap_or_default(), row.text("host"));
        if (key.1.is_some() || row.is("is_request") && row.text("db_system").is_none())
            && is_in(key, row.text("_trace").unwrap_or_default())
        {
            all.entry(key)
                .or_default()
                .add(weight(row), row.is("_failed"));
        }
    }
    all
}
