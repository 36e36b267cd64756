//! The statements behind error groups.

use serde::Deserialize;
use serde_json::{Value, json};
use watershed_panels::Labels;
use watershed_query::{QueryError, SearchTerm, search_terms};
use watershed_schema::sql::Sql;
use watershed_schema::{Placeholders, sql};

use super::Marks;
use super::earlier::with_earlier_values;
use crate::exceptions::{
    self, IS_HARMFUL, MAY_BE_EXCEPTION, PLACES, SCOPE, message, naming, with_naming,
};
use crate::selection::{MICROS, Selection, between, trend};
use crate::summaries::{
    self, ERROR_PLACES, ERROR_TIMES, ERROR_TRACES, ERROR_USERS, ERRORS, all_of,
};
use crate::whole;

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

/// The values of each field that describe a group.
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
pub(crate) fn condition(terms: &[SearchTerm], times: &Sql) -> Sql {
    let part = |term: &SearchTerm| {
        let mut own = with_earlier_values(&term.condition);
        if is_of_trace(term) {
            let traces = whole::having("trace_id", &[&own], times);
            own = sql!(
                "({own}) OR coalesce(trace_id, '') IN ({traces})",
                own,
                traces
            );
        }
        sql!(
            "({own}){test}",
            own,
            test = if term.is_negated { " IS NOT TRUE" } else { "" }
        )
    };
    let mut parts = Vec::from_iter(terms.iter().map(part).chain([MAY_BE_EXCEPTION.into()]));
    let mut fields = terms.iter().flat_map(|term| &term.fields);
    if !fields.any(|field| field.starts_with("log_level")) {
        parts.push(IS_HARMFUL.into());
    }
    Sql::join(parts, " AND ")
}

/// The same as conditions that share no trace. For a person or a session, each can be a lookup.
fn disjoint(mut terms: Vec<SearchTerm>, times: &Sql) -> Vec<Sql> {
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
        sql!("trace_id IN ({traces}) AND {rest}", traces, rest),
        sql!("trace_id IS NULL AND ({own}) AND {rest}", own, rest),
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

/// SQL for the packed `reports` of the events that meet one of the conditions, with some `carried` values.
pub(crate) fn packed(conditions: &[Sql], carried: &[Sql], packing: Packing) -> Sql {
    let reports = exceptions::reports(carried);
    let each = conditions.iter().map(|condition| match packing {
        Packing::All => sql!(
            "SELECT {reports} FROM events WHERE {condition}",
            reports,
            condition
        ),
        Packing::ByTrace => sql!(
            "SELECT {reports} FROM events WHERE {condition} GROUP BY {SCOPE}",
            reports,
            condition,
            SCOPE
        ),
    });
    Sql::join(each, " UNION ALL ")
}

/// The table `occurrences`: `n` failures with their group, their `culprit` and the `carried` values as `key0` and on.
///
/// `watershed_grouping::Failures` joins the reports. The cached states do not depend on the `options` of `_occurrences`.
pub(crate) fn occurrences(packed: &Sql, carried: usize, options: &Value) -> Sql {
    let keys = (0..carried).map(|at| sql!(", array_element(description, {at} + 5) AS key{at}", at));
    let fields = ["description", "message", "n", "first_us", "last_us"];
    sql!(
        "WITH occurrences AS (
           SELECT array_element(description, 1) AS fingerprint, array_element(description, 3) AS culprit,
             message, n, first_us, last_us{keys}
           FROM (SELECT {fields} FROM (SELECT unnest(_occurrences(reports, {options})) AS one FROM ({packed}))))", packed,
        keys = Sql::join(keys, ""),
        fields = Sql::join(fields.map(|name| sql!("get_field(one, '{name}') AS {name}", name)), ", "),
        options = Sql::text(&options.to_string())
    )
}

/// SQL for the group of an event.
fn group_of(marks: &Marks) -> Sql {
    let column = "error_fingerprint";
    let branch = |(name, group)| {
        sql!(
            " WHEN {name} THEN {group}",
            name = Sql::text(name),
            group = Sql::text(group)
        )
    };
    match Sql::join(marks.merged().map(branch), "") {
        branches if branches.is_empty() => column.into(),
        branches => sql!(
            "CASE {column}{branches} ELSE {column} END",
            column,
            branches
        ),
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

/// SQL for the `resource_ns`, the `error_fingerprint` and the `trace` of the exceptions that name no person.
pub(crate) fn unnamed(placeholders: &Placeholders, times: &Sql) -> Sql {
    sql!(
        "SELECT resource_ns, error_fingerprint, CASE WHEN error_fingerprint IS NOT NULL THEN trace_id END AS trace FROM {table}",
        table = with_naming(&ERROR_TRACES.table(times, None), placeholders)
    )
}

/// The statements of one request.
pub(super) struct Statements<'a> {
    pub(super) selection: &'a Selection,
    pub(super) marks: &'a Marks,
    placeholders: &'a Placeholders,
    times: Sql,
    /// The search as a condition on summaries, if it chooses only environments.
    pub(super) environments: Option<Sql>,
    selected: Sql,
    /// The same events, by [`disjoint`].
    parts: Vec<Sql>,
    /// The condition on `fingerprint` for the groups that compete for the list.
    pub(super) listed: Sql,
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
        [range, times]: [Sql; 2],
    ) -> Result<Self, QueryError> {
        let terms = search_terms(&selection.search, &Labels::new())?;
        let in_range = |own: Sql| sql!("{range} AND {own}", range, own);
        let searched = summaries::conditions(&selection.search, &Labels::new())?;
        Ok(Self {
            selection,
            marks,
            placeholders,
            selected: in_range(condition(&terms, &times)),
            parts: disjoint(terms, &times).into_iter().map(in_range).collect(),
            listed: "true".into(),
            environments: ERRORS.covers(&searched).then(|| all_of(&searched)),
            times: range,
        })
    }

    /// Seeks the exceptions only between these times. The other events of their traces may be outside.
    pub(super) fn narrow(&mut self, from_us: i64, to_us: i64) {
        for condition in self.parts.iter_mut().chain([&mut self.selected]) {
            *condition = sql!(
                "{times} AND {condition}",
                condition = *condition,
                times = between(from_us, to_us)
            );
        }
    }

    /// The condition for the events of some groups.
    pub(super) fn of_groups(&self, groups: &[&str]) -> Sql {
        let merged = self
            .marks
            .merged()
            .filter(|(_, group)| groups.contains(group));
        let names = groups.iter().copied().chain(merged.map(|(name, _)| name));
        sql!(
            "{MAY_BE_EXCEPTION} AND error_fingerprint IN ({names})",
            MAY_BE_EXCEPTION,
            names = Sql::list(names)
        )
    }

    /// The most frequent groups. With `wanted`, its own group comes first, and then those that its reports have joined.
    pub(super) fn groups(&self, wanted: Option<&str>, limit: usize, packing: Packing) -> Sql {
        let carried = exceptions::listed();
        let packed = match (&self.environments, packing) {
            (Some(environments), Packing::All) => sql!(
                "SELECT _all_error_reports(reports) AS reports FROM {table} WHERE {environments}",
                environments,
                table = ERRORS.table(&self.times, None)
            ),
            _ => packed(&self.parts, &carried, packing),
        };
        let options = json!({
            "merged": Value::from_iter(self.marks.merged()),
            "wanted": wanted,
            "origin_us": self.selection.from_us,
            "width_us": self.selection.bucket_us(),
        });
        let wanted = wanted.map(Sql::text);
        sql!(
            "{occurrences}
             SELECT fingerprint, sum(n) AS count, min(first_us) AS first_us, max(last_us) AS last_us,
               max(key0) AS kind, last_value(message ORDER BY last_us, message) AS message, max(culprit) AS culprit,
               array_slice(array_sort(array_agg(DISTINCT key3), 'ASC', 'NULLS LAST'), 1, 20) AS services,
               array_slice(array_sort(array_agg(DISTINCT key2), 'DESC', 'NULLS LAST'), 1, 20) AS releases,
               max(key1) AS without_stack, {trend} AS trend
             FROM (SELECT *, {bucket} AS bucket FROM occurrences) WHERE {listed}
             GROUP BY 1 ORDER BY {first}2 DESC, 1 LIMIT {limit}", limit,
            occurrences = occurrences(&packed, carried.len(), &options),
            trend = trend(),
            bucket = self.selection.bucket("last_us"),
            listed = self.listed,
            first = wanted.map_or_else(Sql::default, |name| sql!("fingerprint = {name} DESC, ", name)),
        )
    }

    fn range(&self) -> Sql {
        between(self.selection.from_us, self.selection.to_us)
    }

    /// SQL for the columns of a summary's rows that are of some groups.
    fn of_summary(&self, columns: &'static str, rows: &Sql, groups: &[&str]) -> Sql {
        sql!(
            "SELECT * FROM (SELECT {group} AS fingerprint, {columns} FROM {rows}) WHERE fingerprint IN ({names})",
            columns,
            group = group_of(self.marks),
            rows = with_naming(rows, self.placeholders),
            names = Sql::list(groups.iter().copied())
        )
    }

    /// The times of some groups by what their events name, whatever the search.
    fn times(&self, groups: &[&str], range: &Sql) -> Sql {
        self.of_summary(
            "key AS named, min_us, max_us",
            &ERROR_TIMES.table(range, None),
            groups,
        )
    }

    /// The `min` or `max` of each group's times in a range, whatever the search.
    pub(super) fn extreme(
        &self,
        aggregate: &'static str,
        groups: &[&str],
        from_us: i64,
        to_us: i64,
    ) -> Sql {
        self.extreme_within(aggregate, groups, &between(from_us, to_us))
    }

    pub(super) fn extreme_within(
        &self,
        aggregate: &'static str,
        groups: &[&str],
        range: &Sql,
    ) -> Sql {
        sql!(
            "SELECT fingerprint, {aggregate}({aggregate}_us) AS value FROM ({times}) GROUP BY 1",
            aggregate,
            times = self.times(groups, range)
        )
    }

    /// The [`Extent`] of some groups.
    pub(super) fn extent(&self, groups: &[&str]) -> Sql {
        sql!(
            "SELECT min(min_us) AS from_us, max(max_us) AS to_us, bool_or(named = 'visitor') AS has_visitors,
               bool_or(named = 'none') AS has_unnamed FROM ({times}) HAVING count(*) > 0",
            times = self.times(groups, &self.range())
        )
    }

    /// The most frequent values of each of [`PLACES`] among the failures of a group, and those of [`JOINED`].
    pub(super) fn places(&self, group: &str, packing: Packing) -> Sql {
        let (carried, range) = (exceptions::places(), self.range());
        let packed = match packing {
            Packing::All => sql!(
                "SELECT reports FROM {table}",
                table = ERROR_PLACES.table(&range, None)
            ),
            Packing::ByTrace => packed(
                &[sql!(
                    "{range} AND {MAY_BE_EXCEPTION}",
                    range,
                    MAY_BE_EXCEPTION
                )],
                &carried,
                packing,
            ),
        };
        let options = json!({
            "merged": Value::from_iter(self.marks.merged()),
            "wanted": group,
            "is_filled": true,
            "width_us": i64::MAX,
        });
        let keys = Vec::from_iter((0..carried.len()).map(|at| sql!("key{at}", at)));
        let fields = (keys.iter().zip(PLACES.into_iter().chain([JOINED])))
            .map(|(key, field)| sql!(" WHEN {key} IS NOT NULL THEN '{field}'", key, field));
        sql!(
            "{occurrences} SELECT * FROM (
               SELECT field, value, CAST(n AS DOUBLE) / max(n) OVER () AS share,
                 row_number() OVER (PARTITION BY field ORDER BY n DESC, value) AS place
               FROM (SELECT CASE{fields} END AS field, coalesce({values}) AS value, sum(n) AS n
                 FROM occurrences WHERE fingerprint = {group} GROUP BY GROUPING SETS ((), ({sets}))))
             WHERE place <= CASE field WHEN '{JOINED}' THEN 20 ELSE {PLACES_MAX} END AND value IS NOT NULL ORDER BY field, place", JOINED, PLACES_MAX,
            occurrences = occurrences(&packed, carried.len(), &options),
            fields = Sql::join(fields, ""),
            values = Sql::join(&keys, ", "),
            group = Sql::text(group),
            sets = Sql::join(&keys, "), (")
        )
    }

    /// The users that the exceptions of some groups name in these environments.
    pub(super) fn users(&self, groups: &[&str], environments: &Sql) -> Sql {
        let table = ERROR_USERS.table(&self.range(), None);
        self.of_summary(
            "actor_id AS who",
            &sql!("{table} WHERE {environments}", table, environments),
            groups,
        )
    }

    /// The persons of those that name only an anonymous id.
    pub(super) fn visitors(&self, groups: &[&str]) -> Sql {
        let [user, _] = naming(self.placeholders);
        sql!(
            "SELECT {group} AS fingerprint, person_id AS who FROM events WHERE {selected} AND anonymous_id IS NOT NULL AND NOT {user} AND {own}",
            user,
            group = group_of(self.marks),
            selected = self.selected,
            own = self.of_groups(groups)
        )
    }

    /// The traces of those that name no person; null for those without one.
    pub(super) fn unnamed(&self, groups: &[&str], environments: &Sql) -> Sql {
        let all = unnamed(self.placeholders, &self.range());
        self.of_summary(
            "trace",
            &sql!("({all}) WHERE {environments}", all, environments),
            groups,
        )
    }

    /// SQL that joins a column `trace` with the persons `other` of its events that meet a condition.
    pub(super) fn join_persons(&self, condition: &Sql) -> Sql {
        sql!(
            "LEFT JOIN (SELECT trace_id, person_id AS other FROM events WHERE {range} AND {condition}
               AND trace_id IS NOT NULL AND (actor_id IS NOT NULL OR anonymous_id IS NOT NULL)) AS known ON trace = trace_id", condition,
            range = self.range()
        )
    }

    /// Each group's persons within the search, who are named by the exception or else by another event of its trace.
    pub(super) fn affected(&self, groups: &[&str]) -> Sql {
        let all = self.parts.iter().map(|part| {
            sql!(
                "SELECT fingerprint, coalesce(own, other) AS who FROM (
                   SELECT DISTINCT {group} AS fingerprint, trace_id AS trace, person_id AS own FROM events WHERE {part} AND {own}) AS reports {join}", part,
                group = group_of(self.marks),
                own = self.of_groups(groups),
                join = self.join_persons(&"true".into())
            )
        });
        Sql::join(all, " UNION ALL ")
    }

    /// The newest events of a group.
    pub(super) fn recent(&self, group: &str) -> Sql {
        sql!(
            "SELECT timestamp, id, event_type, event_source, service_name, service_version, error_type, {message} AS error_message,
               error_stack, data, trace_id, span_id, http_path, os_name, {VISITOR_SYSTEM} AS visitor_system, {context}
             FROM events WHERE {selected} AND {own} ORDER BY timestamp DESC, id DESC LIMIT 20", VISITOR_SYSTEM,
            message = message("error_message"),
            context = Sql::join(CONTEXT, ", "),
            selected = self.selected,
            own = self.of_groups(&[group])
        )
    }

    /// The context of each trace, from its earliest request or page that has the value.
    pub(super) fn contexts(&self, traces: &[&str]) -> Sql {
        let first = CONTEXT.map(|column| {
            sql!("first_value({column} ORDER BY timestamp, id) FILTER (WHERE {column} IS NOT NULL) AS {column}", column)
        });
        sql!(
            "SELECT trace_id, {first}, first_value({VISITOR_SYSTEM} ORDER BY timestamp, id) FILTER (WHERE {VISITOR_SYSTEM} IS NOT NULL)
               AS visitor_system FROM events WHERE {times} AND trace_id IN ({ids})
               AND (session_id IS NOT NULL OR is_request) GROUP BY 1", VISITOR_SYSTEM,
            first = Sql::join(first, ", "),
            times = whole::around(self.selection.from_us, self.selection.to_us),
            ids = Sql::list(traces.iter().copied())
        )
    }

    /// The newest of some events.
    pub(super) fn newest(&self, events: &Sql, is_selected: bool) -> Sql {
        sql!(
            "SELECT timestamp, error_fingerprint AS fingerprint, {MICROS} AS value FROM events
             WHERE {among} AND error_fingerprint IS NOT NULL AND {events} ORDER BY timestamp DESC LIMIT 1", MICROS, events,
            among = if is_selected { self.selected.clone() } else { MAY_BE_EXCEPTION.into() }
        )
    }
}
