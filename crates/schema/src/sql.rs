//! Writes values into SQL.

/// A text as a string literal. Only the quote is escaped, as the standard has it.
#[must_use]
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
