//! Metrics that are computed from spans, under the names that Grafana's service graph reads.

use arrow::array::{Array as _, AsArray as _};
use arrow::datatypes::{Float64Type, Int64Type};

use crate::map::{Sample, Via};
use crate::scope::{span_kind, span_weight};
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

impl Family {
    /// The statement for [`Family::operations`]. Grouping in SQL would take three times as long.
    #[must_use]
    pub fn operations_sql(&self, scope: &Scope) -> String {
        let duration = if self.is_histogram {
            "duration_ms"
        } else {
            "CAST(0 AS DOUBLE)"
        };
        let requests = match self.subject {
            Subject::Requests => " AND is_request AND service_name IS NOT NULL",
            _ => "",
        };
        format!(
            "SELECT service_name, event_name, data, is_error, status_code, \
             CAST(timestamp AS BIGINT) AS start_us, {duration} AS ms FROM events WHERE {}{requests}",
            scope.condition()
        )
    }

    /// Reads a part of the result of [`Family::operations_sql`], for the wanted ones of [`KINDS`].
    pub fn operations(
        (table, kinds): (&Table, [bool; KINDS.len()]),
        scope: &Scope,
        step_us: i64,
        mut take: impl FnMut(Observed<'_>),
    ) {
        let bounds_ms = BOUNDS_S.map(|bound| (bound * 1000.0).round());
        for batch in table.batches() {
            let [services, names, data] = [0, 1, 2].map(|at| batch.column(at).as_string());
            let [codes, starts] = [4, 5].map(|at| batch.column(at).as_primitive::<Int64Type>());
            let (failures, durations) = (
                batch.column(3).as_boolean(),
                batch.column(6).as_primitive::<Float64Type>(),
            );
            for row in 0..batch.num_rows() {
                let data = text(data, row).unwrap_or_default();
                let kind = span_kind(data);
                if !kinds[usize::from(kind)] {
                    continue;
                }
                let weight = span_weight(data);
                let status = match (
                    failures.value(row),
                    codes.is_valid(row) && codes.value(row) == 1,
                ) {
                    (true, _) => "STATUS_CODE_ERROR",
                    (_, true) => "STATUS_CODE_OK",
                    _ => "STATUS_CODE_UNSET",
                };
                let ms = if durations.is_valid(row) {
                    durations.value(row)
                } else {
                    0.0
                };
                take(Observed {
                    labels: &[
                        ("service", text(services, row).unwrap_or_default()),
                        ("span_name", text(names, row).unwrap_or_default()),
                        ("span_kind", KINDS[usize::from(kind)]),
                        ("status_code", status),
                    ],
                    steps_back: (scope.to_us - starts.value(row)) / step_us,
                    bucket: bounds_ms.iter().filter(|bound| **bound < ms).count(),
                    count: weight,
                    sum_s: if ms.is_finite() {
                        weight * ms / 1000.0
                    } else {
                        0.0
                    },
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
