//! Conditions on a whole trace or session: each term of a search may be met by another of its events.

use std::collections::BTreeMap;

use watershed_query::{QueryError, SearchTerm, search_terms};
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_traces::Scope;

use crate::selection::between;

/// The time around a range in which the other events of a trace or a session count.
pub(crate) const MARGIN_US: i64 = 3_600_000_000;
/// The scans for the terms of one search.
const SCANS_MAX: usize = 3;

/// The SQL condition for the times of those events.
pub(crate) fn around(from_us: i64, to_us: i64) -> Sql {
    between(from_us - MARGIN_US, to_us + MARGIN_US)
}

/// The values of the column `key` that have an event for each of the conditions.
pub(crate) fn having(key: &'static str, conditions: &[&Sql], times: &Sql) -> Sql {
    let any = Sql::join(conditions, ") OR (");
    let each = Sql::join(conditions, ") AND bool_or(");
    sql!(
        "SELECT {key} FROM events WHERE {times} AND {key} IS NOT NULL AND (({any})) GROUP BY 1 HAVING bool_or({each})",
        key,
        times,
        any,
        each
    )
}

/// The SQL condition for the events whose trace or session matches a search. `None` if the search
/// needs only one event, which is faster to find.
pub(crate) fn condition(
    key: &'static str,
    search: &str,
    times: &Sql,
) -> Result<Option<Sql>, QueryError> {
    let terms = search_terms(search, &BTreeMap::new())?;
    if let []
    | [
        SearchTerm {
            is_negated: false, ..
        },
    ] = terms[..]
    {
        return Ok(None);
    }
    let [wanted, unwanted] = [false, true].map(|is_negated| {
        let some = terms.iter().filter(|term| term.is_negated == is_negated);
        Vec::from_iter(some.map(|term| &term.condition))
    });
    let mut conditions = Vec::new();
    // With a scan for each term, the engine can start with the keys of a rare one.
    let scans = wanted.chunks(wanted.len().div_ceil(SCANS_MAX).max(1));
    let keys = scans.map(|some| having(key, some, times));
    let keys = keys.reduce(|all, next| {
        sql!(
            "SELECT {key} FROM ({all}) WHERE {key} IN ({next})",
            key,
            all,
            next
        )
    });
    conditions.extend(keys.map(|keys| sql!("{key} IN ({keys})", key, keys)));
    if !unwanted.is_empty() {
        let any = sql!("({any})", any = Sql::join(unwanted, ") OR ("));
        conditions.push(sql!(
            "{key} NOT IN ({keys})",
            key,
            keys = having(key, &[&any], times)
        ));
    }
    Ok(Some(Sql::join(conditions, " AND ")))
}

/// The spans of the traces that match the scope's search as a whole.
pub fn traces(mut scope: Scope) -> Result<Scope, QueryError> {
    let times = around(scope.from_us, scope.to_us);
    if let Some(whole) = condition("trace_id", &scope.search, &times)? {
        scope.search.clear();
        scope.conditions.push(whole);
    }
    Ok(scope)
}
