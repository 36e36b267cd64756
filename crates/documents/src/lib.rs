//! Reads documents in YAML or JSON, and the values that all of them share, such as durations.

pub mod duration;
mod span;

use std::fmt;
use std::marker::PhantomData;

use chrono::{DateTime, SecondsFormat};
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::de::{DeserializeOwned, Error as _, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_saphyr::budget::BudgetBreach;

pub use span::Span;

const BYTES_MAX: usize = 1 << 20;
/// The texts of a YAML document, counting those of each alias again.
const EXPANDED_BYTES_MAX: usize = 4 << 20;

/// A mistake in a document. The message starts with its place.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub String);

impl Invalid {
    /// The same mistake, in a part of a larger document.
    #[must_use]
    pub fn within(self, place: impl fmt::Display) -> Self {
        Self(format!("{place}: {self}"))
    }
}

/// Fails with a message.
///
/// # Errors
/// Always.
pub fn invalid<T>(message: impl Into<String>) -> Result<T, Invalid> {
    Err(Invalid(message.into()))
}

/// Checks a count against its limit.
///
/// # Errors
/// When it is above.
pub fn at_most(field: &str, count: usize, unit: &str, limit: usize) -> Result<(), Invalid> {
    if count > limit {
        return invalid(format!("{field}: has {count} {unit}, limit {limit}"));
    }
    Ok(())
}

/// Reads YAML or JSON in UTF-8, or in UTF-16 with a byte order mark.
///
/// # Errors
/// With the line and column of the first mistake.
pub fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Invalid> {
    let text = text_of(bytes)?;
    // YAML forbids some tabs and escapes of JSON.
    if text.trim_start().starts_with('{') && serde_json::from_str::<IgnoredAny>(&text).is_ok() {
        return serde_json::from_str(&text).map_err(|error| Invalid(error.to_string()));
    }
    let budget = serde_saphyr::budget! { max_total_scalar_bytes: EXPANDED_BYTES_MAX };
    let parsed =
        serde_saphyr::from_str_with_options(&text, serde_saphyr::options! { budget: budget });
    parsed.map_err(|error| match error.budget_breach() {
        Some(BudgetBreach::ScalarBytes { .. }) => Invalid(format!(
            "file: with its aliases it has more than {EXPANDED_BYTES_MAX} bytes of text, which is the limit"
        )),
        _ => Invalid(error.without_snippet().to_string()),
    })
}

/// The text of a file, without its byte order mark.
///
/// # Errors
/// When it is too long or has another encoding.
pub fn text_of(bytes: &[u8]) -> Result<String, Invalid> {
    at_most("file", bytes.len(), "bytes", BYTES_MAX)?;
    let wide = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, odd) = rest.as_chunks();
        let units = Vec::from_iter(pairs.iter().copied().map(unit));
        String::from_utf16(&units).ok().filter(|_| odd.is_empty())
    };
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => wide(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => wide(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    };
    text.map_or_else(|| invalid("file: is not text in UTF-8 or UTF-16"), Ok)
}

/// For `skip_serializing_if`.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The schema of [`one_or_many`].
pub fn one_or_many_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "anyOf": [{ "type": "array", "items": { "type": "string" } }, { "type": "string" }] })
}

/// Reads a list of texts, or one text.
///
/// # Errors
/// For any other value.
pub fn one_or_many<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    struct Texts;

    impl<'de> Visitor<'de> for Texts {
        type Value = Vec<String>;

        fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
            out.write_str("a text or a list of texts")
        }

        fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
            Ok(vec![text.to_owned()])
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
            std::iter::from_fn(|| list.next_element().transpose()).collect()
        }
    }
    from.deserialize_any(Texts)
}

/// Reads a list, or null as an empty one. A few bytes of text can stand for a large `T`, so entries
/// beyond the limit are only counted.
///
/// # Errors
/// For any other value, and for a list that is too long.
pub fn bounded_list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
    field: &'static str,
    limit: usize,
) -> Result<Vec<T>, D::Error> {
    struct Entries<T>(&'static str, usize, PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for Entries<T> {
        type Value = Vec<T>;

        fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
            out.write_str("a list")
        }

        fn visit_none<E>(self) -> Result<Vec<T>, E> {
            Ok(Vec::new())
        }

        fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<Vec<T>, D::Error> {
            from.deserialize_seq(self)
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<T>, A::Error> {
            let Self(field, limit, _) = self;
            let entries = std::iter::from_fn(|| list.next_element().transpose()).take(limit);
            let entries: Vec<T> = entries.collect::<Result<_, _>>()?;
            let mut count = entries.len();
            while count >= limit && list.next_element::<IgnoredAny>()?.is_some() {
                count += 1;
            }
            at_most(field, count, "entries", limit).map_err(A::Error::custom)?;
            Ok(entries)
        }
    }
    from.deserialize_option(Entries(field, limit, PhantomData))
}

/// RFC 3339 in UTC.
#[must_use]
pub fn rfc3339(ms: i64) -> String {
    let time = DateTime::from_timestamp_millis(ms).unwrap_or_default();
    time.to_rfc3339_opts(SecondsFormat::AutoSi, true)
}
