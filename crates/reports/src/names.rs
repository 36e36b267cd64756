//! The names that events have: for the APIs of other tracing systems, and for agents.

use watershed_panels::Labels;
use watershed_query::QueryError;
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_traces::Scope;
use watershed_traces::span::{Names, UNKNOWN_SERVICE};

use crate::summaries::{self, NAMES, SPAN_NAMES, Wanted};

const NAMES_MAX: usize = 10_000;

/// SQL for the number `n` and the `latest` time of the events of a search, by their type, service and name.
pub fn names_sql(times: &Sql, search: &str) -> Result<Sql, QueryError> {
    let wanted = Wanted {
        times,
        length_us: 0,
        conditions: &summaries::conditions(search, &Labels::new())?,
        values: &[],
        bucket_us: None,
    };
    let rows = NAMES.read_or_events(&wanted, true);
    let latest = if rows.is_summary {
        "latest"
    } else {
        "timestamp"
    };
    Ok(sql!(
        "SELECT event_type, service_name, event_name, {n} AS n, max({latest}) AS latest FROM {from} GROUP BY 1, 2, 3",
        latest,
        n = rows.count(),
        from = rows.from
    ))
}

/// The statement for [`Names::read`].
#[must_use]
pub fn span_names_sql(names: Names, scope: &Scope) -> Sql {
    let (column, absent, kind) = match names {
        Names::Services => ("service_name", UNKNOWN_SERVICE, ""),
        Names::Operations => ("event_name", "", ""),
        Names::OperationsWithKinds => ("event_name", "", ", span_kind"),
    };
    sql!(
        "SELECT DISTINCT coalesce({column}, '{absent}') AS name{kind} FROM {rows} \
         ORDER BY name{kind} LIMIT {NAMES_MAX}",
        column,
        absent,
        kind,
        NAMES_MAX,
        rows = SPAN_NAMES.of_scope(scope, None)
    )
}
