//! Writes values into SQL.

/// The function for the search of a policy. It reads stored values alone, so a rule never gains rows.
pub const STORED_SEARCH: &str = "_stored_search";
/// The same for rows that are dropped or deleted. It also spares those that a list excludes.
pub const DESTRUCTIVE_SEARCH: &str = "_destructive_search";

/// A text as a string literal. Only the quote is escaped, as the standard has it.
#[must_use]
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
