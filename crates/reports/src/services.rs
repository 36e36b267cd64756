//! Rate, errors and latency of requests, by service or by the operations of one service.
//!
//! One scan makes [`Tallies`] of them. The command line runs the same statement as the server.

use std::cmp::Reverse;
use std::ops::Range;

use arrow::error::ArrowError;
use schemars::JsonSchema;
use serde::Serialize;
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_traces::{Error, Figures, Scope, Table, Tallies, Tally, time};

use crate::selection::MICROS;
use crate::summaries::{HOUR, OPERATIONS, PREPARED_US, SERVICES, step_sql};

/// The most services or operations of a report.
pub const GROUPS_MAX: usize = 500;
/// The spans that the figures of services count.
pub(crate) const REQUESTS: &str = "is_request AND service_name IS NOT NULL";
const BUCKETS_MAX: i64 = 40;
const STEPS_S: [i64; 16] = [
    1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 10_800, 21_600, 43_200, 86_400, 172_800,
];

/// A service in one namespace and environment, or an operation.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ServiceFigures")]
pub struct Group {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    #[serde(flatten)]
    pub figures: Figures,
    /// Requests and errors for each point of the series.
    pub trend: Vec<[f64; 2]>,
}

/// The requests of all groups in one step of time.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ServicePoint")]
pub struct Point {
    /// The start, RFC 3339.
    pub at: String,
    #[serde(flatten)]
    pub figures: Figures,
}

/// The figures of a time range.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ServiceReport")]
pub struct Report {
    /// Up to 500, the busiest first.
    pub groups: Vec<Group>,
    /// The number of further groups.
    pub groups_omitted: usize,
    pub step_ms: i64,
    /// The figures of all groups together, one point for each `step_ms`.
    pub series: Vec<Point>,
}

/// The statement for [`Report::of`]. The groups are operations if the scope names a service.
#[must_use]
pub fn sql(scope: &Scope) -> Sql {
    let steps = Steps::of(scope);
    let step = match steps.origin_us() {
        0 => step_sql(steps.counted_us),
        origin_us => sql!(
            "({MICROS} - ({origin_us})) / {step_us}",
            MICROS,
            origin_us,
            step_us = steps.counted_us
        ),
    };
    let summary = if scope.service.is_empty() {
        SERVICES
    } else {
        OPERATIONS
    };
    sql!(
        "SELECT tallies FROM {rows}",
        rows = summary.of_scope(scope, Some(step))
    )
}

/// The division of a time range into round steps.
pub(crate) struct Steps {
    first_us: i64,
    step_us: i64,
    /// The step of the statement, which divides `step_us`.
    counted_us: i64,
    count: i64,
}

impl Steps {
    pub(crate) fn of(scope: &Scope) -> Self {
        let least_s = (scope.to_us - scope.from_us) / BUCKETS_MAX / 1_000_000;
        let round = STEPS_S.into_iter().find(|step_s| *step_s >= least_s);
        let step_us = round.unwrap_or((least_s / 86_400 + 1) * 86_400) * 1_000_000;
        let first_us = scope.from_us.div_euclid(step_us) * step_us;
        let is_shared = scope.search.is_empty() && scope.to_us - scope.from_us <= PREPARED_US;
        Self {
            counted_us: if is_shared {
                step_us.min(HOUR)
            } else {
                step_us
            },
            first_us,
            step_us,
            count: (scope.to_us - first_us) / step_us + 1,
        }
    }

    /// The start of step 0. It does not move with the range, so cached states stay of use.
    fn origin_us(&self) -> i64 {
        self.first_us.min(0)
    }

    pub(crate) fn start_us(&self, number: i64) -> i64 {
        self.origin_us() + number * self.step_us
    }

    /// From the steps of the statement to these.
    pub(crate) fn coarsen(&self, tallies: Tallies) -> Tallies {
        tallies.coarser(self.step_us / self.counted_us)
    }

    pub(crate) fn numbers(&self) -> Range<i64> {
        let first = (self.first_us - self.origin_us()) / self.step_us;
        first..first + self.count
    }
}

/// The entry of a step in a list that is ordered by steps.
fn of_step<T>(list: &[(i64, T)], step: i64) -> Option<&T> {
    let at = list.binary_search_by_key(&step, |(step, _)| *step).ok()?;
    Some(&list[at].1)
}

impl Report {
    /// Reads the result of [`sql()`].
    ///
    /// # Errors
    /// When the result is not that of the statement.
    pub fn of(scope: &Scope, table: &Table) -> Result<Self, Error> {
        let mut tallies = Tallies::default();
        for json in table.texts("tallies") {
            let more = serde_json::from_str(json);
            tallies.merge(&more.map_err(|error| ArrowError::JsonError(error.to_string()))?);
        }
        let steps = Steps::of(scope);
        let tallies = steps.coarsen(tallies);
        let mut groups = tallies.groups;
        groups.sort_by(|(a, _), (b, _)| a.cmp(b));
        // The bits of positive numbers have their order.
        groups.sort_by_cached_key(|(_, tally)| Reverse(tally.figures(1).requests.to_bits()));
        let groups_omitted = groups.len().saturating_sub(GROUPS_MAX);
        let groups = groups.into_iter().take(GROUPS_MAX).map(|(key, tally)| {
            let [name, namespace, environment] = key;
            let trend = steps.numbers().map(|step| tally.of_step(step));
            Group {
                name: name.unwrap_or_default(),
                // The column repeats the environment for a service without a namespace.
                namespace: namespace.filter(|namespace| Some(namespace) != environment.as_ref()),
                environment,
                trend: trend.collect(),
                figures: tally.figures(scope.to_us - scope.from_us),
            }
        });
        let series = steps.numbers().map(|bucket| {
            let at_us = steps.start_us(bucket);
            let covered_us = (at_us + steps.step_us).min(scope.to_us) - at_us.max(scope.from_us);
            Point {
                at: time(at_us),
                figures: (of_step(&tallies.steps, bucket).unwrap_or(&Tally::default()))
                    .figures(covered_us),
            }
        });
        Ok(Self {
            groups: groups.collect(),
            groups_omitted,
            step_ms: steps.step_us / 1000,
            series: series.collect(),
        })
    }
}
