//! The positions of the fields in a line of an access log.

use std::borrow::Cow;

use watershed_schema::Column;

use crate::json;
use crate::normalize::UrlParts;

/// The text of a field without a value.
pub(super) const ABSENT: &str = "-";

pub(super) struct Fields<'a> {
    /// Slices of the line. That of `http_path` has the query too.
    pub(super) raw: Vec<(Column, &'a str)>,
    /// Whether the slices are values of JSON.
    pub(super) is_json: bool,
    /// Of the duration.
    pub(super) units_per_ms: f64,
}

impl<'a> Fields<'a> {
    pub(super) fn text(&self, raw: &'a str) -> Cow<'a, str> {
        let string = self.is_json.then(|| json::string(raw)).flatten();
        string.unwrap_or(raw.into())
    }

    /// The slice that has a column's value, and its replacement without that value.
    pub(super) fn blanked(&self, column: Column) -> Option<(&'a str, String)> {
        let field = match column {
            Column::HttpQuery => Column::HttpPath,
            Column::StatusCode => Column::HttpStatus,
            other => other,
        };
        let (_, raw) = *self.raw.iter().find(|(of, _)| *of == field)?;
        let text = self.text(raw);
        let query = || UrlParts::of(&text).query.unwrap_or_default();
        let left = match column {
            Column::HttpPath => query(),
            Column::HttpQuery => text.split_once('?')?.0,
            _ => ABSENT,
        };
        let left = if self.is_json {
            json::quoted(left)
        } else {
            left.to_owned()
        };
        Some((raw, left))
    }
}
