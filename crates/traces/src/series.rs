//! Metrics that are computed from spans, under the names that Grafana's service graph reads.

use arrow::array::{Array as _, AsArray as _};
use arrow::datatypes::{Float64Type, Int64Type};

use crate::map::{Sample, Via};
use crate::tallies::text;
use crate::{Scope, Table};

/// The upper bounds of the histograms, in seconds.
pub const BOUNDS_S: [f64; 14] = [
    0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 2.048, 4.096, 8.192,
    16.384,
];

/// The values of `span_kind`, by the number of the kind.
pub const KINDS: [&str; 6] = [
    "SPAN_KIND_UNSPECIFIED",
    "SPAN_KIND_INTERNAL",
    "SPAN_KIND_SERVER",
    "SPAN_KIND_CLIENT",
    "SPAN_KIND_PRODUCER",
    "SPAN_KIND_CONSUMER",
];

/// The spans that a metric counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// All spans, by operation.
    Operations,
    /// The spans with `is_request`, by operation.
    Requests,
    /// The calls of the service map, with the duration that the callee measured.
    Calls,
    /// Those that failed.
    FailedCalls,
    /// The calls, with the duration that the caller measured.
    CallsOfClient,
}

/// A computed metric.
#[derive(Clone, Copy, Debug)]
pub struct Family {
    pub name: &'static str,
    pub help: &'static str,
    /// Otherwise it is a counter.
    pub is_histogram: bool,
    pub subject: Subject,
}

const fn family(
    name: &'static str,
    is_histogram: bool,
    subject: Subject,
    help: &'static str,
) -> Family {
    Family {
        name,
        help,
        is_histogram,
        subject,
    }
}

/// All computed metrics.
#[rustfmt::skip]
pub const FAMILIES: [Family; 8] = [
    family("traces_service_requests_total", false, Subject::Requests, "Requests by service and operation"),
    family("traces_service_request_duration_seconds", true, Subject::Requests, "Duration of requests"),
    family("traces_spanmetrics_calls_total", false, Subject::Operations, "Spans by service and operation"),
    family("traces_spanmetrics_latency", true, Subject::Operations, "Duration of spans"),
    family("traces_service_graph_request_total", false, Subject::Calls, "Calls between services"),
    family("traces_service_graph_request_failed_total", false, Subject::FailedCalls, "Failed calls between services"),
    family("traces_service_graph_request_server_seconds", true, Subject::Calls, "Duration of calls at the callee"),
    family("traces_service_graph_request_client_seconds", true, Subject::CallsOfClient, "Duration of calls at the caller"),
];

/// Spans of one series, one step of time and one bucket.
pub struct Observed<'a> {
    pub labels: &'a [(&'static str, &'a str)],
    /// Counted from the end of the scope.
    pub steps_back: i64,
    /// The number of [`BOUNDS_S`] that the duration exceeds.
    pub bucket: usize,
    /// Includes the spans that sampling has dropped.
    pub count: f64,
    pub sum_s: f64,
}

/// The start of step 0, and the number of the step that ends with the scope. A range that moves by
/// whole steps keeps its numbers, and so its cached states.
fn numbering(scope: &Scope, step_us: i64) -> (i64, i64) {
    let end_us = scope.to_us + 1;
    let count = (end_us / step_us).max((scope.to_us - scope.from_us) / step_us + 1);
    (end_us - count * step_us, count - 1)
}

impl Family {
    /// The statement for [`Family::operations`], for the wanted ones of [`KINDS`]. Its rows may be
    /// those of the partial aggregate.
    #[must_use]
    pub fn operations_sql(
        &self,
        scope: &Scope,
        kinds: [bool; KINDS.len()],
        step_us: i64,
    ) -> String {
        let mut conditions = vec![String::from(scope.condition())];
        if self.subject == Subject::Requests {
            conditions.push("is_request AND service_name IS NOT NULL".to_owned());
        }
        let unwanted = (0..KINDS.len()).filter(|kind| !kinds[*kind]);
        let unwanted = Vec::from_iter(unwanted.map(|kind| kind.to_string())).join(", ");
        conditions.extend(
            (!unwanted.is_empty()).then(|| format!("_span_kind(data) NOT IN ({unwanted})")),
        );
        // An infinite duration minus itself is NaN, and adds nothing.
        let (bucket, sum_ms) = match self.is_histogram {
            true => (
                "_duration_bucket(duration_ms)",
                ", sum(sample_weight * nanvl(duration_ms - duration_ms + duration_ms, 0))",
            ),
            false => ("0", ""),
        };
        // One number is grouped faster than five.
        let keys = format!(
            "service_name, event_name, (((CAST(timestamp AS BIGINT) - ({})) / {step_us}) << 9) \
             | (_span_kind(data) << 6) | (CAST(is_error AS BIGINT) << 5) \
             | (CAST((status_code = 1) IS TRUE AS BIGINT) << 4) | {bucket}",
            numbering(scope, step_us).0
        );
        format!(
            "SELECT {keys}, sum(sample_weight){sum_ms} FROM events WHERE {} GROUP BY 1, 2, 3",
            conditions.join(" AND ")
        )
    }

    /// Reads a part of the result of [`Family::operations_sql`].
    pub fn operations(
        &self,
        table: &Table,
        scope: &Scope,
        step_us: i64,
        mut take: impl FnMut(Observed<'_>),
    ) {
        let last = numbering(scope, step_us).1;
        for batch in table.batches() {
            let [services, names] = [0, 1].map(|at| batch.column(at).as_string());
            let keys = batch.column(2).as_primitive::<Int64Type>();
            let sums = |at| batch.column(at).as_primitive::<Float64Type>();
            let (weights, sums_ms) = (sums(3), self.is_histogram.then(|| sums(4)));
            for (row, key) in keys.values().iter().enumerate() {
                let bits = |from: u8, mask: i64| usize::try_from((key >> from) & mask).unwrap_or(0);
                let status = match bits(4, 3) {
                    0 => "STATUS_CODE_UNSET",
                    1 => "STATUS_CODE_OK",
                    _ => "STATUS_CODE_ERROR",
                };
                let sum_ms = sums_ms.filter(|sums| sums.is_valid(row));
                take(Observed {
                    labels: &[
                        ("service", text(services, row).unwrap_or_default()),
                        ("span_name", text(names, row).unwrap_or_default()),
                        ("span_kind", KINDS[bits(6, 7)]),
                        ("status_code", status),
                    ],
                    steps_back: last - (key >> 9),
                    bucket: bits(0, 15),
                    count: weights.value(row),
                    sum_s: sum_ms.map_or(0.0, |sums| sums.value(row) / 1000.0),
                });
            }
        }
    }

    /// Reads the result of [`Sample::sql`].
    pub fn calls(
        &self,
        (sample, table): (Sample, &Table),
        scope: &Scope,
        step_us: i64,
        mut take: impl FnMut(Observed<'_>),
    ) {
        sample.each_call(table, |call| {
            if self.subject == Subject::FailedCalls && !call.callee.is_failed {
                return;
            }
            let timed = if self.subject == Subject::CallsOfClient {
                call.caller
            } else {
                call.callee
            };
            let seconds = timed.duration_us as f64 / 1e6;
            let connection = match call.via {
                Via::Request => "",
                Via::Message => "messaging_system",
                Via::Database => "database",
                Via::Host => "virtual_node",
            };
            take(Observed {
                labels: &[
                    ("client", call.from),
                    ("server", call.to),
                    ("connection_type", connection),
                ],
                steps_back: (scope.to_us - call.callee.start_us) / step_us,
                bucket: BOUNDS_S.partition_point(|bound| *bound < seconds),
                count: call.weight,
                sum_s: call.weight * seconds,
            });
        });
    }
}
