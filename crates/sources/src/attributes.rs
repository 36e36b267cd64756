//! The attributes of a span or a log line in JSON, and the columns that they fill.

use std::borrow::Cow;
use std::collections::BTreeMap;

use watershed_schema::{Column, Kind, conventions};

use crate::json::{self, Members, quoted};
use crate::rows::Row;
use crate::secrets;

/// The JSON of each value, without credentials. Of equal names the last counts.
#[derive(Default)]
pub(crate) struct Attributes<'a>(BTreeMap<Cow<'a, str>, Cow<'a, str>>);

/// The JSON of an attribute's value without credentials and the client's address.
pub(crate) fn without_secrets<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    let header = name.split_once(".header.").map(|(_, header)| header);
    // Sentry's SDKs put their key into the baggage.
    let has_key = header == Some("baggage") && value.contains("sentry-public_key");
    if has_key
        || header.is_some_and(secrets::is_secret_header)
        || ["client.address", "user.ip_address"].contains(&name)
    {
        secrets::REMOVED.into()
    } else if let Some(url) = json::string(value).filter(|_| name.contains("url")) {
        quoted(&secrets::url(&url)).into()
    } else {
        value.into()
    }
}

impl<'a> Attributes<'a> {
    pub(crate) fn put(&mut self, name: Cow<'a, str>, json: &'a str) {
        let value = without_secrets(&name, json);
        self.0.insert(name, value);
    }

    pub(crate) fn put_text(&mut self, name: &'static str, text: Option<Cow<'_, str>>) {
        self.0
            .extend(text.map(|text| (name.into(), quoted(&text).into())));
    }

    pub(crate) fn rename(&mut self, name: &str, to: &'static str) {
        let value = self.0.remove(name);
        self.0.extend(value.map(|value| (to.into(), value)));
    }

    pub(crate) fn remove(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// A copy that shares the names and values.
    pub(crate) fn borrowed(&self) -> Attributes<'_> {
        let pairs = self.0.iter();
        Attributes(
            pairs
                .map(|(name, value)| (Cow::Borrowed(&**name), Cow::Borrowed(&**value)))
                .collect(),
        )
    }

    pub(crate) fn text(&self, name: &str) -> Option<String> {
        json::string(self.0.get(name)?).map(Into::into)
    }

    /// A number, or the digits of a `BigInt`, which JSON lacks.
    pub(crate) fn int(&self, name: &str) -> Option<i64> {
        self.0.get(name)?.trim_matches('"').parse().ok()
    }

    /// Writes `attributes`, and those columns of the semantic conventions that `is_wanted`.
    pub(crate) fn write(&self, is_wanted: impl Fn(Column) -> bool, row: &mut Row<'_, '_>) {
        let (mut all, mut mapped) = (Members::default(), Vec::new());
        for (name, value) in &self.0 {
            all.raw(name, value);
            mapped.extend(
                conventions::column_of_span(name).map(|(column, rank)| (column, rank, name)),
            );
        }
        row.composed(Column::Attributes, all.finish());
        mapped.retain(|(column, ..)| is_wanted(*column));
        mapped.sort_by_key(|(column, rank, _)| (column.id(), *rank));
        mapped.dedup_by_key(|(column, ..)| *column);
        let has_url = mapped.iter().any(|(column, ..)| *column == Column::HttpUrl);
        for (column, _, name) in mapped {
            match (column, column.kind()) {
                (Column::HttpUrl, _) => row.url(self.text(name).as_deref()),
                (Column::HttpHost | Column::HttpPath | Column::HttpQuery, _) if has_url => {}
                (_, Kind::Int) => row.int(column, self.int(name)),
                (_, Kind::Text) => row.text(
                    column,
                    self.text(name)
                        .or_else(|| Some(self.int(name)?.to_string())),
                ),
                _ => {}
            }
        }
    }
}
