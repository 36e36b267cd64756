//! The statements behind error groups.

use crate::trend::{Selection, between, trend};

/// Discards most events before their stack traces are parsed.
const MAY_BE_EXCEPTION: &str =
    "(error_stack IS NOT NULL OR error_type IS NOT NULL AND error_message IS NOT NULL)";
const MICROS: &str = "CAST(timestamp AS BIGINT)";

/// The condition for the exceptions of some groups, or of all if `fingerprints` is empty.
fn exceptions(fingerprints: &[&str]) -> String {
    if fingerprints.is_empty() {
        return MAY_BE_EXCEPTION.to_owned();
    }
    let list = fingerprints.join("', '");
    format!("{MAY_BE_EXCEPTION} AND error_fingerprint IN ('{list}')")
}

fn selected(selection: &Selection, fingerprints: &[&str]) -> String {
    let condition = selection.condition(selection.from_us);
    format!("{condition} AND {}", exceptions(fingerprints))
}

/// The most frequent groups. In one trace and service, spans count once, and only if no other event reports the exception.
/// Events without a fingerprint are one more row: a condition would compute all fingerprints again.
pub(super) fn groups(selection: &Selection, fingerprints: &[&str], limit: usize) -> String {
    let (selected, bucket) = (
        selected(selection, fingerprints),
        selection.bucket("first_us"),
    );
    format!(
        "WITH reports AS (
           SELECT coalesce(error_fingerprint, '') AS fingerprint, service_name, coalesce(trace_id, id) AS request,
             greatest(1, sum(CASE WHEN event_type = 'trace' THEN 0 ELSE 1 END)) AS n,
             min({MICROS}) AS first_us, max({MICROS}) AS last_us, max(left(service_version, 512)) AS version,
             max(left(error_type, 200)) AS kind, max(left(error_message, 300)) AS message,
             max(left(exception_culprit(error_stack), 300)) AS culprit
           FROM events WHERE {selected} GROUP BY 1, 2, 3)
         SELECT fingerprint, sum(n) AS count, min(first_us) AS first_us, max(last_us) AS last_us,
           max(kind) AS kind, last_value(message ORDER BY last_us, message) AS message, max(culprit) AS culprit,
           array_slice(array_sort(array_agg(DISTINCT left(service_name, 512)), 'ASC', 'NULLS LAST'), 1, 20) AS services,
           array_slice(array_sort(array_agg(DISTINCT version), 'DESC', 'NULLS LAST'), 1, 20) AS releases,
           {} AS trend
         FROM (SELECT *, {bucket} AS bucket FROM reports)
         GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT {limit}",
        trend()
    )
}

/// The `min` or `max` of each group's times in a range, whatever the search.
pub(super) fn extreme(aggregate: &str, fingerprints: &[&str], from_us: i64, to_us: i64) -> String {
    format!(
        "SELECT error_fingerprint AS fingerprint, {aggregate}({MICROS}) AS value
         FROM events WHERE {} AND {} GROUP BY 1",
        between(from_us, to_us),
        exceptions(fingerprints)
    )
}

/// The table `affected`: each group's persons, who are named by the exception or else by another event of its trace.
fn affected(selection: &Selection, fingerprints: &[&str]) -> String {
    format!(
        "WITH reports AS (
           SELECT DISTINCT error_fingerprint AS fingerprint, trace_id, person_id AS own FROM events WHERE {}),
         affected AS (
           SELECT fingerprint, coalesce(own, other) AS who FROM reports LEFT JOIN (
             SELECT trace_id, person_id AS other FROM events
             WHERE {} AND (actor_id IS NOT NULL OR anonymous_id IS NOT NULL)) AS known
           ON reports.trace_id = known.trace_id)",
        selected(selection, fingerprints),
        between(selection.from_us, selection.to_us)
    )
}

pub(super) fn person_counts(selection: &Selection, fingerprints: &[&str]) -> String {
    let affected = affected(selection, fingerprints);
    format!("{affected} SELECT fingerprint, count(DISTINCT who) AS value FROM affected GROUP BY 1")
}

pub(super) fn person_ids(selection: &Selection, fingerprint: &str) -> String {
    let affected = affected(selection, &[fingerprint]);
    format!(
        "{affected} SELECT DISTINCT who FROM affected WHERE who IS NOT NULL ORDER BY 1 LIMIT 20"
    )
}

/// The newest events of a group.
pub(super) fn recent(selection: &Selection, fingerprint: &str) -> String {
    format!(
        "SELECT timestamp, id, event_type, service_name, service_version, error_type, error_message,
           error_stack, trace_id, span_id, session_id, http_path
         FROM events WHERE {} ORDER BY timestamp DESC, id DESC LIMIT 20",
        selected(selection, &[fingerprint])
    )
}

pub(super) fn sessions(selection: &Selection, traces: &[&str]) -> String {
    let traces = Vec::from_iter(traces.iter().map(|id| id.replace('\'', "''"))).join("', '");
    format!(
        "SELECT trace_id, max(session_id) AS session_id FROM events
         WHERE {} AND trace_id IN ('{traces}') AND session_id IS NOT NULL GROUP BY 1",
        between(selection.from_us, selection.to_us)
    )
}
