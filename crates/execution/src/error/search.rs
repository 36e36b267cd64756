//! The error of a search that ran out of time.

use chrono::{DateTime, SecondsFormat};

/// A search reached its deadline after it had covered a part of the time range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the search reached its deadline: it searched {direction} to {time}, and {rows} rows match timestamp {covered} '{time}'; to continue, add the condition timestamp {operator} '{time}'",
    direction = if self.is_descending { "back" } else { "forward" },
    covered = if self.is_descending { ">=" } else { "<=" },
    operator = if self.is_descending { '<' } else { '>' },
    time = rfc3339(self.searched_to_us)
)]
pub struct SearchIncomplete {
    /// The result is complete up to and including this time, in microseconds since the epoch.
    pub searched_to_us: i64,
    /// Whether the search went from new to old.
    pub is_descending: bool,
    /// Rows returned before this error.
    pub rows: usize,
}

fn rfc3339(us: i64) -> String {
    let time = DateTime::from_timestamp_micros(us);
    time.map_or_else(
        || us.to_string(),
        |time| time.to_rfc3339_opts(SecondsFormat::Micros, true),
    )
}
