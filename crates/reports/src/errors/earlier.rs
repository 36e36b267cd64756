//! Conditions for the fingerprints of earlier releases.

use std::collections::BTreeSet;

use watershed_grouping::fingerprints_in;
use watershed_query::fingerprint::named_value_sql;
use watershed_schema::sql;
use watershed_schema::sql::Sql;

/// Lets the fingerprints that a condition names select by earlier values, while groups keep their current ones.
pub(super) fn with_earlier_values(condition: &Sql) -> Sql {
    let names = BTreeSet::from_iter(fingerprints_in(condition).map(str::to_owned));
    if names.is_empty() {
        return condition.clone();
    }
    let value = sql!(
        "coalesce({named}, error_fingerprint)",
        named = named_value_sql(&names)
    );
    condition.substitute("\"error_fingerprint\"", &value)
}

/// The condition for the events that had a fingerprint in an earlier release.
pub(super) fn having_had(fingerprint: &str) -> Sql {
    let value = named_value_sql(&BTreeSet::from([fingerprint.to_owned()]));
    sql!("{value} IS NOT NULL", value)
}
