//! Conditions for the fingerprints of earlier releases.

use std::collections::BTreeSet;

use watershed_grouping::fingerprints_in;
use watershed_query::fingerprint::named_value_sql;

/// Lets the fingerprints that a condition names select by earlier values, while groups keep their current ones.
pub(super) fn with_earlier_values(condition: &str) -> String {
    let names = BTreeSet::from_iter(fingerprints_in(condition).map(str::to_owned));
    if names.is_empty() {
        return condition.to_owned();
    }
    let value = format!("coalesce({}, error_fingerprint)", named_value_sql(&names));
    let parts = condition
        .split('\'')
        .enumerate()
        .map(|(at, part)| match at % 2 {
            0 => part.replace("\"error_fingerprint\"", &value),
            _ => part.to_owned(),
        });
    Vec::from_iter(parts).join("'")
}

/// The condition for the events that had a fingerprint in an earlier release.
pub(super) fn having_had(fingerprint: &str) -> String {
    let value = named_value_sql(&BTreeSet::from([fingerprint.to_owned()]));
    format!("{value} IS NOT NULL")
}
