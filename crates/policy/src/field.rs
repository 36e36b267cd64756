//! The fields that a rule removes, and changes of JSON objects that leave other members as they are.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use watershed_panels::{Invalid, at_most, invalid};
use watershed_schema::payload::quote;
use watershed_schema::{Column, Kind};
use watershed_work::spend;

/// It also limits the depth of the recursion.
const NAME_BYTES_MAX: usize = 200;

/// A column, or a member of its JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    pub(crate) column: Column,
    pub(crate) path: Option<String>,
}

impl Field {
    pub(crate) fn read(name: &str) -> Result<Self, Invalid> {
        at_most("remove", name.len(), "bytes in a field", NAME_BYTES_MAX)?;
        let (head, path) = name
            .split_once('.')
            .map_or((name, None), |(head, path)| (head, Some(path)));
        let has_paths = |column: &Column| matches!(column.kind(), Kind::Json | Kind::Payload);
        let column = Column::from_name(head);
        match column.filter(|column| path.is_none_or(|path| !path.is_empty() && has_paths(column)))
        {
            Some(column) if column.is_essential() => {
                invalid(format!("remove: every event needs {name}"))
            }
            Some(column) => Ok(Self {
                column,
                path: path.map(str::to_owned),
            }),
            None => invalid(format!(
                "remove: {name:?} is not a column or a path in one; did you mean attributes.{name}?"
            )),
        }
    }
}

/// The members of an object in their order, with repetitions.
pub(crate) struct Members<'a>(pub(crate) Vec<(String, &'a str)>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((key, value)) = map.next_entry::<String, &RawValue>()? {
            spend(key.len() + value.get().len());
            self.0.push((key, value.get()));
        }
        Ok(self)
    }
}

/// The JSON of an object, from the JSON of its values.
pub(crate) fn object(members: impl IntoIterator<Item = (String, impl AsRef<str>)>) -> String {
    let mut json = String::from("{");
    for (key, value) in members {
        if json.len() > 1 {
            json.push(',');
        }
        quote(&key, &mut json);
        json.push(':');
        json.push_str(value.as_ref());
    }
    json + "}"
}

/// The document without the members at these paths; `None` if it has none of them. A dot in a path is
/// a part of a key or leads into an object, and `a` also names the key `a.b`.
pub(crate) fn without(json: &str, paths: &[&str]) -> Option<String> {
    let Members(members) = serde_json::from_str(json).ok()?;
    let (mut kept, mut has_changed) = (Vec::new(), false);
    for (key, value) in members {
        spend(paths.len());
        if paths
            .iter()
            .any(|path| *path == key || below(&key, path).is_some())
        {
            has_changed = true;
            continue;
        }
        let inner = Vec::from_iter(paths.iter().filter_map(|path| below(path, &key)));
        let changed = (!inner.is_empty())
            .then(|| without(value, &inner))
            .flatten();
        has_changed |= changed.is_some();
        kept.push((
            key,
            changed.map_or(std::borrow::Cow::Borrowed(value), Into::into),
        ));
    }
    has_changed.then(|| object(kept))
}

fn below<'a>(path: &'a str, parent: &str) -> Option<&'a str> {
    path.strip_prefix(parent)?.strip_prefix('.')
}
