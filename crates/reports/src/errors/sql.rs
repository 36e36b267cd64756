//! The statements behind error groups.

use watershed_grouping::{EARLIER_RELEASES, MESSAGE_TYPE, REPORT_GAP_US, is_earlier};
use watershed_panels::Labels;
use watershed_query::{QueryError, SearchTerm, search_terms};
use watershed_schema::sql::literal;

use super::Marks;
use crate::selection::{MICROS, Selection, between, list, trend};
use crate::whole;

/// Discards most events before their stack traces are parsed.
const MAY_BE_EXCEPTION: &str =
    "(error_stack IS NOT NULL OR error_type IS NOT NULL AND error_message IS NOT NULL
    OR event_source = 'sentry' AND event_name = 'message' AND log_level IN ('error', 'fatal'))";
/// Of those events, the messages that Sentry's SDKs have captured.
const IS_MESSAGE: &str = "event_source = 'sentry' AND event_name = 'message'";
/// The columns that mostly the first span of a trace has, and not the one that failed.
const OF_TRACE: &str =
    "person_id person group_id group actor_id actor_name anonymous_id session_id";
/// The report whose group an occurrence belongs to.
const LEADING: &str = "ORDER BY precedence DESC, end_us DESC, own";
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

/// The table `occurrences`: each failure with its group, its `culprit` and the `carried` values as `key0` and on.
///
/// `watershed_grouping::Failures` joins the reports. One reporter is each logger, all requests, the children of a
/// span, and Sentry's SDK. The first aggregate joins nothing, but its states are cached.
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
    let (read, led) = (
        each(&|at, value| format!(", max({value}) AS key{at}")),
        each(&|at, _| format!(", first_value(key{at} {LEADING}) AS key{at}")),
    );
    format!(
        "WITH reports AS (
           SELECT coalesce({}, '') AS own, service_name, trace_id, id, {MICROS} AS start_us, span_kind, max(span_id) AS span_id,
             max(CASE WHEN span_kind IN ('server', 'consumer') THEN '' WHEN event_type = 'trace' THEN coalesce(parent_id, id)
               WHEN event_source = 'sentry' THEN event_name
               ELSE concat(event_type, log_logger, CASE WHEN log_message IS NULL THEN '' ELSE ' line' END) END) AS reporter,
             max(TRY_CAST(least(greatest(duration_ms, 0), 1e12) * 1000 AS BIGINT)) AS duration_us, count(duration_ms) AS timed,
             max(left({}, 300)) AS message, max(left(exception_culprit(error_stack), 300)) AS culprit,
             max(CASE WHEN json_get(attributes, 'error.fingerprint') IS NOT NULL THEN 4 ELSE 0 END
               + CASE WHEN error_stack IS NOT NULL THEN 2 ELSE 0 END + CASE WHEN event_type <> 'trace' THEN 1 ELSE 0 END) AS precedence{read}
           FROM events WHERE {condition} GROUP BY 1, 2, 3, 4, 5, 6),
         numbered AS (
           SELECT *, _failure_number(scope, span_kind, reporter, own, message, culprit, span_id, start_us, end_us)
               OVER (ORDER BY scope, end_us, start_us DESC, id ROWS CURRENT ROW) AS failure
           FROM (SELECT *, concat(coalesce(trace_id, id), CASE WHEN own = '' THEN '-' ELSE ' ' END, service_name) AS scope,
             start_us + CASE WHEN timed = 0 AND span_kind IS NOT NULL THEN {REPORT_GAP_US} ELSE duration_us END AS end_us FROM reports)),
         occurrences AS (
           SELECT first_value(own {LEADING}) AS fingerprint, string_agg(own, ' ') AS members, max(service_name) AS service_name,
             min(start_us) AS first_us, max(start_us) AS last_us, first_value(culprit {LEADING}) AS culprit,
             coalesce(first_value(message {LEADING}), max(message)) AS message{led}
           FROM numbered GROUP BY failure)",
        group_of(marks),
        message()
    )
}

fn message() -> String {
    format!("CASE WHEN {IS_MESSAGE} THEN log_message ELSE error_message END")
}

/// SQL for the fingerprints of an event in earlier releases, and the condition that one is among `names`.
/// Each starts with a space, because as a constant it would replace the value of `error_fingerprint`.
fn earlier(names: &[&str]) -> (String, String) {
    let values = EARLIER_RELEASES.map(|release| {
        format!(
            "concat(' ', _earlier_fingerprint(error_type, error_message, error_stack, '{release}'))"
        )
    });
    let names = Vec::from_iter(names.iter().map(|name| literal(&format!(" {name}")))).join(", ");
    let conditions = values
        .each_ref()
        .map(|value| format!("{value} IN ({names})"));
    (
        values.join(" || "),
        format!("({})", conditions.join(" OR ")),
    )
}

/// The groups of the events that had one of these fingerprints, the most frequent first.
pub(super) fn successors(names: &[&str], from_us: i64, to_us: i64) -> String {
    let (values, is_named) = earlier(names);
    format!(
        "SELECT coalesce(error_fingerprint, '') AS fingerprint, {values} AS earlier, count(*) AS n FROM events
         WHERE {} AND {MAY_BE_EXCEPTION} AND {is_named} GROUP BY 1, 2 ORDER BY 3 DESC, 1 LIMIT 50000",
        between(from_us, to_us)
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
        let without_stack = format!(
            "CASE WHEN {IS_MESSAGE} AND error_stack IS NOT NULL
               THEN exception_fingerprint('{MESSAGE_TYPE}', concat(log_logger, ' ', log_template(log_message)), '') END"
        );
        let carried = [
            "left(error_type, 200)",
            &without_stack,
            "left(service_version, 512)",
        ];
        let wanted = wanted.map(literal);
        format!(
            "{}
             SELECT fingerprint, count(*) AS count, min(first_us) AS first_us, max(last_us) AS last_us,
               max(key0) AS kind, last_value(message ORDER BY last_us, message) AS message, max(culprit) AS culprit,
               array_slice(array_sort(array_agg(DISTINCT left(service_name, 512)), 'ASC', 'NULLS LAST'), 1, 20) AS services,
               array_slice(array_sort(array_agg(DISTINCT key2), 'DESC', 'NULLS LAST'), 1, 20) AS releases,
               max(key1) AS without_stack, {} AS trend
             FROM (SELECT *, 1 AS n, {} AS bucket FROM occurrences WHERE {})
             GROUP BY 1 ORDER BY {}2 DESC, 1 LIMIT {limit}",
            occurrences(&self.selected, self.marks, &carried.map(str::to_owned)),
            trend(),
            self.selection.bucket("last_us"),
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
            "SELECT timestamp, id, event_type, event_source, service_name, service_version, error_type, {} AS error_message,
               error_stack, data, trace_id, span_id, http_path, {}
             FROM events WHERE {} AND {} ORDER BY timestamp DESC, id DESC LIMIT 20",
            message(),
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

    /// The newest event of a group, which a link can name by an earlier fingerprint.
    pub(super) fn newest(&self, group: &str, is_selected: bool) -> String {
        let events = match is_earlier(group) {
            true => earlier(&[group]).1,
            false => self.of_groups(&[group]),
        };
        format!(
            "SELECT timestamp, error_fingerprint AS fingerprint, {MICROS} AS value FROM events
             WHERE {} AND error_fingerprint IS NOT NULL AND {events} ORDER BY timestamp DESC LIMIT 1",
            if is_selected { &self.selected } else { MAY_BE_EXCEPTION }
        )
    }
}
