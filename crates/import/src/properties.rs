//! Writes fields as a JSON object, and gives the cells of CSV their types.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;

use crate::error::Error;
use crate::number::{self, Decimal, Evidence};
use crate::record::{Field, Kind, Reading};

/// The rule for the cells of a column.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Style {
    /// `None` if only plain integers are numbers.
    decimal: Option<Decimal>,
    has_numbers: bool,
}

/// The styles of the columns of a file.
#[derive(Debug, Default)]
pub(crate) struct Styles {
    columns: BTreeMap<String, Style>,
    others: Style,
}

impl Styles {
    /// For cells that a program wrote, with decimal points.
    pub(crate) fn with_points() -> Self {
        let mut styles = Self::default();
        styles.others.decimal = Some(Decimal::Point);
        styles
    }

    /// A column that does not show its decimal separator has that of the other columns.
    pub(crate) fn decide(
        columns: BTreeMap<String, Evidence>,
        given: Option<Decimal>,
        reading: &mut Reading<'_>,
    ) -> Result<Self, Error> {
        let delimiter = reading.delimiter;
        let numeric = || columns.values().filter(|column| column.text.is_none());
        let of_file = match (
            numeric().any(|column| column.has_points),
            numeric().any(|column| column.has_commas),
        ) {
            (true, false) => Some(Decimal::Point),
            (false, true) => Some(Decimal::Comma),
            _ => None,
        };
        let mut styles = BTreeMap::new();
        for (name, column) in columns {
            let ask = |what: String| {
                Err(Error::Options(format!(
                    "{what}; pass --decimal point or --decimal comma"
                )))
            };
            let decimal = match (column.has_points, column.has_commas, &column.ambiguous) {
                (false, false, None) => column.has_groups.then_some(Decimal::Point),
                _ if given.is_some() => given,
                (true, false, _) => Some(Decimal::Point),
                // Among texts, `1,2` may be a list.
                (_, true, _)
                    if column.text.is_some() && (delimiter == Some(b',') || column.has_points) =>
                {
                    None
                }
                (false, true, _) => Some(Decimal::Comma),
                (true, true, _) => {
                    return ask(format!(
                        "{name} has numbers with decimal points and with decimal commas"
                    ));
                }
                _ if of_file.is_some() || column.text.is_some() => of_file,
                (.., Some((_, cell))) if delimiter == Some(b',') && cell.contains('.') => {
                    Some(Decimal::Point)
                }
                (.., Some((line, cell))) => {
                    return ask(format!(
                        "line {line}: {name}: `{cell}` may have decimals or thousands"
                    ));
                }
            };
            if let Some((line, cell)) = &column.text
                && (column.has_numbers || column.has_units)
            {
                reading.notes.push(format!(
                    "line {line}: {name}: `{cell:.60}` is no number; such cells are stored as text"
                ));
            }
            styles.insert(
                name,
                Style {
                    decimal,
                    has_numbers: column.has_numbers,
                },
            );
        }
        Ok(Self {
            columns: styles,
            others: Style::default(),
        })
    }
}

/// A JSON object under construction.
#[derive(Default)]
pub(crate) struct Object(String);

impl Object {
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// The text, if there is a member. Nothing may be added afterwards.
    pub(crate) fn finish(&mut self) -> Option<&str> {
        if self.0.is_empty() {
            return None;
        }
        self.0.push('}');
        Some(&self.0)
    }

    fn name(&mut self, name: &str) {
        self.0.push(if self.0.is_empty() { '{' } else { ',' });
        self.quote(name);
        self.0.push(':');
    }

    fn quote(&mut self, text: &str) {
        if text
            .bytes()
            .any(|byte| byte < b' ' || byte == b'"' || byte == b'\\')
        {
            self.0.push_str(&serde_json::Value::from(text).to_string());
        } else {
            self.0.extend(["\"", text, "\""]);
        }
    }

    pub(crate) fn text(&mut self, name: &str, text: &str) {
        self.name(name);
        self.quote(text);
    }

    pub(crate) fn json(&mut self, name: &str, json: &str) {
        self.name(name);
        self.0.push_str(json);
    }

    /// Adds a field unless it has no value.
    pub(crate) fn field(&mut self, field: &Field<'_>, styles: &Styles) {
        let raw = field.raw.as_ref();
        if field.kind == Kind::Json {
            if raw != "null" {
                self.json(&field.name, raw);
            }
            return;
        }
        let style = || {
            styles
                .columns
                .get(field.name.as_ref())
                .copied()
                .unwrap_or(styles.others)
        };
        if matches!(raw, "" | "NULL" | "\\N") || (field.is_missing_mark() && style().has_numbers) {
            return;
        }
        self.name(&field.name);
        match raw.as_bytes()[0] {
            b'0'..=b'9' | b'-' | b'.' | b','
                if number::write(raw, style().decimal, &mut self.0) => {}
            b'{' | b'[' if serde_json::from_str::<IgnoredAny>(raw).is_ok() => self.0.push_str(raw),
            _ if raw.eq_ignore_ascii_case("true") => self.0.push_str("true"),
            _ if raw.eq_ignore_ascii_case("false") => self.0.push_str("false"),
            _ => self.quote(raw),
        }
    }
}
