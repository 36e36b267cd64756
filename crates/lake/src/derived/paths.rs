//! Finds the values of many paths in one pass over a JSON document, as `json_get` finds each.
//!
//! Keys may have dots. The longest key that leads to a value counts, and of equal keys the last.

use std::collections::BTreeMap;
use std::fmt;

use foldhash::HashMap;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

/// Each dot of a path doubles the keys that may lead to it.
const DOTS_MAX: usize = 6;

/// The keys of one object that lead to a path.
#[derive(Debug, Default)]
pub(super) struct Paths {
    places: HashMap<String, usize>,
    /// A key comes after those that it begins with.
    members: Vec<Member>,
}

#[derive(Debug)]
struct Member {
    /// The number of the path that ends here.
    path: Option<usize>,
    inner: Paths,
}

/// A number would be a place in an array too.
pub(super) fn is_supported(path: &str) -> bool {
    path.matches('.').count() <= DOTS_MAX
        && path.split('.').all(|part| part.parse::<usize>().is_err())
}

impl Paths {
    /// Takes different paths, each with its number.
    pub(super) fn new<'p>(paths: impl IntoIterator<Item = (&'p str, usize)>) -> Self {
        let mut keys = BTreeMap::<_, (_, Vec<_>)>::new();
        for (path, number) in paths {
            keys.entry(path).or_default().0 = Some(number);
            for (at, _) in path.match_indices('.') {
                let (_, inner) = keys.entry(&path[..at]).or_default();
                inner.push((&path[at + 1..], number));
            }
        }
        let places = keys.keys().map(|key| (*key).to_owned()).zip(0..).collect();
        let members = keys.into_values().map(|(path, inner)| Member {
            path,
            inner: Self::new(inner),
        });
        Self {
            places,
            members: members.collect(),
        }
    }

    /// Sets the values of the paths that the document has.
    pub(super) fn find<'j>(&self, json: &'j str, values: &mut [Option<&'j str>]) {
        let found = serde_json::Deserializer::from_str(json).deserialize_map(self);
        for (member, raw) in self.members.iter().zip(found.unwrap_or_default()) {
            let Some(raw) = raw else { continue };
            if let Some(path) = member.path {
                values[path] = Some(raw);
            }
            if raw.starts_with('{') && !member.inner.members.is_empty() {
                member.inner.find(raw, values);
            }
        }
    }
}

impl<'de> Visitor<'de> for &Paths {
    /// The value of each member.
    type Value = Vec<Option<&'de str>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut found = vec![None; self.members.len()];
        while let Some(place) = map.next_key_seed(Key(self))? {
            match place {
                Some(place) => found[place] = Some(map.next_value::<&RawValue>()?.get()),
                None => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(found)
    }
}

/// Reads a key as the place of its member.
struct Key<'p>(&'p Paths);

impl<'de> DeserializeSeed<'de> for Key<'_> {
    type Value = Option<usize>;

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<Self::Value, D::Error> {
        reader.deserialize_str(self)
    }
}

impl Visitor<'_> for Key<'_> {
    type Value = Option<usize>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E>(self, key: &str) -> Result<Self::Value, E> {
        Ok(self.0.places.get(key).copied())
    }
}
