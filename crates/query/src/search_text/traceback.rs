//! Hides the exception in a log line's message from policies and deletions, because releases up to 0.1.4 did not read it.

use watershed_schema::Column;
use watershed_schema::conventions::ATTRIBUTES;

const COLUMNS: [Column; 3] = [Column::ErrorType, Column::ErrorMessage, Column::ErrorStack];

/// A condition on a column that does not match such an exception. Only its matches have their attributes read.
pub(super) fn hidden(column: &str, condition: String) -> String {
    if column != "error_fingerprint" && COLUMNS.iter().all(|own| own.name() != column) {
        return condition;
    }
    let names = ATTRIBUTES.iter().filter(|(_, own)| COLUMNS.contains(own));
    let unsent = names.map(|(name, _)| format!(" AND json_get(attributes, '{name}') IS NULL"));
    format!(
        "CASE WHEN {condition} THEN (event_type = 'log' AND (event_source = 'sentry' AND event_name = 'log' \
         OR event_source = 'otel'{})) IS NOT TRUE END",
        String::from_iter(unsent)
    )
}
