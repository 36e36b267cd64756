//! The statements behind error groups.

use serde::Deserialize;
use serde_json::{Value, json};
use watershed_grouping::{MESSAGE_TYPE, REPORT_GAP_US};
use watershed_panels::Labels;
use watershed_query::fingerprint::joined_value_sql;
use watershed_query::{QueryError, SUMMARY, SearchTerm, search_terms};
use watershed_schema::Placeholders;
use watershed_schema::sql::literal;

use super::Marks;
use super::earlier::with_earlier_values;
use crate::selection::{MICROS, Selection, between, list, trend};
use crate::whole;

/// Discards most events before their stack traces are parsed.
pub(super) const MAY_BE_EXCEPTION: &str =
    "(error_stack IS NOT NULL OR error_type IS NOT NULL AND error_message IS NOT NULL
    OR event_source = 'sentry' AND event_name = 'message' AND log_level IN ('error', 'fatal'))";
/// OpenTelemetry's conventions give these levels to exceptions that are no failure.
const IS_HARMFUL: &str = "(event_source = 'otel' AND log_level IN ('trace', 'debug')) IS NOT TRUE";
/// Of those events, the messages that Sentry's SDKs have captured.
const IS_MESSAGE: &str = "event_source = 'sentry' AND event_name = 'message'";
/// The status of a span in Python starts with the type, which the log line of the same failure has apart.
const WITHOUT_TYPE: &str = "CASE WHEN ends_with(concat('.', error_type), concat('.', split_part(error_message, ': ', 1)))
    AND strpos(error_message, ': ') > 1 THEN substr(error_message, strpos(error_message, ': ') + 2) ELSE error_message END";
/// The columns that mostly the first span of a trace has, and not the one that failed.
const OF_TRACE: &str =
    "person_id person group_id group actor_id actor_name anonymous_id session_id";
/// Where an exception happened for the visitor.
pub(super) const CONTEXT: [&str; 6] = [
    "session_id",
    "http_url",
    "http_route",
    "browser_name",
    "browser_version",
    "device_type",
];

/// The system of a request's client. `os_name` can be that of the server or of a proxy.
const VISITOR_SYSTEM: &str = "user_agent(http_user_agent, 'os')";
/// The field of the places that are the values of a group's events in release 0.1.4.
pub(super) const JOINED: &str = "joined";

/// The fields whose frequent values describe a group, and the values of each.
const PLACES: [&str; 4] = [
    "http_route",
    "browser_name",
    "service_version",
    "resource_ns",
];
const PLACES_MAX: usize = 3;

/// Whether any event of an exception's trace may meet a term.
fn is_of_trace(term: &SearchTerm) -> bool {
    let is_named = |field: &String| {
        OF_TRACE
            .split(' ')
            .any(|name| field.split('.').next() == Some(name))
    };
    term.fields.iter().all(is_named)
}

/// The SQL condition for the exceptions of a search. The other events of their traces are within `times`.
pub(crate) fn condition(terms: &[SearchTerm], times: &str) -> String {
    let part = |term: &SearchTerm| {
        let mut own = with_earlier_values(&term.condition);
        if is_of_trace(term) {
            let traces = whole::having("trace_id", &[&own], times);
            own = format!("({own}) OR coalesce(trace_id, '') IN ({traces})");
        }
        format!(
            "({own}){}",
            if term.is_negated { " IS NOT TRUE" } else { "" }
        )
    };
    let mut parts = Vec::from_iter(terms.iter().map(part).chain([MAY_BE_EXCEPTION.to_owned()]));
    let mut fields = terms.iter().flat_map(|term| &term.fields);
    if !fields.any(|field| field.starts_with("log_level")) {
        parts.push(IS_HARMFUL.to_owned());
    }
    parts.join(" AND ")
}

/// The same as conditions that share no trace. For a person or a session, each can be a lookup.
fn disjoint(mut terms: Vec<SearchTerm>, times: &str) -> Vec<String> {
    let Some(at) = terms
        .iter()
        .position(|term| !term.is_negated && is_of_trace(term))
    else {
        return vec![condition(&terms, times)];
    };
    let own = terms.remove(at).condition;
    let (rest, traces) = (
        condition(&terms, times),
        whole::having("trace_id", &[&own], times),
    );
    vec![
        format!("trace_id IN ({traces}) AND {rest}"),
        format!("trace_id IS NULL AND ({own}) AND {rest}"),
    ]
}

/// The reports that are packed into one value.
#[derive(Clone, Copy)]
pub(crate) enum Packing {
    /// The state of a file is one row, but all reports must fit into memory.
    All,
    /// It is slower, and can spill to disk.
    ByTrace,
}

/// The table `occurrences`: `n` failures with their group, their `culprit` and the `carried` values as `key0` and on.
///
/// `watershed_grouping::Failures` joins the reports. One reporter is each logger, all requests, the children of a
/// span, and Sentry's SDK. The cached states do not depend on the `options` of `_occurrences`.
pub(crate) fn occurrences(
    conditions: &[String],
    carried: &[String],
    packing: Packing,
    options: &Value,
) -> String {
    let read = String::from_iter(
        carried
            .iter()
            .enumerate()
            .map(|(at, value)| format!(", CAST({value} AS TEXT) AS key{at}")),
    );
    let named = String::from_iter((0..carried.len()).map(|at| format!(", key{at}")));
    let keys =
        (0..carried.len()).map(|at| format!(", array_element(description, {}) AS key{at}", at + 5));
    let grouping = match packing {
        Packing::All => "",
        Packing::ByTrace => " GROUP BY scope",
    };
    let packed = conditions.iter().map(|condition| {
        format!(
            "SELECT _error_reports(scope, id, reporter, span_id, start_us, start_us + duration_us, message,
               make_array(error_fingerprint, span_kind, culprit, precedence{named})) AS reports
             FROM (SELECT concat(coalesce(trace_id, id), ' ', service_name) AS scope, id, span_id, {MICROS} AS start_us,
               CASE WHEN span_kind IN ('server', 'consumer') THEN '' WHEN event_type = 'trace' THEN coalesce(parent_id, id)
                 WHEN event_source = 'sentry' THEN event_name
                 ELSE concat(event_type, log_logger, CASE WHEN log_message IS NULL THEN '' ELSE ' line' END) END AS reporter,
               CASE WHEN duration_ms IS NULL AND event_type = 'trace' THEN {REPORT_GAP_US}
                 ELSE TRY_CAST(least(greatest(duration_ms, 0), 1e12) * 1000 AS BIGINT) END AS duration_us,
               left({}, 300) AS message,
               error_fingerprint, span_kind, left(exception_culprit(error_stack), 300) AS culprit,
               CAST(CASE WHEN json_get(attributes, 'error.fingerprint') IS NOT NULL THEN 4 ELSE 0 END
                   + CASE WHEN error_stack IS NOT NULL THEN 2 ELSE 0 END
                   + CASE WHEN event_type <> 'trace' THEN 1 ELSE 0 END AS TEXT) AS precedence{read}
             FROM events WHERE {condition}){grouping}",
            message(WITHOUT_TYPE)
        )
    });
    let fields = ["description", "message", "n", "first_us", "last_us"];
    format!(
        "WITH occurrences AS (
           SELECT array_element(description, 1) AS fingerprint, array_element(description, 3) AS culprit,
             message, n, first_us, last_us{}
           FROM (SELECT {} FROM (SELECT unnest(_occurrences(reports, {})) AS one FROM ({}))))",
        String::from_iter(keys),
        fields.map(|name| format!("get_field(one, '{name}') AS {name}")).join(", "),
        literal(&options.to_string()),
        Vec::from_iter(packed).join(" UNION ALL ")
    )
}

fn message(own: &str) -> String {
    format!("CASE WHEN {IS_MESSAGE} THEN log_message ELSE {own} END")
}

/// SQL for the group of an event.
fn group_of(marks: &Marks) -> String {
    let column = "error_fingerprint";
    let branch = |(name, group)| format!(" WHEN {} THEN {}", literal(name), literal(group));
    match String::from_iter(marks.merged().map(branch)) {
        branches if branches.is_empty() => column.to_owned(),
        branches => format!("CASE {column}{branches} ELSE {column} END"),
    }
}

/// The exceptions of some groups in a range, whatever the search.
#[derive(Deserialize)]
pub(super) struct Extent {
    pub(super) from_us: i64,
    pub(super) to_us: i64,
    /// Whether any names only an anonymous id.
    pub(super) has_visitors: bool,
    /// Whether any names no person.
    pub(super) has_unnamed: bool,
}

/// The conditions that an event names a user, and an anonymous id.
pub(crate) fn naming(placeholders: &Placeholders) -> [String; 2] {
    let list = literal(&json!(placeholders.ids()).to_string());
    ["actor_id", "anonymous_id"].map(|id| format!("_names_person({id}, {list})"))
}

/// SQL for the `error_fingerprint` and the `trace` of the exceptions that name no person.
pub(crate) fn unnamed(placeholders: &Placeholders, times: &str) -> String {
    let [user, visitor] = naming(placeholders);
    format!(
        "SELECT own AS error_fingerprint, CASE WHEN own IS NOT NULL THEN trace_id END AS trace
         FROM (SELECT error_fingerprint AS own, trace_id, count(*) AS n FROM events
           WHERE {times} AND {MAY_BE_EXCEPTION} AND NOT {user} AND NOT {visitor} GROUP BY 1, 2) AS {SUMMARY}"
    )
}

/// The statements of one request.
pub(super) struct Statements<'a> {
    pub(super) selection: &'a Selection,
    pub(super) marks: &'a Marks,
    placeholders: &'a Placeholders,
    selected: String,
    /// The same events, by [`disjoint`].
    parts: Vec<String>,
    /// The condition on `fingerprint` for the groups that compete for the list.
    pub(super) listed: String,
}

impl<'a> Statements<'a> {
    pub(super) fn new(
        selection: &'a Selection,
        marks: &'a Marks,
        placeholders: &'a Placeholders,
    ) -> Result<Self, QueryError> {
        let Selection { from_us, to_us, .. } = *selection;
        let ranges = [between(from_us, to_us), whole::around(from_us, to_us)];
        Self::within(selection, marks, placeholders, ranges)
    }

    /// With other conditions for the range, and for the other events of the exceptions' traces.
    pub(super) fn within(
        selection: &'a Selection,
        marks: &'a Marks,
        placeholders: &'a Placeholders,
        [range, times]: [String; 2],
    ) -> Result<Self, QueryError> {
        let terms = search_terms(&selection.search, &Labels::new())?;
        let in_range = |own: String| format!("{range} AND {own}");
        Ok(Self {
            selection,
            marks,
            placeholders,
            selected: in_range(condition(&terms, &times)),
            parts: disjoint(terms, &times).into_iter().map(in_range).collect(),
            listed: "true".to_owned(),
        })
    }

    /// Seeks the exceptions only between these times. The other events of their traces may be outside.
    pub(super) fn narrow(&mut self, from_us: i64, to_us: i64) {
        for condition in self.parts.iter_mut().chain([&mut self.selected]) {
            *condition = format!("{} AND {condition}", between(from_us, to_us));
        }
    }

    /// The condition for the events of some groups.
    pub(super) fn of_groups(&self, groups: &[&str]) -> String {
        let merged = self
            .marks
            .merged()
            .filter(|(_, group)| groups.contains(group));
        let names = groups.iter().copied().chain(merged.map(|(name, _)| name));
        format!(
            "{MAY_BE_EXCEPTION} AND error_fingerprint IN ({})",
            list(names)
        )
    }

    /// The most frequent groups. With `wanted`, its own group comes first, and then those that its reports have joined.
    pub(super) fn groups(&self, wanted: Option<&str>, limit: usize, packing: Packing) -> String {
        let without_stack = format!(
            "CASE WHEN {IS_MESSAGE} AND error_stack IS NOT NULL
               THEN exception_fingerprint('{MESSAGE_TYPE}', concat(log_logger, ' ', log_template(log_message)), '') END"
        );
        let carried = [
            "left(error_type, 200)",
            &without_stack,
            "left(service_version, 512)",
            "left(service_name, 512)",
        ];
        let options = json!({
            "merged": Value::from_iter(self.marks.merged()),
            "wanted": wanted,
            "origin_us": self.selection.from_us,
            "width_us": self.selection.bucket_us(),
        });
        let wanted = wanted.map(literal);
        format!(
            "{}
             SELECT fingerprint, sum(n) AS count, min(first_us) AS first_us, max(last_us) AS last_us,
               max(key0) AS kind, last_value(message ORDER BY last_us, message) AS message, max(culprit) AS culprit,
               array_slice(array_sort(array_agg(DISTINCT key3), 'ASC', 'NULLS LAST'), 1, 20) AS services,
               array_slice(array_sort(array_agg(DISTINCT key2), 'DESC', 'NULLS LAST'), 1, 20) AS releases,
               max(key1) AS without_stack, {} AS trend
             FROM (SELECT *, {} AS bucket FROM occurrences) WHERE {}
             GROUP BY 1 ORDER BY {}2 DESC, 1 LIMIT {limit}",
            occurrences(&self.parts, &carried.map(str::to_owned), packing, &options),
            trend(),
            self.selection.bucket("last_us"),
            self.listed,
            wanted.map_or_else(String::new, |name| format!("fingerprint = {name} DESC, ")),
        )
    }

    fn range(&self) -> String {
        between(self.selection.from_us, self.selection.to_us)
    }

    /// The times of some groups by what their events name, whatever the search.
    fn times(&self, groups: &[&str], range: &str) -> String {
        let [user, visitor] = naming(self.placeholders);
        format!(
            "SELECT * FROM (SELECT {} AS fingerprint, named, min_us, max_us FROM (
               SELECT error_fingerprint, CASE WHEN {user} THEN 'user' WHEN {visitor} THEN 'visitor' ELSE 'none' END AS named,
                 CAST(min(timestamp) AS BIGINT) AS min_us, CAST(max(timestamp) AS BIGINT) AS max_us
               FROM events WHERE {range} AND {MAY_BE_EXCEPTION} GROUP BY 1, 2) AS {SUMMARY})
             WHERE fingerprint IN ({})",
            group_of(self.marks),
            list(groups.iter().copied())
        )
    }

    /// The `min` or `max` of each group's times in a range, whatever the search.
    pub(super) fn extreme(
        &self,
        aggregate: &str,
        groups: &[&str],
        from_us: i64,
        to_us: i64,
    ) -> String {
        self.extreme_within(aggregate, groups, &between(from_us, to_us))
    }

    pub(super) fn extreme_within(&self, aggregate: &str, groups: &[&str], range: &str) -> String {
        format!(
            "SELECT fingerprint, {aggregate}({aggregate}_us) AS value FROM ({}) GROUP BY 1",
            self.times(groups, range)
        )
    }

    /// The [`Extent`] of some groups.
    pub(super) fn extent(&self, groups: &[&str]) -> String {
        format!(
            "SELECT min(min_us) AS from_us, max(max_us) AS to_us, bool_or(named = 'visitor') AS has_visitors,
               bool_or(named = 'none') AS has_unnamed FROM ({}) HAVING count(*) > 0",
            self.times(groups, &self.range())
        )
    }

    /// The events `n` of some groups for each value of `columns`, whatever the search.
    fn counts(&self, groups: &[&str], columns: &str, condition: &str) -> String {
        format!(
            "SELECT * FROM (SELECT {} AS fingerprint, {columns}, n FROM (SELECT error_fingerprint, {columns}, count(*) AS n
               FROM events WHERE {} AND {MAY_BE_EXCEPTION} AND {condition} GROUP BY 1, {columns}) AS {SUMMARY})
             WHERE fingerprint IN ({})",
            group_of(self.marks),
            self.range(),
            list(groups.iter().copied())
        )
    }

    /// The most frequent values of each of [`PLACES`] among the failures of a group, and those of [`JOINED`].
    pub(super) fn places(&self, group: &str, packing: Packing) -> String {
        let carried = PLACES.map(|field| format!("left({field}, 512)"));
        let carried = Vec::from_iter(carried.into_iter().chain([joined_value_sql()]));
        let options = json!({
            "merged": Value::from_iter(self.marks.merged()),
            "wanted": group,
            "is_filled": true,
            "width_us": i64::MAX,
        });
        let keys = Vec::from_iter((0..carried.len()).map(|at| format!("key{at}")));
        let fields = (keys.iter().zip(PLACES.into_iter().chain([JOINED])))
            .map(|(key, field)| format!(" WHEN {key} IS NOT NULL THEN '{field}'"));
        let events = format!("{} AND {MAY_BE_EXCEPTION}", self.range());
        format!(
            "{} SELECT * FROM (
               SELECT field, value, CAST(n AS DOUBLE) / max(n) OVER () AS share,
                 row_number() OVER (PARTITION BY field ORDER BY n DESC, value) AS place
               FROM (SELECT CASE{} END AS field, coalesce({}) AS value, sum(n) AS n
                 FROM occurrences WHERE fingerprint = {} GROUP BY GROUPING SETS ((), ({}))))
             WHERE place <= CASE field WHEN '{JOINED}' THEN 20 ELSE {PLACES_MAX} END AND value IS NOT NULL ORDER BY field, place",
            occurrences(&[events], &carried, packing, &options),
            String::from_iter(fields),
            keys.join(", "),
            literal(group),
            keys.join("), (")
        )
    }

    /// The users that the exceptions of some groups name, whatever the search.
    pub(super) fn users(&self, groups: &[&str]) -> String {
        let [user, _] = naming(self.placeholders);
        format!(
            "SELECT fingerprint, actor_id AS who FROM ({})",
            self.counts(groups, "actor_id", &user)
        )
    }

    /// The persons of those that name only an anonymous id.
    pub(super) fn visitors(&self, groups: &[&str]) -> String {
        let [user, _] = naming(self.placeholders);
        format!(
            "SELECT {} AS fingerprint, person_id AS who FROM events WHERE {} AND anonymous_id IS NOT NULL AND NOT {user} AND {}",
            group_of(self.marks),
            self.selected,
            self.of_groups(groups)
        )
    }

    /// The traces of those that name no person, whatever the search; null for those without one.
    pub(super) fn unnamed(&self, groups: &[&str]) -> String {
        format!(
            "SELECT * FROM (SELECT {} AS fingerprint, trace FROM ({})) WHERE fingerprint IN ({})",
            group_of(self.marks),
            unnamed(self.placeholders, &self.range()),
            list(groups.iter().copied())
        )
    }

    /// SQL that joins a column `trace` with the persons `other` of its events that meet a condition.
    pub(super) fn join_persons(&self, condition: &str) -> String {
        format!(
            "LEFT JOIN (SELECT trace_id, person_id AS other FROM events WHERE {} AND {condition}
               AND trace_id IS NOT NULL AND (actor_id IS NOT NULL OR anonymous_id IS NOT NULL)) AS known ON trace = trace_id",
            self.range()
        )
    }

    /// Each group's persons within the search, who are named by the exception or else by another event of its trace.
    pub(super) fn affected(&self, groups: &[&str]) -> String {
        let all = self.parts.iter().map(|part| {
            format!(
                "SELECT fingerprint, coalesce(own, other) AS who FROM (
                   SELECT DISTINCT {} AS fingerprint, trace_id AS trace, person_id AS own FROM events WHERE {part} AND {}) AS reports {}",
                group_of(self.marks),
                self.of_groups(groups),
                self.join_persons("true")
            )
        });
        Vec::from_iter(all).join(" UNION ALL ")
    }

    /// The newest events of a group.
    pub(super) fn recent(&self, group: &str) -> String {
        format!(
            "SELECT timestamp, id, event_type, event_source, service_name, service_version, error_type, {} AS error_message,
               error_stack, data, trace_id, span_id, http_path, os_name, {VISITOR_SYSTEM} AS visitor_system, {}
             FROM events WHERE {} AND {} ORDER BY timestamp DESC, id DESC LIMIT 20",
            message("error_message"),
            CONTEXT.join(", "),
            self.selected,
            self.of_groups(&[group])
        )
    }

    /// The context of each trace, from its earliest request or page that has the value.
    pub(super) fn contexts(&self, traces: &[&str]) -> String {
        let first = CONTEXT.map(|column| {
            format!("first_value({column} ORDER BY timestamp, id) FILTER (WHERE {column} IS NOT NULL) AS {column}")
        });
        format!(
            "SELECT trace_id, {}, first_value({VISITOR_SYSTEM} ORDER BY timestamp, id) FILTER (WHERE {VISITOR_SYSTEM} IS NOT NULL)
               AS visitor_system FROM events WHERE {} AND trace_id IN ({})
               AND (session_id IS NOT NULL OR is_request) GROUP BY 1",
            first.join(", "),
            whole::around(self.selection.from_us, self.selection.to_us),
            list(traces.iter().copied())
        )
    }

    /// The newest of some events.
    pub(super) fn newest(&self, events: &str, is_selected: bool) -> String {
        format!(
            "SELECT timestamp, error_fingerprint AS fingerprint, {MICROS} AS value FROM events
             WHERE {} AND error_fingerprint IS NOT NULL AND {events} ORDER BY timestamp DESC LIMIT 1",
            if is_selected { &self.selected } else { MAY_BE_EXCEPTION }
        )
    }
}
