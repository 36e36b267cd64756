//! The time at which alert rules see an event (`docs/reference/alerts.md#late-events`).

use crate::deleted_rows::IMPORT_PREFIX;

/// Whether a `workflow_id` is that of an import.
#[must_use]
pub fn is_import(workflow_id: &str) -> bool {
    workflow_id.starts_with(IMPORT_PREFIX)
}

/// SQL for the events that no import brought.
#[must_use]
pub fn not_imported_sql() -> String {
    format!("starts_with(workflow_id, '{IMPORT_PREFIX}') IS NOT TRUE")
}

/// The later of an event's own time and its arrival. Imported events are history, and keep their own.
#[must_use]
pub fn at_us(timestamp_us: i64, arrived_us: Option<i64>, is_imported: bool) -> i64 {
    match arrived_us {
        Some(arrived_us) if !is_imported => timestamp_us.max(arrived_us),
        _ => timestamp_us,
    }
}
