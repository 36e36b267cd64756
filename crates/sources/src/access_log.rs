//! The HTTP columns of a line of an access log (`docs/reference/logs.md`).

mod fields;
mod object;
mod text;

use std::borrow::Cow;

use watershed_schema::wire::Malformed;
use watershed_schema::{Column, EventType, EventWriter, Kind, Row, Value};

use crate::normalize::{self, UrlParts};
use crate::{json, level};
use fields::{ABSENT, Fields};
use object::Found;

/// A longer value gets no column, so that a large line does not outgrow the limit of an event.
const VALUE_BYTES_MAX: usize = 8 << 10;

/// The values of a line, as the texts of their columns.
pub(crate) struct Request<'a>(Vec<(Column, Cow<'a, str>)>);

/// Whether a stored row has columns from such a line. See [`watershed_schema::access_log`].
pub(crate) fn is_row(row: Row<'_>) -> Result<bool, Malformed> {
    let text = |column| Ok(row.get(column)?.and_then(Value::as_str));
    Ok(row.get(Column::StatusCode)?.is_some()
        && text(Column::EventType)? == Some(EventType::Log.as_str())
        && text(Column::EventSource)? == Some("otel"))
}

fn find(line: &str) -> Option<Found<'_>> {
    let line = level::without_runtime_prefix(line).unwrap_or(line);
    match line.starts_with('{') {
        true => object::find(line),
        false => text::find(line).map(Found::Fields),
    }
}

/// The fields of a line that a shipper has wrapped.
fn of_inner(line: &str) -> Option<Fields<'_>> {
    match find(line)? {
        Found::Fields(fields) => Some(fields),
        Found::Wrapped(_) => None,
    }
}

impl<'a> Request<'a> {
    /// `None` for any other line.
    pub(crate) fn of(line: &'a str) -> Option<Self> {
        match find(line)? {
            Found::Fields(fields) => Self::of_fields(&fields),
            Found::Wrapped(raw) => {
                let inner = json::string(raw)?;
                let values = Request::of_fields(&of_inner(&inner)?)?.0.into_iter();
                let owned = values.map(|(column, text)| (column, text.into_owned().into()));
                Some(Self(owned.collect()))
            }
        }
    }

    fn of_fields(fields: &Fields<'a>) -> Option<Self> {
        let mut values = Vec::with_capacity(12);
        for &(column, raw) in &fields.raw {
            let text = fields.text(raw);
            if text.is_empty() || text == ABSENT || text.len() > VALUE_BYTES_MAX {
                continue;
            }
            let mut add = |column, text: Option<String>| {
                values.extend(text.map(|text| (column, Cow::Owned(text))));
            };
            match column {
                Column::HttpPath => {
                    let url = UrlParts::of(&text);
                    let path = url.path.filter(|path| !path.is_empty());
                    add(column, path.map(Into::into));
                    let query = url.query.and_then(normalize::query);
                    add(Column::HttpQuery, query.map(Into::into));
                }
                Column::HttpHost => add(column, Some(normalize::host(&text).into())),
                Column::DurationMs => {
                    let ms = text.parse().map(|count: f64| count / fields.units_per_ms);
                    let ms = ms.ok().filter(|ms| ms.is_finite() && *ms >= 0.0);
                    add(column, ms.map(|ms| ms.to_string()));
                }
                _ => values.push((column, text)),
            }
        }
        let mut request = Self(values);
        let status: u16 = request.get(Column::HttpStatus)?.parse().ok()?;
        request
            .0
            .push((Column::StatusCode, status.to_string().into()));
        // A server writes 0 if it has not responded, and so does Envoy for a connection that is not HTTP.
        if !(100..1000).contains(&status) {
            request.get(Column::HttpMethod).filter(|_| status < 100)?;
            request.0.retain(|(of, _)| *of != Column::HttpStatus);
        }
        Some(request)
    }

    pub(crate) fn get(&self, column: Column) -> Option<&str> {
        let (_, text) = self.0.iter().find(|(of, _)| *of == column)?;
        Some(text)
    }

    pub(crate) fn write(&self, row: &mut EventWriter<'_>) {
        for (column, text) in &self.0 {
            match column.kind() {
                Kind::Int if let Ok(number @ 0..) = text.parse() => row.int(*column, number),
                Kind::Float if let Ok(number) = text.parse() => row.float(*column, number),
                Kind::Text => row.str(*column, text),
                _ => {}
            }
        }
    }
}

/// The line without the field of a column. It keeps its format, so that other fields can go too.
pub(crate) fn without(line: &str, column: Column) -> Option<String> {
    let replaced = |line: &str, (raw, new): (&str, String)| {
        let start = raw.as_ptr().addr() - line.as_ptr().addr();
        [&line[..start], &new, &line[start + raw.len()..]].concat()
    };
    match find(line)? {
        Found::Fields(fields) => Some(replaced(line, fields.blanked(column)?)),
        Found::Wrapped(raw) => {
            let inner = json::string(raw)?;
            let left = replaced(&inner, of_inner(&inner)?.blanked(column)?);
            Some(replaced(line, (raw, json::quoted(&left))))
        }
    }
}
