//! The values at paths of a JSON text, found without building the rest.
//!
//! A path is keys joined by dots; a place in an array is its number. Keys may have dots themselves
//! (`http.method`). The longest key that leads to a value counts, and of equal keys the last.
//!
//! **Invariant:** [`find`], which queries use, and `Paths`, which finds the values of many derived
//! columns in one pass, agree. Files store those values, so the rules never change.

use std::collections::BTreeMap;
use std::fmt;

use foldhash::HashMap;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

/// Each dot of a path doubles the keys that may lead to it.
const DOTS_MAX: usize = 6;

/// The value at a path, as it was written.
#[must_use]
pub fn find<'j>(json: &'j str, path: &str) -> Option<&'j str> {
    let mut reader = serde_json::Deserializer::from_str(json);
    Find(path).deserialize(&mut reader).ok().flatten()
}

/// Looks for a path that is not empty in the value that comes next.
struct Find<'p>(&'p str);

impl<'de> DeserializeSeed<'de> for Find<'_> {
    type Value = Option<&'de str>;

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<Self::Value, D::Error> {
        reader.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Find<'_> {
    type Value = Option<&'de str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        // The values below keys that the path starts with, by key length. Of equal keys the last counts.
        let (mut whole, mut inner) = (None, Vec::new());
        while let Some(fits) = map.next_key_seed(Key(|key: &str| Fits::of(key, self.0)))? {
            match fits {
                Fits::Not => drop(map.next_value::<IgnoredAny>()?),
                Fits::Whole => whole = Some(map.next_value::<&RawValue>()?.get()),
                Fits::Part(length) => {
                    let value = map.next_value_seed(Find(&self.0[length + 1..]))?;
                    inner.retain(|(other, _)| *other != length);
                    inner.extend(value.map(|value| (length, value)));
                }
            }
        }
        Ok(whole.or_else(|| inner.into_iter().max().map(|(_, value)| value)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut values: A) -> Result<Self::Value, A::Error> {
        let (place, rest) = self
            .0
            .split_once('.')
            .map_or((self.0, None), |(place, rest)| (place, Some(rest)));
        let (wanted, mut found) = (place.parse::<usize>().ok(), None);
        for index in 0.. {
            let more = match rest {
                _ if Some(index) != wanted => values.next_element::<IgnoredAny>()?.map(drop),
                None => values
                    .next_element::<&RawValue>()?
                    .map(|raw| found = Some(raw.get())),
                Some(rest) => values
                    .next_element_seed(Find(rest))?
                    .map(|inside| found = inside),
            };
            if more.is_none() {
                break;
            }
        }
        Ok(found)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(None)
    }
}

/// The relation of a key to a path.
enum Fits {
    Not,
    Whole,
    /// The path goes on behind so many bytes and a dot.
    Part(usize),
}

impl Fits {
    fn of(key: &str, path: &str) -> Self {
        match path.strip_prefix(key) {
            Some("") => Self::Whole,
            Some(rest) if rest.starts_with('.') => Self::Part(key.len()),
            _ => Self::Not,
        }
    }
}

/// The keys of one object that lead to a path.
#[derive(Debug, Default)]
pub(crate) struct Paths {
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

/// Whether [`Paths`] can find it. A number would be a place in an array too.
pub(crate) fn is_supported(path: &str) -> bool {
    path.matches('.').count() <= DOTS_MAX
        && path.split('.').all(|part| part.parse::<usize>().is_err())
}

impl Paths {
    /// Takes different paths, each with its number.
    pub(crate) fn new<'p>(paths: impl IntoIterator<Item = (&'p str, usize)>) -> Self {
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
    pub(crate) fn find<'j>(&self, json: &'j str, values: &mut [Option<&'j str>]) {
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
        while let Some(place) = map.next_key_seed(Key(|key: &str| self.places.get(key).copied()))? {
            match place {
                Some(place) => found[place] = Some(map.next_value::<&RawValue>()?.get()),
                None => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(found)
    }
}

/// Reads a key as a function of it, without copying it.
struct Key<F>(F);

impl<'de, T, F: FnOnce(&str) -> T> DeserializeSeed<'de> for Key<F> {
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<T, D::Error> {
        reader.deserialize_str(self)
    }
}

impl<T, F: FnOnce(&str) -> T> Visitor<'_> for Key<F> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E>(self, key: &str) -> Result<T, E> {
        Ok(self.0(key))
    }
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;

    const KEYS: [&str; 8] = ["a", "b", "a.b", "b.a", "a.b.a", r"\u0061", "", "0"];
    const PATHS: [&str; 8] = ["a", "b", "a.a", "a.b", "b.a", "a.b.a", "a.b.a.b", "a."];

    fn object(rng: &mut Rng, depth: u8) -> String {
        let members = Vec::from_iter((0..rng.u8(..6)).map(|_| {
            let value = match rng.u8(..6) {
                0 => "null".to_owned(),
                1 => format!("\"{}\"", rng.u32(..)),
                2 if depth > 0 => format!("[{}]", object(rng, depth - 1)),
                3.. if depth > 0 => object(rng, depth - 1),
                _ => rng.u32(..).to_string(),
            };
            format!("\"{}\": {value}", KEYS[rng.usize(..KEYS.len())])
        }));
        format!("{{{}}}", members.join(","))
    }

    #[test]
    fn one_pass_finds_what_a_search_for_each_path_finds() {
        let mut rng = Rng::with_seed(watershed_test_support::seed(1));
        let (paths, mut found) = (Paths::new(PATHS.into_iter().zip(0..)), [0; PATHS.len()]);
        for _ in 0..2_000 {
            let (json, mut values) = (object(&mut rng, 3), [None; PATHS.len()]);
            paths.find(&json, &mut values);
            assert_eq!(values, PATHS.map(|path| find(&json, path)), "{json}");
            for (count, value) in found.iter_mut().zip(values) {
                *count += usize::from(value.is_some());
            }
        }
        assert!(PATHS.into_iter().all(is_supported) && !found.contains(&0));
    }
}
