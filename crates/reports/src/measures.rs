//! The statements of the measures that panels and rules name. They run in a frame, which sets their range.
//!
//! Each measure first reduces its events to parts that can be added up, with one row for each bucket of
//! time. Overlapping windows share those parts, so the past of a rule is one scan.

use std::sync::LazyLock;

use watershed_panels::{Labels, Measure};
use watershed_query::{Frame, QueryError, search_field, search_terms};
use watershed_schema::sql;
use watershed_schema::sql::Sql;

use crate::errors::statements::{self as errors, Packing};
use crate::selection::MICROS;
pub use crate::summaries::grouping;
use crate::summaries::{self, CALLS, LATENCY, RANGE_US_MIN, REQUESTS, VERSIONS, Wanted};
use crate::vitals;

/// The most rows of [`releases`].
pub const MARKS_MAX: usize = 100;
/// The fields that name a service.
pub const SERVICE_FIELDS: [&str; 3] = ["service_name", "service_namespace", "resource_ns"];

/// A frame sets the range.
static ALL_TIMES: LazyLock<Sql> = LazyLock::new(|| "true".into());

/// The times for which a measure has a value.
#[derive(Clone, Copy, Debug)]
pub enum Times {
    /// The whole frame.
    Whole,
    /// Each bucket of the frame's step, by its start.
    Buckets,
    /// Each window of this many milliseconds, by its end. The first starts with the frame, and the next a step later.
    Windows(i64),
}

/// The longest time that divides both.
#[must_use]
pub fn common_divisor(a: i64, b: i64) -> i64 {
    if b == 0 { a } else { common_divisor(b, a % b) }
}

/// The columns `time` unless the times are whole, then the fields `by`, and `value`. Without `may_read`, it reads
/// no summary.
pub fn statement(
    measure: Measure,
    search: &str,
    by: &[String],
    frame: &Frame,
    times: Times,
    may_read: bool,
) -> Result<Sql, QueryError> {
    let (from_ms, to_ms, step_ms) = (frame.from_us / 1000, frame.to_us / 1000, frame.step_ms);
    let (start_us, width_ms) = match times {
        Times::Whole | Times::Buckets => (0, step_ms),
        Times::Windows(window_ms) => (frame.from_us + 1, common_divisor(step_ms, window_ms)),
    };
    let bucket = |micros: &Sql| match times {
        Times::Whole => "CAST(0 AS BIGINT)".into(),
        _ => sql!(
            "({micros} - ({start_us})) / {width_ms}000",
            micros,
            start_us,
            width_ms
        ),
    };
    let keys = by
        .iter()
        .map(|name| search_field(name))
        .collect::<Result<Vec<_>, _>>()?;
    let parts = parts(measure, search, frame, &keys, bucket, (times, may_read))?;
    let (rows, time, covered_ms) = match times {
        Times::Whole => (
            sql!("({parts})", parts),
            None,
            sql!("greatest({to_ms} - ({from_ms}), 1)", to_ms, from_ms),
        ),
        Times::Buckets => (
            sql!("({parts})", parts),
            Some(sql!("bucket * {step_ms}", step_ms)),
            sql!(
                "greatest(least((max(bucket) + 1) * {step_ms}, {to_ms}) - greatest(max(bucket) * {step_ms}, {from_ms}), 1)",
                step_ms,
                to_ms,
                from_ms
            ),
        ),
        Times::Windows(window_ms) => (
            sql!(
                "(SELECT *, bucket * {width_ms} / {step_ms} - back AS step FROM ({parts})
                    CROSS JOIN (SELECT unnest(range(0, {steps})) AS back))
                 WHERE step >= 0 AND (bucket + 1) * {width_ms} <= step * {step_ms} + {window_ms}",
                width_ms,
                step_ms,
                parts,
                window_ms,
                steps = (window_ms - 1) / step_ms + 1
            ),
            Some(sql!(
                "step * {step_ms} + ({first_ms})",
                step_ms,
                first_ms = from_ms + window_ms
            )),
            sql!("{window_ms}", window_ms),
        ),
    };
    let percentile = |percent: u8| sql!("_percentile_of({percent}, durations)", percent);
    let value = match measure {
        Measure::Requests => "coalesce(sum(weight), 0)".into(),
        Measure::RequestRate => sql!(
            "coalesce(sum(weight), 0) * 60000 / {covered_ms}",
            covered_ms
        ),
        Measure::FailedRequests => "coalesce(sum(failed), 0)".into(),
        Measure::ErrorRate => "sum(failed) / sum(weight)".into(),
        Measure::LatencyP50 | Measure::DurationP50 => percentile(50),
        Measure::LatencyP95 | Measure::DurationP95 => percentile(95),
        Measure::LatencyP99 | Measure::DurationP99 => percentile(99),
        Measure::Exceptions => "coalesce(sum(n), 0)".into(),
        Measure::Lcp | Measure::Inp | Measure::Cls | Measure::Fcp | Measure::Ttfb => {
            vitals::P75.into()
        }
    };
    let named = by.iter().enumerate();
    let named = named.map(|(at, name)| sql!("key{at} AS {name}, ", at, name = Sql::name(name)));
    let time = time.map(|ms| sql!("to_timestamp_millis({ms}) AS time, ", ms));
    let columns = Vec::from_iter(time.into_iter().chain(named));
    Ok(sql!(
        "SELECT {columns}{value} AS value FROM {rows}{grouping}",
        value,
        rows,
        columns = Sql::join(&columns, ""),
        grouping = grouping(columns.len())
    ))
}

/// The columns `bucket`, `key0` and on, and those that the value is made of.
fn parts(
    measure: Measure,
    search: &str,
    frame: &Frame,
    keys: &[Sql],
    bucket: impl Fn(&Sql) -> Sql,
    (times, may_read): (Times, bool),
) -> Result<Sql, QueryError> {
    let variables = &frame.variables;
    if measure == Measure::Exceptions {
        let condition = errors::condition(&search_terms(search, variables)?, &"true".into());
        let (mut carried, mut of_report) = (keys.to_vec(), bucket(&"last_us".into()));
        if frame.lateness_us.is_some() {
            of_report = sql!("CAST(key{at} AS BIGINT)", at = keys.len());
            carried.push(bucket(&frame.micros_sql()));
        }
        let packed = errors::packed(&[condition], &carried, Packing::ByTrace);
        let occurrences = errors::occurrences(&packed, carried.len(), &serde_json::json!({}));
        return Ok(sql!(
            "{occurrences} SELECT {of_report} AS bucket, * FROM occurrences",
            occurrences,
            of_report
        ));
    }
    let named = keys
        .iter()
        .enumerate()
        .map(|(at, key)| sql!(", {key} AS key{at}", key, at));
    let named = Sql::join(named, "");
    // Without a summary, the time is that at which a rule sees an event.
    let columns = |micros: &Sql| {
        let own = frame.micros_sql();
        sql!(
            "{bucket} AS bucket{named}",
            named,
            bucket = bucket(if &**micros == MICROS { &own } else { micros })
        )
    };
    let mut conditions = summaries::conditions(search, variables)?;
    if measure.is_of_all_spans() {
        conditions.push(CALLS.condition());
    } else if measure.vital().is_none() {
        conditions.extend([REQUESTS.condition(), "service_name IS NOT NULL".into()]);
    }
    let (wanted, is_long) = in_frame(frame, &conditions, keys, times);
    if let Some(name) = measure.vital() {
        return Ok(vitals::finals(columns, &[name], &wanted, may_read && is_long).0);
    }
    let summary = match measure.is_latency() {
        true if measure.is_of_all_spans() => CALLS,
        true => LATENCY,
        false => REQUESTS,
    };
    let rows = summary.read_or_events(&wanted, may_read && is_long);
    let (columns, from) = (columns(&rows.micros), rows.from);
    Ok(match rows.is_summary {
        true if measure.is_latency() => {
            sql!("SELECT {columns}, durations FROM {from}", columns, from)
        }
        true => sql!(
            "SELECT {columns}, weight, failed FROM {from}",
            columns,
            from
        ),
        false => sql!(
            "SELECT {columns}, {aggregates} FROM {from}{grouping}",
            columns,
            from,
            aggregates = summary.aggregates(),
            grouping = grouping(1 + keys.len())
        ),
    })
}

/// The events of a statement in a frame, and whether a summary may serve it.
#[must_use]
pub fn in_frame<'a>(
    frame: &Frame,
    conditions: &'a [Sql],
    values: &'a [Sql],
    times: Times,
) -> (Wanted<'a>, bool) {
    let wanted = Wanted {
        times: &ALL_TIMES,
        length_us: frame.to_us - frame.from_us,
        conditions,
        values,
        bucket_us: matches!(times, Times::Buckets).then(|| frame.step_ms.saturating_mul(1_000)),
    };
    let has_own_times = match times {
        Times::Whole => true,
        Times::Buckets => frame.lateness_us.is_none() && frame.from_us >= -1,
        Times::Windows(_) => false,
    };
    (wanted, has_own_times && wanted.length_us >= RANGE_US_MIN)
}

/// SQL for the events of which a measure is made.
#[must_use]
pub fn population(measure: Measure) -> String {
    match measure.vital() {
        Some(name) => format!("vital_name = '{name}'"),
        None if measure.is_of_all_spans() => "event_type = 'trace'".to_owned(),
        None if measure == Measure::Exceptions => "error_fingerprint IS NOT NULL".to_owned(),
        None => crate::services::REQUESTS.to_owned(),
    }
}

/// SQL for the terms of a search that choose services, each after `AND`.
pub fn of_services(search: &str, variables: &Labels) -> Result<Sql, QueryError> {
    let is_of_service = |field: &String| SERVICE_FIELDS.contains(&field.as_str());
    let mut terms = search_terms(search, variables)?;
    terms.retain(|term| term.fields.iter().all(is_of_service));
    let terms = terms.iter().map(|term| {
        sql!(
            " AND ({own}) IS {not}TRUE",
            own = term.condition,
            not = if term.is_negated { "NOT " } else { "" }
        )
    });
    Ok(Sql::join(terms, ""))
}

/// The `time`, `service` and `version` of each release that followed another in the frame. Of a search, only
/// the terms that choose services count.
pub fn releases(search: &str, variables: &Labels) -> Result<Sql, QueryError> {
    Ok(sql!(
        "SELECT first AS time, service, version, 1 AS value FROM (
           SELECT left(service_name, 100) AS service, left(service_version, 100) AS version, min(since) AS first,
             row_number() OVER (PARTITION BY left(service_name, 100) ORDER BY min(since)) AS place
           FROM {table} WHERE true{own} GROUP BY 1, 2)
         WHERE place > 1 ORDER BY 1 DESC LIMIT {MARKS_MAX}", MARKS_MAX,
        table = VERSIONS.table(&ALL_TIMES, None),
        own = of_services(search, variables)?
    ))
}
