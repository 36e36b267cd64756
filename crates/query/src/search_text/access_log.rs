//! Hides the columns of access logs from policies and deletions, because releases up to 0.1.4 left them empty.

use watershed_schema::access_log::{COLUMNS, CONDITION};

/// The computed columns that are null without them.
const COMPUTED: [&str; 4] = [
    "http_route",
    "browser_name",
    "browser_version",
    "referrer_host",
];

/// A condition on a column that does not match a value from the line of an access log.
pub(super) fn hidden(column: &str, condition: String) -> String {
    if COMPUTED.contains(&column) || COLUMNS.iter().any(|own| own.name() == column) {
        format!("(({condition}) AND NOT ({CONDITION}))")
    } else {
        condition
    }
}

/// SQL for `is_crawler`, which is false without a user agent.
pub(super) fn is_crawler() -> String {
    format!("(is_crawler AND NOT ({CONDITION}))")
}
