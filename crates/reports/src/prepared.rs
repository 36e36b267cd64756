//! The statements whose states exist before the first visit of a built-in view.
//!
//! Fields and conditions are those that the console sends. Its suite `prepared` fails if they differ.

use watershed_query::QueryError;
use watershed_query::analysis::range::Range;
use watershed_schema::Placeholders;
use watershed_traces::Scope;
use watershed_traces::span::Names;

use crate::analytics::facets;
use crate::selection::{MICROS, SHARED_STEP_US, SHARED_US_MAX, between};
use crate::{Selection, errors, services, vitals};

const ACTIVITY: &str = "event_type NOT IN ('metric', 'replay')";
const EXPLORED: &str = "event_type service_name outcome log_level event_name";
/// The fields, the condition, and whether there is a histogram.
const FACETS: [(&str, &str, bool); 5] = [
    ("event_type", ACTIVITY, true),
    (EXPLORED, ACTIVITY, true),
    (EXPLORED, "true", true),
    (
        "log_level service_name resource_ns host_name",
        "is_log",
        false,
    ),
    ("event_name", "is_product_event", false),
];
/// The keys and conditions of `countsSql` in the console: the volume of logs, and the heat map.
const COUNTS: [(&str, &str); 2] = [
    (
        "CASE WHEN log_level IN ('fatal','error','warn','info','debug','trace','other') THEN log_level ELSE 'other' END",
        "is_log",
    ),
    (
        "CAST(floor(log10(least(greatest(duration_ms, 0.001), 1e9)) * 8) AS BIGINT)",
        "duration_ms IS NOT NULL",
    ),
];

/// SQL for the number `n` and the `latest` time of some events, by their type, service and name.
#[must_use]
pub fn names_sql(condition: &str) -> String {
    format!(
        "SELECT event_type, service_name, event_name, count(*) AS n, max(timestamp) AS latest
         FROM events WHERE {condition} GROUP BY 1, 2, 3"
    )
}

/// The statements over the weeks before a time. This parses SQL, which needs the stack of a query thread.
pub fn statements(to_us: i64, placeholders: &Placeholders) -> Result<Vec<String>, QueryError> {
    let from_us = (to_us - SHARED_US_MAX).max(0);
    let mut spans = Scope::of(from_us, to_us);
    let mut all =
        Vec::from(services::PREPARED_STEPS_US.map(|step_us| services::in_steps(&spans, step_us)));
    all.extend(errors::prepared(
        &Selection {
            search: String::new(),
            from_us,
            to_us,
        },
        placeholders,
    )?);
    let range = Range {
        from_us: Some(from_us),
        to_us: Some(to_us),
        ..Range::default()
    };
    for (fields, filter, has_histogram) in FACETS {
        all.push(facets::prepared(fields, filter, has_histogram, range)?);
    }
    all.extend(COUNTS.map(|(key, condition)| {
        format!(
            "SELECT {MICROS} / {SHARED_STEP_US} AS part, {key} AS key, count(*) AS n FROM events
             WHERE {} AND {condition} GROUP BY 1, 2",
            between(from_us, to_us)
        )
    }));
    let times = between(from_us, to_us);
    all.push(names_sql(&times));
    all.push(vitals::packed(&times));
    all.push(Names::Services.sql(&spans));
    "any".clone_into(&mut spans.service);
    all.push(Names::OperationsWithKinds.sql(&spans));
    all.push(services::in_steps(&spans, services::PREPARED_STEPS_US[1]));
    Ok(all)
}
