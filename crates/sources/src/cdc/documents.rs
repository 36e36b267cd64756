//! Columns whose JSON arrives as text. As JSON, their members can be searched and removed by path.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::json::{self, Members, Object};

/// The columns of a change that may have JSON in a text.
#[derive(Default)]
pub(super) enum Documents<'a> {
    #[default]
    None,
    /// The sender names no types.
    Any,
    /// By name, whether the column is an array of documents.
    Named(BTreeMap<Cow<'a, str>, bool>),
}

impl Documents<'_> {
    /// The row with each object and list in place of its text. `json_get` returns the same for both.
    pub(super) fn embed<'r>(&self, row: Cow<'r, str>) -> Cow<'r, str> {
        let may_have = match self {
            Self::None => false,
            Self::Any => row.contains("\"{") || row.contains("\"["),
            Self::Named(names) => !names.is_empty(),
        };
        let Some(columns) = may_have.then(|| Object::parse(&row)).flatten() else {
            return row;
        };
        let (mut members, mut has_changed) = (Members::default(), false);
        for (name, value) in columns.members() {
            let is_array = match self {
                Self::Named(names) => names.get(name).copied(),
                _ => Some(false),
            };
            let document = is_array.and_then(|is_array| {
                let text = json::string(value.get())?;
                let text = if is_array { list(&text)?.into() } else { text };
                let is_document = text.trim_ascii_start().starts_with(['{', '[']);
                is_document.then(|| json::checked(&text)).flatten()
            });
            has_changed |= document.is_some();
            members.raw(name, document.as_deref().unwrap_or(value.get()));
        }
        let changed = members.finish().filter(|_| has_changed);
        let changed = changed.filter(|json| json::check_depth(json).is_ok());
        changed.map_or(row, Cow::Owned)
    }
}

/// The JSON list of an array of documents.
fn list(array: &str) -> Option<String> {
    let items = crate::array::items(array)?.into_iter().map(|item| {
        let quoted = item.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
        let Some(quoted) = quoted else {
            return json::checked(if item == "NULL" { "null" } else { item });
        };
        let (mut text, mut chars) = (String::new(), quoted.chars());
        while let Some(next) = chars.next() {
            text.push(if next == '\\' { chars.next()? } else { next });
        }
        json::checked(&text)
    });
    Some(format!(
        "[{}]",
        items.collect::<Option<Vec<_>>>()?.join(",")
    ))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(watershed_test_seed::properties(98, 256))]

        #[test]
        fn array_of_documents_is_read_as_it_was_written(texts in prop::collection::vec(r#"[a"\\,{} ä]{0,5}"#, 0..4)) {
            let escaped = |text: &String| json::quoted(text).replace('\\', "\\\\").replace('"', "\\\"");
            let items = Vec::from_iter(texts.iter().map(|text| format!("\"{}\"", escaped(text))));
            let read = list(&format!("{{{}}}", items.join(","))).unwrap();
            prop_assert_eq!(serde_json::from_str::<Vec<String>>(&read).unwrap(), texts);
        }
    }
}
