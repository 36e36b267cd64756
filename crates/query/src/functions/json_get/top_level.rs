//! Finds a top-level key of a stored document by text search, without parsing its other members.

use arrow::datatypes::Field;
use memchr::{memchr, memmem::Finder};
use serde::Deserialize as _;
use serde_json::value::RawValue;
use watershed_schema::arrow::schema_of;
use watershed_schema::{Column, Kind};

use crate::{Optimization, runtime};

/// A key with its quotes.
pub(super) struct TopLevelKey(Finder<'static>);

impl TopLevelKey {
    /// `None` unless `field` is a JSON column of `events`, whose documents ingestion has validated.
    pub(super) fn new(field: &Field, key: &str) -> Option<Self> {
        let column = Column::from_name(field.name())?;
        let is_stored = matches!(column.kind(), Kind::Json | Kind::Payload)
            && schema_of(&[column]).field(0).metadata() == field.metadata();
        // No word can follow a closing quote, so every match is a whole string.
        let is_plain = key.starts_with(char::is_alphabetic) && !key.contains('"');
        (is_stored && is_plain && runtime::applies(Optimization::JsonKeySearch))
            .then(|| Self(Finder::new(&format!("\"{key}\"")).into_owned()))
    }

    /// The key's value, or `None` if only parsing can tell.
    pub(super) fn find<'j>(&self, json: &'j str) -> Option<&'j str> {
        let members = json.strip_prefix('{')?.strip_suffix('}')?;
        let at = self.0.find_iter(members.as_bytes()).last()?;
        let (before, rest) = members.as_bytes().split_at(at);
        // The key may be nested, or occur again with escapes.
        if memchr::memchr2(b'{', b'\\', before)
            .or(memchr(b'\\', rest))
            .is_some()
        {
            return None;
        }
        let value = members[at + self.0.needle().len()..].strip_prefix(':')?;
        let value = <&RawValue>::deserialize(&mut serde_json::Deserializer::from_str(value));
        Some(value.ok()?.get())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXTS: [&str; 9] = ["a", "a", "b", "a.b", r"\u0061", r#"\"a"#, "{", ",", ":"];

    fn object(random: &mut fastrand::Rng, depth: u8) -> String {
        let members = (0..random.u8(..4)).map(|_| {
            let [key, text] = [(); 2].map(|()| random.choice(TEXTS).unwrap());
            let value = match random.u8(..if depth < 2 { 5 } else { 3 }) {
                0 => random.u8(..).to_string(),
                1 => format!("\"{text}\""),
                2 => "null".to_owned(),
                3 => object(random, depth + 1),
                _ => format!("[\"{text}\",{}]", object(random, depth + 1)),
            };
            let colon = random.choice([":", ":", ": ", " :"]).unwrap();
            format!("\"{key}\"{colon}{value}")
        });
        format!("{{{}}}", Vec::from_iter(members).join(","))
    }

    #[test]
    fn search_agrees_with_the_parser() {
        let (mut random, mut hits) = (fastrand::Rng::with_seed(1), 0);
        let schema = schema_of(&[Column::Attributes]);
        for path in ["a", "a.b"] {
            let key = TopLevelKey::new(schema.field(0), path).unwrap();
            for _ in 0..10_000 {
                let json = object(&mut random, 0);
                if let Some(value) = key.find(&json) {
                    assert_eq!(
                        Some(value),
                        super::super::found(Some(&json), Some(path)),
                        "{json}"
                    );
                    hits += 1;
                }
            }
        }
        assert!(hits > 500, "{hits}");
    }

    #[test]
    fn other_texts_are_parsed() {
        let renamed = schema_of(&[Column::LogMessage]).field(0).clone();
        assert!(TopLevelKey::new(&renamed.with_name("attributes"), "a").is_none());
    }
}
