//! The statements behind error groups.

use watershed_panels::Labels;
use watershed_query::{QueryError, SearchTerm, search_terms};
use watershed_schema::sql::literal;

use super::Marks;
use crate::selection::{MICROS, Selection, between, list, trend};
use crate::whole;

/// Discards most events before their stack traces are parsed.
const MAY_BE_EXCEPTION: &str =
    "(error_stack IS NOT NULL OR error_type IS NOT NULL AND error_message IS NOT NULL)";
const FORMER: &str = "_former_fingerprint(error_type, error_message, error_stack)";
/// The columns that mostly the first span of a trace has, and not the one that failed.
const OF_TRACE: &str =
    "person_id person group_id group actor_id actor_name anonymous_id session_id";
/// The report whose group an occurrence belongs to.
const LEADING: &str = "ORDER BY has_stack DESC, is_logged DESC, own";
/// Where an exception happened for the visitor.
pub(super) const CONTEXT: [&str; 7] = [
    "session_id",
    "http_url",
    "http_route",
    "browser_name",
    "browser_version",
    "os_name",
    "device_type",
];

/// The SQL condition for the exceptions of a search. A term about the person or the session may be met
/// by any event of the trace within `times`.
pub(crate) fn condition(
    search: &str,
    variables: &Labels,
    times: &str,
) -> Result<String, QueryError> {
    let is_of_trace = |field: &String| {
        OF_TRACE
            .split(' ')
            .any(|name| field.split('.').next() == Some(name))
    };
    let part = |term: &SearchTerm| {
        let mut own = term.condition.clone();
        if term.fields.iter().all(is_of_trace) {
            let traces = whole::having("trace_id", &[&own], times);
            own = format!("({own}) OR coalesce(trace_id, '') IN ({traces})");
        }
        format!(
            "({own}){}",
            if term.is_negated { " IS NOT TRUE" } else { "" }
        )
    };
    let terms = search_terms(search, variables)?;
    let parts = terms.iter().map(part).chain([MAY_BE_EXCEPTION.to_owned()]);
    Ok(Vec::from_iter(parts).join(" AND "))
}

/// The table `occurrences`: each failure with its group, its number `n` and the `carried` values as `key0` and on.
///
/// Within a trace and service, each logger counts on its own, as do the requests; other spans are one report. Reports
/// with the same message are one failure, except in a page, whose trace lasts as long as it is open.
/// Events without a fingerprint are in the group `''`: a condition would compute all fingerprints again.
pub(crate) fn occurrences(condition: &str, marks: &Marks, carried: &[String]) -> String {
    let each = |write: &dyn Fn(usize, &String) -> String| {
        String::from_iter(
            carried
                .iter()
                .enumerate()
                .map(|(at, value)| write(at, value)),
        )
    };
    let (read, kept, led) = (
        each(&|at, value| format!(", max({value}) AS key{at}")),
        each(&|at, _| format!(", max(key{at}) AS key{at}")),
        each(&|at, _| format!(", first_value(key{at} {LEADING}) AS key{at}")),
    );
    format!(
        "WITH reporters AS (
           SELECT coalesce({}, '') AS own, service_name, coalesce(trace_id, id) AS request,
             CASE WHEN event_type <> 'trace' THEN concat(event_type, log_logger, CASE WHEN log_message IS NULL THEN '' ELSE ' line' END)
               WHEN span_kind IN ('server', 'consumer') THEN '' END AS reporter,
             count(*) AS n, min({MICROS}) AS first_us, max({MICROS}) AS last_us, max(left(error_message, 300)) AS message,
             bool_or(error_stack IS NOT NULL) AS has_stack, bool_or(event_type = 'snippet') AS is_of_page{read}
           FROM events WHERE {condition} GROUP BY 1, 2, 3, 4),
         reports AS (
           SELECT own, service_name, request, max(CASE WHEN reporter IS NULL THEN 1 ELSE n END) AS n,
             min(first_us) AS first_us, max(last_us) AS last_us, max(message) AS message, bool_or(has_stack) AS has_stack,
             bool_or(is_of_page) AS is_of_page, bool_or(coalesce(reporter, '') <> '') AS is_logged{kept}
           FROM reporters GROUP BY 1, 2, 3),
         occurrences AS (
           SELECT service_name, request, CASE WHEN is_of_page OR own = '' OR coalesce(message, '') = '' THEN own
               ELSE concat(' ', message) END AS failure,
             first_value(own {LEADING}) AS fingerprint, string_agg(own, ' ') AS members, max(n) AS n,
             min(first_us) AS first_us, max(last_us) AS last_us, max(message) AS message{led}
           FROM reports GROUP BY 1, 2, 3)",
        group_of(marks)
    )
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

/// The statements of one request.
pub(super) struct Statements<'a> {
    pub(super) selection: &'a Selection,
    pub(super) marks: &'a Marks,
    selected: String,
}

impl<'a> Statements<'a> {
    pub(super) fn new(selection: &'a Selection, marks: &'a Marks) -> Result<Self, QueryError> {
        let Selection { from_us, to_us, .. } = *selection;
        let own = condition(
            &selection.search,
            &Labels::new(),
            &whole::around(from_us, to_us),
        )?;
        Ok(Self {
            selection,
            marks,
            selected: format!("{} AND {own}", between(from_us, to_us)),
        })
    }

    /// The condition for the events of some groups.
    fn of_groups(&self, groups: &[&str]) -> String {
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
    pub(super) fn groups(&self, wanted: Option<&str>, limit: usize) -> String {
        let former = if self.marks.has_former() {
            FORMER
        } else {
            "CAST(NULL AS TEXT)"
        };
        let carried = [
            "left(error_type, 200)",
            "left(exception_culprit(error_stack), 300)",
            "left(service_version, 512)",
            former,
        ];
        let wanted = wanted.map(literal);
        format!(
            "{}
             SELECT fingerprint, sum(n) AS count, min(first_us) AS first_us, max(last_us) AS last_us,
               max(key0) AS kind, last_value(message ORDER BY last_us, message) AS message, max(key1) AS culprit,
               array_slice(array_sort(array_agg(DISTINCT left(service_name, 512)), 'ASC', 'NULLS LAST'), 1, 20) AS services,
               array_slice(array_sort(array_agg(DISTINCT key2), 'DESC', 'NULLS LAST'), 1, 20) AS releases,
               array_slice(array_sort(array_agg(DISTINCT key3)), 1, 100) AS former, {} AS trend
             FROM (SELECT *, {} AS bucket FROM occurrences WHERE {})
             GROUP BY 1 ORDER BY {}2 DESC, 1 LIMIT {limit}",
            occurrences(&self.selected, self.marks, &carried.map(str::to_owned)),
            trend(),
            self.selection.bucket("first_us"),
            (wanted.as_ref()).map_or("true".to_owned(), |name| format!("contains(members, {name})")),
            wanted.map_or_else(String::new, |name| format!("fingerprint = {name} DESC, ")),
        )
    }

    /// The `min` or `max` of each group's times in a range, whatever the search. `CASE` keeps the list of
    /// groups out of the scan, whose cached states then serve every list.
    pub(super) fn extreme(
        &self,
        aggregate: &str,
        groups: &[&str],
        from_us: i64,
        to_us: i64,
    ) -> String {
        format!(
            "SELECT fingerprint, {aggregate}(value) AS value FROM (
               SELECT {} AS fingerprint, value FROM (
                 SELECT error_fingerprint, {aggregate}({MICROS}) AS value FROM events
                 WHERE {} AND {MAY_BE_EXCEPTION} GROUP BY 1))
             WHERE CASE WHEN value IS NOT NULL THEN fingerprint IN ({}) END GROUP BY 1",
            group_of(self.marks),
            between(from_us, to_us),
            list(groups.iter().copied())
        )
    }

    /// The table `affected`: each group's persons, who are named by the exception or else by another event of its trace.
    fn affected(&self, groups: &[&str]) -> String {
        format!(
            "WITH reports AS (
               SELECT DISTINCT {} AS fingerprint, trace_id, person_id AS own FROM events WHERE {} AND {}),
             affected AS (
               SELECT fingerprint, coalesce(own, other) AS who FROM reports LEFT JOIN (
                 SELECT trace_id, person_id AS other FROM events
                 WHERE {} AND (actor_id IS NOT NULL OR anonymous_id IS NOT NULL)) AS known
               ON reports.trace_id = known.trace_id)",
            group_of(self.marks),
            self.selected,
            self.of_groups(groups),
            between(self.selection.from_us, self.selection.to_us)
        )
    }

    pub(super) fn person_counts(&self, groups: &[&str]) -> String {
        let affected = self.affected(groups);
        format!(
            "{affected} SELECT fingerprint, count(DISTINCT who) AS value FROM affected GROUP BY 1"
        )
    }

    pub(super) fn person_ids(&self, group: &str) -> String {
        let affected = self.affected(&[group]);
        format!(
            "{affected} SELECT DISTINCT who FROM affected WHERE who IS NOT NULL ORDER BY 1 LIMIT 20"
        )
    }

    /// The newest events of a group.
    pub(super) fn recent(&self, group: &str) -> String {
        format!(
            "SELECT timestamp, id, event_type, service_name, service_version, error_type, error_message,
               error_stack, data, trace_id, span_id, http_path, {}
             FROM events WHERE {} AND {} ORDER BY timestamp DESC, id DESC LIMIT 20",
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
            "SELECT trace_id, {} FROM events WHERE {} AND trace_id IN ({})
               AND (session_id IS NOT NULL OR is_request) GROUP BY 1",
            first.join(", "),
            whole::around(self.selection.from_us, self.selection.to_us),
            list(traces.iter().copied())
        )
    }

    /// The newest event of a group at any time. A link can have the fingerprint of release 0.1.2.
    pub(super) fn newest(&self, group: &str) -> String {
        format!(
            "SELECT timestamp, error_fingerprint AS fingerprint, {MICROS} AS value FROM events
             WHERE {MAY_BE_EXCEPTION} AND error_fingerprint IS NOT NULL AND ({} OR {FORMER} = {})
             ORDER BY timestamp DESC LIMIT 1",
            self.of_groups(&[group]),
            literal(group)
        )
    }
}
