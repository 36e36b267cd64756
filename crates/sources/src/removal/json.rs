//! Changes of JSON at a path that leave the other members as they are.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use watershed_schema::payload::quote;
use watershed_work::spend;

use super::path::Position;

/// A path that can go on below this depth names the value there.
const DEPTH_MAX: usize = 128;

/// The members of an object in their order, with repetitions. Their number has no limit, because an
/// object that was not read would keep its fields.
#[derive(Debug)]
pub struct Members<'a>(pub Vec<(String, &'a str)>);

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
pub fn object(members: impl IntoIterator<Item = (String, impl AsRef<str>)>) -> String {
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

/// The result of a change for one value.
pub(super) enum Fate {
    Stays,
    Goes,
    Becomes(String),
}

impl Fate {
    pub(super) fn of(self, value: Cow<'_, str>) -> Option<Cow<'_, str>> {
        match self {
            Self::Stays => Some(value),
            Self::Goes => None,
            Self::Becomes(value) => Some(value.into()),
        }
    }
}

/// Gives the JSON of each value that the path names to `change`.
pub(super) fn edit(json: &str, at: &Position<'_>, change: &mut dyn FnMut(&str) -> Fate) -> Fate {
    Editor { change, depth: 0 }.value(json.trim_start(), at)
}

struct Editor<'c> {
    change: &'c mut dyn FnMut(&str) -> Fate,
    depth: usize,
}

impl Editor<'_> {
    fn value(&mut self, json: &str, at: &Position<'_>) -> Fate {
        if at.is_named || at.goes_on() && self.depth == DEPTH_MAX {
            return (self.change)(json);
        }
        self.depth += 1;
        let changed = match json.as_bytes().first().filter(|_| at.goes_on()) {
            Some(b'{') => self.object(json, |key| at.member(key)),
            Some(b'[') => self.list(json, at),
            Some(b'"') if json.starts_with("\"{") => self.array(json, at),
            _ => None,
        };
        self.depth -= 1;
        changed.map_or(Fate::Stays, Fate::Becomes)
    }

    fn object<'p>(&mut self, json: &str, at: impl Fn(&str) -> Position<'p>) -> Option<String> {
        let Members(members) = serde_json::from_str(json).ok()?;
        let (mut kept, mut has_changed) = (Vec::new(), false);
        for (key, value) in members {
            let fate = self.value(value, &at(&key));
            has_changed |= !matches!(fate, Fate::Stays);
            kept.extend(fate.of(value.into()).map(|value| (key, value)));
        }
        has_changed.then(|| object(kept))
    }

    fn list(&mut self, json: &str, at: &Position<'_>) -> Option<String> {
        spend(json.len());
        let items: Vec<&RawValue> = serde_json::from_str(json).ok()?;
        let (mut kept, mut has_changed) = (Vec::new(), false);
        for (index, item) in items.into_iter().enumerate() {
            let fate = self.item(
                item.get(),
                &at.item(Some(index), item.get().starts_with('[')),
            );
            has_changed |= !matches!(fate, Fate::Stays);
            kept.extend(fate.of(item.get().into()));
        }
        has_changed.then(|| format!("[{}]", kept.join(",")))
    }

    /// An array of PostgreSQL, which is a text such as `{red,blue}`.
    fn array(&mut self, json: &str, at: &Position<'_>) -> Option<String> {
        let text = crate::json::string(json)?;
        let all = crate::array::items(&text)?;
        let stays = |(index, item): &(usize, &&str)| {
            !at.item(Some(*index), false).is_named || !matches!((self.change)(item), Fate::Goes)
        };
        let kept = Vec::from_iter(all.iter().enumerate().filter(stays).map(|(_, item)| *item));
        (kept.len() < all.len()).then(|| crate::json::quoted(&format!("{{{}}}", kept.join(","))))
    }

    /// The item `{"name": "a", "value": 1}` is also the member `a`.
    fn item(&mut self, json: &str, at: &Position<'_>) -> Fate {
        let fate = self.value(json, at);
        let pair = matches!(fate, Fate::Stays).then(|| pair(json)).flatten();
        let Some((name, value)) = pair.filter(|_| !at.is_named) else {
            return fate;
        };
        match self.value(value, &at.member(&name)) {
            Fate::Becomes(value) => {
                let name = crate::json::quoted(&name);
                Fate::Becomes(format!(r#"{{"name":{name},"value":{value}}}"#))
            }
            other => other,
        }
    }
}

fn pair(json: &str) -> Option<(String, &str)> {
    let object = Some(json).filter(|json| json.starts_with('{'))?;
    let Members(mut members) = serde_json::from_str(object).ok()?;
    members.sort();
    match &members[..] {
        [(first, name), (second, value)] if first == "name" && second == "value" => {
            Some((serde_json::from_str(name).ok()?, value))
        }
        _ => None,
    }
}
