//! The summaries of events whose states exist before the first request (`docs/internals/decisions/states.md`).
//!
//! A summary is read as a table. Its dimensions have the names of their columns, so a condition that
//! names only these selects the same events in it as in `events`.

use watershed_panels::Labels;
use watershed_query::analysis::filter;
use watershed_query::{QueryError, SUMMARY, search_condition, search_terms};
use watershed_schema::{DAY_US, Placeholders};

use crate::selection::{MICROS, between};
use crate::{Selection, errors};

pub(crate) const MINUTES_5: i64 = 300_000_000;
pub(crate) const HOUR: i64 = 12 * MINUTES_5;
/// Summaries are prepared for this long. Those with steps serve no longer range.
pub(crate) const PREPARED_US: i64 = 15 * DAY_US;
/// A step that has a longer one beside it is prepared for this long.
const FINE_US: i64 = 4 * DAY_US;
/// A shorter range has few settled files, and a statement of its own does less work for the others.
pub(crate) const RANGE_US_MIN: i64 = 3 * HOUR;

/// An aggregate of some events.
#[derive(Debug)]
pub struct Summary {
    pub name: &'static str,
    /// A search with one term for them, or empty for all.
    pub events: &'static str,
    /// The columns that it is grouped by, separated by spaces. `resource_ns` is among them or in `packed`.
    pub dimensions: &'static str,
    /// The columns that its aggregate keeps inside one value.
    pub packed: &'static str,
    /// SQL for a further key, named `key`.
    key: Option<&'static str>,
    /// Each has its own states. It is a dimension, unless an aggregate takes it as `$step`.
    pub steps_us: &'static [i64],
    aggregates: &'static str,
    /// Whether a request reads one service, and the states of a file are kept for each.
    is_by_service: bool,
}

const COUNTED: Summary = Summary {
    name: "",
    events: "",
    dimensions: "",
    packed: "",
    key: None,
    steps_us: &[],
    aggregates: "count(*) AS n",
    is_by_service: false,
};

pub(crate) const VOLUME: Summary = Summary {
    name: "volume",
    dimensions: "resource_ns event_type outcome log_level is_error is_log is_product_event",
    steps_us: &[MINUTES_5],
    ..COUNTED
};
pub(crate) const HOSTS: Summary = Summary {
    name: "hosts",
    dimensions: "resource_ns service_name host_name log_level is_log",
    ..COUNTED
};
pub(crate) const NAMES: Summary = Summary {
    name: "names",
    dimensions: "resource_ns event_type service_name event_name outcome log_level is_error is_log is_product_event",
    aggregates: "count(*) AS n, max(timestamp) AS latest",
    ..COUNTED
};
pub(crate) const SPAN_NAMES: Summary = Summary {
    name: "span names",
    events: "event_type:trace",
    dimensions: "resource_ns service_name event_name span_kind",
    ..COUNTED
};
pub(crate) const VERSIONS: Summary = Summary {
    name: "versions",
    events: "service_version:*",
    dimensions: "resource_ns service_name service_namespace service_version",
    aggregates: "min(timestamp) AS since",
    ..COUNTED
};
/// The key is one of eight bands for each power of ten.
pub(crate) const DURATIONS: Summary = Summary {
    name: "durations",
    events: "duration_ms:*",
    dimensions: "resource_ns",
    key: Some("CAST(floor(log10(least(greatest(duration_ms, 0.001), 1e9)) * 8) AS BIGINT)"),
    steps_us: &[MINUTES_5],
    ..COUNTED
};
/// SQL for the exponent of the power of two above a duration.
pub const POWER_OF_TWO: &str = "CASE WHEN duration_ms > 0 THEN ceil(log2(duration_ms)) END";
pub const REQUESTS: Summary = Summary {
    name: "requests",
    events: "is_request:true",
    dimensions: "resource_ns service_name service_namespace",
    key: Some(POWER_OF_TWO),
    steps_us: &[MINUTES_5, HOUR],
    aggregates: "count(*) AS n, sum(sample_weight) AS weight, sum(CASE WHEN is_error THEN sample_weight ELSE 0 END) AS failed",
    ..COUNTED
};
pub(crate) const LATENCY: Summary = Summary {
    name: "latency",
    key: None,
    aggregates: "_durations(duration_ms, sample_weight) AS durations",
    ..REQUESTS
};
/// The steps are those of six hours and of a day. Each has bins of durations, so a week in the first would be too large.
pub(crate) const SERVICES: Summary = Summary {
    name: "services",
    events: "event_type:trace",
    dimensions: "resource_ns",
    steps_us: &[2 * MINUTES_5, HOUR],
    aggregates: "_requests(service_name, service_namespace, resource_ns, $step, duration_ms, is_error, \
        is_request AND service_name IS NOT NULL, sample_weight) AS tallies",
    ..COUNTED
};
pub(crate) const OPERATIONS: Summary = Summary {
    name: "operations",
    dimensions: "service_name service_namespace resource_ns",
    steps_us: &[HOUR],
    aggregates: "_requests(event_name, NULL, NULL, $step, duration_ms, is_error, \
        is_request AND service_name IS NOT NULL, sample_weight) AS tallies",
    is_by_service: true,
    ..SERVICES
};
pub(crate) const PATTERNS: Summary = Summary {
    name: "patterns",
    events: "template:*",
    dimensions: "resource_ns service_name log_level",
    key: Some("log_template(log_message)"),
    steps_us: &[MINUTES_5, HOUR],
    aggregates: "count(*) AS n, min(CAST(timestamp AS BIGINT)) AS first_us, max(CAST(timestamp AS BIGINT)) AS last_us",
    ..COUNTED
};
pub(crate) const RATINGS: Summary = Summary {
    name: "ratings",
    events: "event_type:vital",
    dimensions: "resource_ns http_route vital_name vital_rating",
    steps_us: &[MINUTES_5, HOUR],
    ..COUNTED
};
/// A later file can replace the report of a page view, so it keeps each.
pub(crate) const VITALS: Summary = Summary {
    name: "vitals",
    events: "event_type:vital",
    packed: "resource_ns http_route device_type",
    aggregates: "_final_vitals(coalesce(span_id, id), CAST(timestamp AS BIGINT), vital_value, vital_name, \
        http_route, device_type, resource_ns) AS finals",
    ..COUNTED
};

/// All of them.
pub const ALL: [&Summary; 13] = [
    &SERVICES,
    &VOLUME,
    &NAMES,
    &HOSTS,
    &PATTERNS,
    &REQUESTS,
    &LATENCY,
    &VERSIONS,
    &DURATIONS,
    &VITALS,
    &RATINGS,
    &SPAN_NAMES,
    &OPERATIONS,
];
/// Those whose `n` is the number of events, the smallest first.
const COUNTS: [&Summary; 5] = [&HOSTS, &NAMES, &VOLUME, &REQUESTS, &RATINGS];

/// The events that a statement needs.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// SQL for their range.
    pub times: &'a str,
    /// Its length.
    pub length_us: i64,
    /// SQL conditions that all must hold.
    pub conditions: &'a [String],
    /// SQL for the values that they are grouped by.
    pub values: &'a [String],
    /// The width of the buckets of time, which begin at its multiples.
    pub bucket_us: Option<i64>,
}

/// The rows that a statement aggregates: events, or those of a summary.
#[derive(Debug)]
pub struct Rows {
    /// SQL after `FROM`, with its `WHERE`.
    pub from: String,
    /// SQL for a time in a row's bucket, in microseconds.
    pub micros: String,
    /// SQL for the further key of a summary.
    pub key: &'static str,
    pub is_summary: bool,
}

/// The conditions of a search's terms.
pub fn conditions(search: &str, variables: &Labels) -> Result<Vec<String>, QueryError> {
    let terms = search_terms(search, variables)?.into_iter();
    let signed = terms.map(|term| match term.is_negated {
        true => format!("({}) IS NOT TRUE", term.condition),
        false => term.condition,
    });
    Ok(signed.collect())
}

/// SQL for all of these conditions. The line break ends a trailing `--` comment.
pub(crate) fn all_of<'a>(first: &str, others: impl IntoIterator<Item = &'a String>) -> String {
    (others.into_iter()).fold(first.to_owned(), |all, next| {
        format!("{all} AND ({next}\n)")
    })
}

impl Rows {
    /// SQL for the number of events in a group of rows.
    #[must_use]
    pub fn count(&self) -> &'static str {
        match self.is_summary {
            true => "coalesce(sum(n), 0)",
            false => "count(*)",
        }
    }
}

impl Wanted<'_> {
    /// The events themselves.
    #[must_use]
    pub fn events(&self) -> Rows {
        Rows {
            from: format!("events WHERE {}", all_of(self.times, self.conditions)),
            micros: MICROS.to_owned(),
            key: "NULL",
            is_summary: false,
        }
    }

    /// The first summary that can count them.
    #[must_use]
    pub fn counts(&self) -> Option<Rows> {
        COUNTS.iter().find_map(|summary| summary.read(self))
    }
}

impl Summary {
    /// The SQL condition for its events.
    pub(crate) fn condition(&self) -> String {
        search_condition(self.events, &Labels::new()).unwrap_or_default()
    }

    /// Whether these conditions or values can be computed from its dimensions.
    pub(crate) fn covers<'a>(&self, all: impl IntoIterator<Item = &'a String>) -> bool {
        let known = Vec::from_iter(self.dimensions.split(' ').chain(self.packed.split(' ')));
        all.into_iter().all(|sql| filter::names_only(sql, &known))
    }

    /// Its rows, if they have all that is wanted.
    #[must_use]
    pub fn read(&self, wanted: &Wanted<'_>) -> Option<Rows> {
        let own = self.condition();
        let others = Vec::from_iter(wanted.conditions.iter().filter(|one| **one != own));
        let has_events = self.events.is_empty() || others.len() < wanted.conditions.len();
        let divides = |step_us: &i64| wanted.bucket_us.is_none_or(|bucket| bucket % step_us == 0);
        let step_us = self.steps_us.iter().copied().rfind(divides);
        let has_times = match step_us {
            Some(_) => wanted.length_us <= PREPARED_US,
            None => wanted.bucket_us.is_none(),
        };
        let is_covered = self.covers(others.iter().copied().chain(wanted.values));
        (has_events && has_times && is_covered).then(|| Rows {
            from: format!(
                "{} WHERE {}",
                self.table(wanted.times, step_us.map(step_sql).as_deref()),
                all_of("true", others)
            ),
            micros: format!("(step * {})", step_us.unwrap_or(0)),
            key: "key",
            is_summary: true,
        })
    }

    /// The same, or else its events.
    #[must_use]
    pub fn read_or_events(&self, wanted: &Wanted<'_>, may_read: bool) -> Rows {
        let rows = may_read.then(|| self.read(wanted)).flatten();
        rows.unwrap_or_else(|| Rows {
            key: self.key.unwrap_or("NULL"),
            ..wanted.events()
        })
    }

    /// SQL for its aggregates of these rows. Of its own rows, they are columns.
    pub(crate) fn aggregates(&self) -> &'static str {
        self.aggregates
    }

    /// SQL for its rows. They are prepared if the condition is a range, and the step one of its own.
    pub(crate) fn table(&self, condition: &str, step: Option<&str>) -> String {
        let mut keys = Vec::from_iter(self.dimensions.split_whitespace().map(str::to_owned));
        keys.extend(self.key.map(|key| format!("{key} AS key")));
        let own_step = step.filter(|_| !self.aggregates.contains("$step"));
        keys.extend(own_step.map(|step| format!("{step} AS step")));
        let grouping = grouping(keys.len());
        keys.push(self.aggregates.replace("$step", step.unwrap_or("0")));
        format!(
            "(SELECT {} FROM events WHERE {condition} AND {}{grouping}) AS {SUMMARY}",
            keys.join(", "),
            self.condition()
        )
    }
}

/// SQL for the number of an event's step.
pub(crate) fn step_sql(step_us: i64) -> String {
    format!("{MICROS} / {step_us}")
}

/// `GROUP BY` for the first columns.
#[must_use]
pub fn grouping(count: usize) -> String {
    let numbers = Vec::from_iter((1..=count).map(|number| number.to_string()));
    if count == 0 {
        String::new()
    } else {
        format!(" GROUP BY {}", numbers.join(", "))
    }
}

/// The statements of the work ahead for the weeks before a time. This parses SQL, which needs the stack of a query thread.
pub fn statements(to_us: i64, placeholders: &Placeholders) -> Result<Vec<String>, QueryError> {
    let mut all = Vec::new();
    for summary in ALL {
        let steps = summary.steps_us.iter().copied().map(Some);
        for step_us in steps.chain(summary.steps_us.is_empty().then_some(None)) {
            let is_fine = step_us < summary.steps_us.last().copied();
            let length_us = if is_fine { FINE_US } else { PREPARED_US };
            let mut condition = between(to_us - length_us, to_us);
            condition.extend(summary.is_by_service.then_some(" AND service_name = 'any'"));
            let table = summary.table(&condition, step_us.map(step_sql).as_deref());
            all.push(format!("SELECT * FROM {table}"));
        }
    }
    let selection = Selection {
        search: String::new(),
        from_us: (to_us - PREPARED_US).max(0),
        to_us,
    };
    // Overview needs them as soon as the services.
    all.splice(2..2, errors::prepared(&selection, placeholders)?);
    Ok(all)
}
