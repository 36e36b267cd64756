//! The summaries of events whose states exist before the first request (`docs/internals/decisions/states.md`).
//!
//! A summary is read as a table. Its dimensions have the names of their columns, so a condition that
//! names only these selects the same events in it as in `events`.

use watershed_panels::Labels;
use watershed_query::analysis::filter;
use watershed_query::{QueryError, SUMMARY, search_terms};
use watershed_schema::sql::Sql;
use watershed_schema::{DAY_US, Placeholders, Search, sql};
use watershed_traces::Scope;

use crate::exceptions::{self, IS_HARMFUL, LOOKBACK_US, MAY_BE_EXCEPTION};
use crate::selection::{MICROS, between};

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
    /// Further conditions for them, in SQL.
    only: &'static [&'static str],
    /// The columns that it is grouped by, separated by spaces. `resource_ns` is among them or in `packed`.
    pub dimensions: &'static str,
    /// The columns that its aggregate keeps inside one value.
    pub packed: &'static str,
    /// SQL for a further key, named `key`.
    key: Option<&'static str>,
    /// Each has its own states. It is a dimension, unless an aggregate takes it as `$step`.
    pub steps_us: &'static [i64],
    aggregates: fn() -> Sql,
    /// Whether a request reads one value of the first dimension, and the states of a file are kept for each.
    is_partitioned: bool,
    prepared_us: i64,
}

const COUNTED: Summary = Summary {
    name: "",
    events: "",
    only: &[],
    dimensions: "",
    packed: "",
    key: None,
    steps_us: &[],
    aggregates: || "count(*) AS n".into(),
    is_partitioned: false,
    prepared_us: PREPARED_US,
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
    aggregates: || "count(*) AS n, max(timestamp) AS latest".into(),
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
    aggregates: || "min(timestamp) AS since".into(),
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
    aggregates: || {
        "count(*) AS n, sum(sample_weight) AS weight, sum(CASE WHEN is_error THEN sample_weight ELSE 0 END) AS failed".into()
    },
    ..COUNTED
};
pub(crate) const LATENCY: Summary = Summary {
    name: "latency",
    key: None,
    aggregates: || "_durations(duration_ms, sample_weight) AS durations".into(),
    ..REQUESTS
};
/// The steps are those of six hours and of a day. Each has bins of durations, so a week in the first would be too large.
pub(crate) const SERVICES: Summary = Summary {
    name: "services",
    events: "event_type:trace",
    dimensions: "resource_ns",
    steps_us: &[2 * MINUTES_5, HOUR],
    aggregates: || {
        "_requests(service_name, service_namespace, resource_ns, $step, duration_ms, is_error, \
        is_request AND service_name IS NOT NULL, sample_weight) AS tallies"
            .into()
    },
    ..COUNTED
};
pub(crate) const OPERATIONS: Summary = Summary {
    name: "operations",
    dimensions: "service_name service_namespace resource_ns",
    steps_us: &[HOUR],
    aggregates: || {
        "_requests(event_name, NULL, NULL, $step, duration_ms, is_error, \
        is_request AND service_name IS NOT NULL, sample_weight) AS tallies"
            .into()
    },
    is_partitioned: true,
    ..SERVICES
};
pub(crate) const PATTERNS: Summary = Summary {
    name: "patterns",
    events: "template:*",
    dimensions: "resource_ns service_name log_level",
    key: Some("log_template(log_message)"),
    steps_us: &[MINUTES_5, HOUR],
    aggregates: || {
        "count(*) AS n, min(CAST(timestamp AS BIGINT)) AS first_us, max(CAST(timestamp AS BIGINT)) AS last_us".into()
    },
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
    aggregates: || {
        "_final_vitals(coalesce(span_id, id), CAST(timestamp AS BIGINT), vital_value, vital_name, \
        http_route, device_type, resource_ns) AS finals"
            .into()
    },
    ..COUNTED
};
/// It has all spans: a condition for the calls would cut every column into short runs.
pub(crate) const CALLS: Summary = Summary {
    name: "calls",
    events: "event_type:trace",
    dimensions: "resource_ns service_name service_namespace is_request db_system db_template called_host",
    aggregates: || {
        let (counts, durations) = (REQUESTS.aggregates(), LATENCY.aggregates());
        sql!(
            "{counts}, {durations}, exact_sum(duration_ms * sample_weight) AS total_ms",
            counts,
            durations
        )
    },
    ..COUNTED
};
/// The reports of one failure can be in several files, so it keeps each.
pub(crate) const ERRORS: Summary = Summary {
    name: "errors",
    only: &[MAY_BE_EXCEPTION, IS_HARMFUL],
    dimensions: "resource_ns",
    aggregates: || exceptions::reports(&exceptions::listed()),
    ..COUNTED
};
pub(crate) const ERROR_PLACES: Summary = Summary {
    name: "places of errors",
    only: &[MAY_BE_EXCEPTION],
    packed: "resource_ns",
    aggregates: || exceptions::reports(&exceptions::places()),
    ..COUNTED
};
pub(crate) const ERROR_TIMES: Summary = Summary {
    name: "times of errors",
    only: &[MAY_BE_EXCEPTION],
    dimensions: "resource_ns error_fingerprint",
    key: Some("CASE WHEN $user THEN 'user' WHEN $visitor THEN 'visitor' ELSE 'none' END"),
    aggregates: || {
        "CAST(min(timestamp) AS BIGINT) AS min_us, CAST(max(timestamp) AS BIGINT) AS max_us".into()
    },
    prepared_us: PREPARED_US + LOOKBACK_US,
    ..COUNTED
};
pub(crate) const ERROR_USERS: Summary = Summary {
    name: "users of errors",
    only: &[MAY_BE_EXCEPTION, "$user"],
    dimensions: "resource_ns error_fingerprint actor_id",
    ..COUNTED
};
/// The exceptions that name no person. Another event of their trace may.
pub(crate) const ERROR_TRACES: Summary = Summary {
    name: "traces of errors",
    only: &[MAY_BE_EXCEPTION, "NOT $user", "NOT $visitor"],
    dimensions: "resource_ns error_fingerprint trace_id",
    ..COUNTED
};

/// All of them, in the order in which they are prepared.
pub const ALL: [&Summary; 19] = [
    &SERVICES,
    &VOLUME,
    &ERRORS,
    &ERROR_TIMES,
    &ERROR_USERS,
    &ERROR_TRACES,
    &ERROR_PLACES,
    &NAMES,
    &HOSTS,
    &PATTERNS,
    &REQUESTS,
    &LATENCY,
    &CALLS,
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
    pub times: &'a Sql,
    /// Its length.
    pub length_us: i64,
    /// SQL conditions that all must hold.
    pub conditions: &'a [Sql],
    /// SQL for the values that they are grouped by.
    pub values: &'a [Sql],
    /// The width of the buckets of time, which begin at its multiples.
    pub bucket_us: Option<i64>,
}

/// The rows that a statement aggregates: events, or those of a summary.
#[derive(Debug)]
pub struct Rows {
    /// SQL after `FROM`, with its `WHERE`.
    pub from: Sql,
    /// SQL for a time in a row's bucket, in microseconds.
    pub micros: Sql,
    /// SQL for the further key of a summary.
    pub key: &'static str,
    pub is_summary: bool,
}

/// The conditions of a search's terms.
pub fn conditions(search: &str, variables: &Labels) -> Result<Vec<Sql>, QueryError> {
    let terms = search_terms(search, variables)?.into_iter();
    let signed = terms.map(|term| match term.is_negated {
        true => sql!("({own}) IS NOT TRUE", own = term.condition),
        false => term.condition,
    });
    Ok(signed.collect())
}

/// SQL for all of these conditions. The line break ends a trailing `--` comment.
pub(crate) fn all_of<'a>(all: impl IntoIterator<Item = &'a Sql>) -> Sql {
    (all.into_iter()).fold("true".into(), |all, next| {
        sql!("{all} AND ({next}\n)", all, next)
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
            from: sql!(
                "events WHERE {times} AND {all}",
                times = self.times,
                all = all_of(self.conditions)
            ),
            micros: MICROS.into(),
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
    pub(crate) fn condition(&self) -> Sql {
        let searched = conditions(self.events, &Labels::new()).unwrap_or_default();
        let only = self.only.iter().copied().map(Sql::from);
        Sql::join(searched.into_iter().chain(only), " AND ")
    }

    /// Whether these conditions or values can be computed from its dimensions.
    pub(crate) fn covers<'a>(&self, all: impl IntoIterator<Item = &'a Sql>) -> bool {
        let known = Vec::from_iter(self.dimensions.split(' ').chain(self.packed.split(' ')));
        all.into_iter().all(|sql| filter::names_only(sql, &known))
    }

    /// Its rows, if they have all that is wanted.
    #[must_use]
    pub fn read(&self, wanted: &Wanted<'_>) -> Option<Rows> {
        let own = [self.condition().into(), Search::condition(self.events)];
        let is_other = |one: &&Sql| own.iter().all(|own| **own != ***one);
        let others = Vec::from_iter(wanted.conditions.iter().filter(is_other));
        let has_events = self.events.is_empty() || others.len() < wanted.conditions.len();
        let divides = |step_us: &i64| wanted.bucket_us.is_none_or(|bucket| bucket % step_us == 0);
        let step_us = self.steps_us.iter().copied().rfind(divides);
        let has_times = match step_us {
            Some(_) => wanted.length_us <= PREPARED_US,
            None => wanted.bucket_us.is_none(),
        };
        let is_covered = self.covers(others.iter().copied().chain(wanted.values));
        (has_events && has_times && is_covered).then(|| Rows {
            from: sql!(
                "{table} WHERE {place}",
                table = self.table(wanted.times, step_us.map(step_sql)),
                place = all_of(others)
            ),
            micros: sql!("(step * {step_us})", step_us = step_us.unwrap_or(0)),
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

    /// SQL after `FROM`, with its `WHERE`, for its rows of the spans of a scope. With a search, they are not prepared.
    pub(crate) fn of_scope(&self, scope: &Scope, step: Option<Sql>) -> Sql {
        if !scope.search.is_empty() || !scope.conditions.is_empty() {
            return sql!(
                "{table} WHERE true",
                table = self.table(&scope.condition(), step)
            );
        }
        let (mut within, mut above) = (scope.times(), Sql::from("true"));
        for (column, value) in scope.places() {
            let place = self.dimensions.split(' ').position(|name| name == column);
            let is_above = place.is_some_and(|at| at > 0 || !self.is_partitioned);
            let all = if is_above { &mut above } else { &mut within };
            *all = sql!(
                "{all} AND {column} = {value}",
                column,
                all = *all,
                value = Sql::text(value)
            );
        }
        sql!(
            "{table} WHERE {above}",
            above,
            table = self.table(&within, step)
        )
    }

    /// SQL for its aggregates of these rows. Of its own rows, they are columns.
    pub(crate) fn aggregates(&self) -> Sql {
        (self.aggregates)()
    }

    /// SQL for its rows. They are prepared if the condition is a range, and the step one of its own.
    pub(crate) fn table(&self, condition: &Sql, step: Option<Sql>) -> Sql {
        let mut keys = Vec::from_iter(self.dimensions.split_whitespace().map(Sql::from));
        keys.extend(self.key.map(|key| sql!("{key} AS key", key)));
        let aggregates = self.aggregates();
        let own_step = step.as_ref().filter(|_| !aggregates.contains("$step"));
        keys.extend(own_step.map(|step| sql!("{step} AS step", step)));
        let grouping = grouping(keys.len());
        keys.push(aggregates.substitute("$step", &step.unwrap_or_default()));
        let own = Some(self.condition()).filter(|own| !own.is_empty());
        sql!(
            "(SELECT {keys} FROM events WHERE {condition} AND {own}{grouping}) AS {SUMMARY}",
            condition,
            grouping,
            SUMMARY,
            keys = Sql::join(keys, ", "),
            own = all_of(&own)
        )
    }
}

/// SQL for the number of an event's step.
pub(crate) fn step_sql(step_us: i64) -> Sql {
    sql!("{MICROS} / {step_us}", MICROS, step_us)
}

/// `GROUP BY` for the first columns.
#[must_use]
pub fn grouping(count: usize) -> Sql {
    match count {
        0 => Sql::default(),
        _ => sql!(" GROUP BY {numbers}", numbers = Sql::join(1..=count, ", ")),
    }
}

/// The statements of the work ahead for the weeks before a time. This parses SQL, which needs the stack of a query thread.
#[must_use]
pub fn statements(to_us: i64, placeholders: &Placeholders) -> Vec<String> {
    let mut all = Vec::new();
    for summary in ALL {
        let steps = summary.steps_us.iter().copied().map(Some);
        for step_us in steps.chain(summary.steps_us.is_empty().then_some(None)) {
            let is_fine = step_us < summary.steps_us.last().copied();
            let length_us = if is_fine {
                FINE_US
            } else {
                summary.prepared_us
            };
            let mut condition = between(to_us - length_us, to_us);
            if let Some((first, _)) = summary
                .dimensions
                .split_once(' ')
                .filter(|_| summary.is_partitioned)
            {
                condition = sql!("{condition} AND {first} = 'any'", condition, first);
            }
            let table = summary.table(&condition, step_us.map(step_sql));
            all.push(
                exceptions::with_naming(&sql!("SELECT * FROM {table}", table), placeholders).into(),
            );
        }
    }
    all
}
