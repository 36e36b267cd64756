//! Metrics that are computed from spans, under the names that Grafana's service graph reads.

use crate::map::{Sample, Via};
use crate::scope::{FAILED, weight};
use crate::{Scope, Table};

/// The upper bounds of the histograms, in seconds.
pub const BOUNDS_S: [f64; 14] = [
    0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 2.048, 4.096, 8.192,
    16.384,
];

/// The spans that a metric counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// All spans, by operation.
    Operations,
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
pub const FAMILIES: [Family; 6] = [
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
    /// The statement for [`Family::operations`].
    #[must_use]
    pub fn operations_sql(&self, scope: &Scope, step_us: i64) -> String {
        let bounds = BOUNDS_S
            .iter()
            .enumerate()
            .rev()
            .filter(|_| self.is_histogram);
        let buckets = bounds.fold(String::new(), |cases, (bucket, bound)| {
            let bound_ms = (bound * 1000.0).round();
            format!("WHEN duration_ms <= {bound_ms} THEN {bucket} {cases}")
        });
        let bucket = match buckets.as_str() {
            "" => "CAST(0 AS BIGINT)".to_owned(),
            _ => format!(
                "CASE {buckets} WHEN duration_ms IS NULL THEN 0 ELSE {} END",
                BOUNDS_S.len()
            ),
        };
        format!(
            "SELECT service_name, event_name, json_get(data, 'kind') AS kind, \
             CASE WHEN {FAILED} THEN 2 WHEN status_code = 1 THEN 1 ELSE 0 END AS status, \
             CASE WHEN data LIKE '%th:%' THEN regexp_match(json_get(data, 'trace_state'), '(?:^|, *)ot=(?:[^,]*;)?(th:[0-9a-f]*)')[1] END AS threshold, \
             ({} - CAST(timestamp AS BIGINT)) / {step_us} AS steps_back, {bucket} AS bucket, \
             count(*) AS spans, sum(duration_ms) AS sum_ms \
             FROM events WHERE {} GROUP BY service_name, event_name, kind, status, threshold, steps_back, bucket",
            scope.to_us,
            scope.condition()
        )
    }

    /// Reads a part of the result of [`Family::operations_sql`].
    pub fn operations(table: &Table, mut take: impl FnMut(Observed<'_>)) {
        for row in table.rows() {
            let kind = match row.text("kind") {
                Some("1") => "SPAN_KIND_INTERNAL",
                Some("2") => "SPAN_KIND_SERVER",
                Some("3") => "SPAN_KIND_CLIENT",
                Some("4") => "SPAN_KIND_PRODUCER",
                Some("5") => "SPAN_KIND_CONSUMER",
                _ => "SPAN_KIND_UNSPECIFIED",
            };
            let status = match row.int("status") {
                Some(2) => "STATUS_CODE_ERROR",
                Some(1) => "STATUS_CODE_OK",
                _ => "STATUS_CODE_UNSET",
            };
            let state = row
                .text("threshold")
                .map(|threshold| format!("ot={threshold}"));
            let (weight, int) = (weight(state.as_deref()), |name| {
                row.int(name).unwrap_or_default()
            });
            take(Observed {
                labels: &[
                    ("service", row.text("service_name").unwrap_or_default()),
                    ("span_name", row.text("event_name").unwrap_or_default()),
                    ("span_kind", kind),
                    ("status_code", status),
                ],
                steps_back: int("steps_back"),
                bucket: usize::try_from(int("bucket")).unwrap_or_default(),
                count: weight * int("spans") as f64,
                sum_s: weight * row.float("sum_ms").unwrap_or_default() / 1000.0,
            });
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
