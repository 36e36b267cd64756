//! The attributes of a streamed span, which are a list of names and values.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::value::RawValue;
use watershed_schema::{Column, Kind};

use super::secrets;
use crate::json::{self, Loose as _, Members, Object, quoted};
use crate::otlp::conventions;
use crate::rows::Row;

/// The JSON of each value, without credentials. Of equal names the last counts.
#[derive(Default)]
pub(super) struct Attributes<'a>(BTreeMap<Cow<'a, str>, Cow<'a, str>>);

impl<'a> Attributes<'a> {
    pub(super) fn add(&mut self, list: &'a RawValue) {
        let attributes = json::array(list.get())
            .into_iter()
            .flatten()
            .filter_map(Object::of);
        self.0
            .extend(attributes.filter_map(|attribute| pair(&attribute)));
    }

    pub(super) fn text(&self, name: &str) -> Option<String> {
        json::string(self.0.get(name)?).map(Into::into)
    }

    /// A number, or the digits of a `BigInt`, which JSON lacks.
    pub(super) fn int(&self, name: &str) -> Option<i64> {
        self.0.get(name)?.trim_matches('"').parse().ok()
    }

    /// Writes `attributes`, and those columns of the semantic conventions that `is_wanted`.
    pub(super) fn write(&self, is_wanted: impl Fn(Column) -> bool, row: &mut Row<'_, '_>) {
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

/// The JSON of a list of attributes without credentials; `None` for any other value.
pub(super) fn kept(list: &RawValue) -> Option<String> {
    let kept = json::array(list.get())?.into_iter().map(|raw| {
        match Object::of(raw).and_then(|attribute| pair(&attribute)) {
            Some((name, value)) => format!(r#"{{"name":{},"value":{value}}}"#, quoted(&name)),
            None => raw.get().to_owned(),
        }
    });
    Some(format!("[{}]", Vec::from_iter(kept).join(",")))
}

fn pair<'a>(attribute: &Object<'a>) -> Option<(Cow<'a, str>, Cow<'a, str>)> {
    let (name, value) = (
        attribute.text("name").or_absent()?,
        attribute.raw("value")?.get(),
    );
    let header = name.split_once(".header.").map(|(_, header)| header);
    let value = if header.is_some_and(secrets::is_secret_header) || name == "client.address" {
        secrets::REMOVED.into()
    } else if let Some(url) = json::string(value).filter(|_| name.contains("url")) {
        quoted(&secrets::url(&url)).into()
    } else {
        value.into()
    };
    Some((name, value))
}
