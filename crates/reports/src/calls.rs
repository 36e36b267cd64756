//! The statements that services send to databases, and the hosts that they call (`docs/reference/traces.md`).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_panels::term;
use watershed_query::QueryError;
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_supervision::boxed;
use watershed_traces::Scope;

use crate::Reader;
use crate::summaries::CALLS;

const LISTED_MAX: usize = 200;

/// The outgoing calls of a time range.
#[derive(Debug, Serialize, JsonSchema)]
pub struct OutgoingCalls {
    /// Up to 200, those with the most time first.
    groups: Vec<Group>,
    /// The number of further groups.
    groups_omitted: usize,
}

/// The calls of one service with one statement, or to one host. Counts include those that sampling has dropped.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "OutgoingCallGroup")]
struct Group {
    service: String,
    /// The `db_system`; null for a host.
    database: Option<String>,
    /// The `db_template`, or else the `called_host`.
    name: String,
    calls: f64,
    errors: f64,
    /// The stored spans that the figures come from.
    spans: u64,
    /// The sum of the durations. Null if no call has one, as is the percentile.
    total_ms: Option<f64>,
    p95_ms: Option<f64>,
    /// The calls for each request of the service; null if it has none.
    per_request: Option<f64>,
    /// A search for the spans.
    #[serde(default)]
    search: String,
    #[serde(skip_serializing)]
    #[schemars(skip)]
    groups: usize,
}

impl Reader {
    /// The outgoing calls of a scope without a search. With a `database`, only those to this system.
    #[boxed]
    pub async fn calls(&self, scope: &Scope, database: &str) -> Result<OutgoingCalls, QueryError> {
        let is_listed = match database {
            "" => "name IS NOT NULL".into(),
            _ => sql!("database = {system}", system = Sql::text(database)),
        };
        let statement = sql!(
            "SELECT *, count(*) OVER () AS groups FROM (
               SELECT service, database, name, calls, errors, spans, total_ms, p95_ms,
                 calls / nullif(sum(requests) OVER (PARTITION BY service), 0) AS per_request
               FROM (SELECT service_name AS service, db_system AS database, coalesce(db_template, called_host) AS name,
                   sum(weight) AS calls, sum(failed) AS errors, sum(n) AS spans, exact_sum(total_ms) AS total_ms,
                   _percentile_of(95, durations) AS p95_ms, sum(CASE WHEN is_request THEN weight END) AS requests
                 FROM {rows} AND service_name IS NOT NULL GROUP BY 1, 2, 3))
             WHERE {is_listed} ORDER BY total_ms DESC NULLS LAST, service, database, name LIMIT {LISTED_MAX}", is_listed, LISTED_MAX,
            rows = CALLS.of_scope(scope, None)
        );
        let mut groups: Vec<Group> = self.select(statement).await?;
        for group in &mut groups {
            let own = match &group.database {
                Some(system) => vec![("db_system", system), ("db_template", &group.name)],
                None => vec![("called_host", &group.name)],
            };
            let own = own
                .into_iter()
                .map(|(field, value)| (field, value.as_str()));
            let places = scope.places().filter(|(field, _)| *field != "service_name");
            let all = [("service_name", group.service.as_str())]
                .into_iter()
                .chain(places)
                .chain(own);
            group.search =
                Vec::from_iter(all.map(|(field, value)| term(field, Some(value)))).join(" ");
        }
        Ok(OutgoingCalls {
            groups_omitted: groups.first().map_or(0, |one| one.groups - groups.len()),
            groups,
        })
    }
}
