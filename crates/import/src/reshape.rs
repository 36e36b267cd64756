//! Turns flattened columns and lists of keys into the objects that paths can name.

use std::collections::HashSet;

use crate::options::Preset;
use crate::properties::{Object, Styles};
use crate::record::{self, Field, Kind};

/// PostHog's CSV starts the columns of the whole event with this.
const STAR: &str = "*.";

/// The name of a column after [`fields`].
pub(crate) fn name(preset: Option<Preset>, name: &str) -> &str {
    let plain = name
        .strip_prefix(STAR)
        .filter(|_| preset == Some(Preset::PostHog));
    plain.unwrap_or(name)
}

/// `None` if the row stays as it is.
pub(crate) fn fields<'a>(preset: Option<Preset>, row: &[Field<'a>]) -> Option<Vec<Field<'a>>> {
    match preset? {
        Preset::PostHog if row.iter().any(|field| field.name.starts_with(STAR)) => {
            Some(nested(row))
        }
        Preset::Ga4 => Some(Vec::from_iter(
            row.iter()
                .map(|field| keyed(field).unwrap_or_else(|| field.clone())),
        )),
        _ => None,
    }
}

fn renamed<'a>(field: &Field<'a>, name: &str) -> Field<'a> {
    Field {
        name: name.to_owned().into(),
        raw: field.raw.clone(),
        kind: field.kind,
    }
}

fn json(name: &str, mut object: Object) -> Field<'static> {
    let raw = object.finish().unwrap_or("null").to_owned().into();
    Field {
        name: name.to_owned().into(),
        raw,
        kind: Kind::Json,
    }
}

/// Collects columns such as `*.properties.$set.plan` in `properties`.
fn nested<'a>(row: &[Field<'a>]) -> Vec<Field<'a>> {
    let (styles, mut properties) = (Styles::with_points(), Object::default());
    let mut inner =
        ["$set", "$set_once", "$groups", "$group_set"].map(|name| (name, Object::default()));
    let (mut fields, mut seen) = (Vec::new(), HashSet::new());
    for field in row {
        let Some(path) = field.name.strip_prefix("*.properties.") else {
            let name = name(Some(Preset::PostHog), &field.name);
            fields.extend(seen.insert(name).then(|| renamed(field, name)));
            continue;
        };
        let member = path.split_once('.').and_then(|(start, key)| {
            let (_, object) = inner.iter_mut().find(|(name, _)| *name == start)?;
            Some((object, key))
        });
        let (object, key) = member.unwrap_or((&mut properties, path));
        object.field(&renamed(field, key), &styles);
    }
    for (name, object) in inner {
        properties.field(&json(name, object), &styles);
    }
    fields.push(json("properties", properties));
    fields
}

/// GA4 has lists of `{"key": "value", "value": {"int_value": "3"}}`.
fn keyed(list: &Field<'_>) -> Option<Field<'static>> {
    ["event_params", "user_properties"]
        .contains(&&*list.name)
        .then_some(())?;
    let (text, styles, mut object) = (list.text()?, Styles::with_points(), Object::default());
    for item in record::items(&text)? {
        let item = record::object(item.get()).ok()?;
        let member = |name| item.iter().find(|field| field.name == name);
        let key = member("key")?.text()?;
        let values = member("value").and_then(Field::members).unwrap_or_default();
        let is_value = |field: &&Field<'_>| field.name.ends_with("_value") && field.raw != "null";
        let Some(value) = values.iter().find(is_value) else {
            continue;
        };
        let mut field = renamed(value, &key);
        if value.name != "string_value" {
            // BigQuery writes integers as strings.
            (field.raw, field.kind) = (value.text()?, Kind::Cell);
        }
        object.field(&field, &styles);
    }
    Some(json(&list.name, object))
}
