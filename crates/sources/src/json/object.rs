//! One level of a JSON object, with typed access to its members.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use watershed_work::spend;

use super::{Members, time};
use crate::system::storable;
use crate::{Fault, excerpt, normalize, time_unit};

/// Most members of an object or items of an array. Each takes more memory than text.
const ITEMS_MAX: usize = 1 << 21;
/// The work of passing one member.
const MEMBER_STEPS: usize = 4;

/// Members in order, values as they were sent. A member that is `null` counts as absent; of equal names the last counts,
/// as in `JSON.parse`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Object<'a>(Vec<(Cow<'a, str>, &'a RawValue)>);

impl<'a> Object<'a> {
    /// The object in `raw`, if it is one.
    pub(crate) fn of(raw: &'a RawValue) -> Option<Self> {
        Self::parse(raw.get())
    }

    pub(crate) fn parse(json: &'a str) -> Option<Self> {
        serde_json::from_str(json).ok()
    }

    pub(crate) fn push(&mut self, name: impl Into<Cow<'a, str>>, value: &'a RawValue) {
        self.0.push((name.into(), value));
    }

    pub(crate) fn raw(&self, name: &str) -> Option<&'a RawValue> {
        spend(MEMBER_STEPS * self.0.len());
        let found = self
            .0
            .iter()
            .rev()
            .find(|(own, _)| own == name)
            .map(|(_, value)| *value);
        found.filter(|value| value.get() != "null")
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.raw(name).is_some()
    }

    /// Names and values, `null` too.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&str, &'a RawValue)> {
        spend(MEMBER_STEPS * self.0.len());
        self.0.iter().map(|(name, value)| (name.as_ref(), *value))
    }

    /// The members with a name that `is_known`, each once: of equal names the last counts.
    pub(crate) fn only(&self, is_known: impl Fn(&str) -> bool) -> Self {
        spend(MEMBER_STEPS * self.0.len());
        let mut seen = BTreeSet::new();
        let known = self.0.iter().rev().filter(|(name, _)| is_known(name));
        let mut last: Vec<_> = known
            .filter(|(name, _)| seen.insert(name.as_ref()))
            .cloned()
            .collect();
        last.reverse();
        Self(last)
    }

    /// The members that are none of `known`, as an object under construction.
    pub(crate) fn rest(&self, known: &[&str]) -> Members {
        let mut rest = Members::default();
        for (name, value) in self.members().filter(|(name, _)| !known.contains(name)) {
            rest.raw(name, value.get());
        }
        rest
    }

    /// A member that must be there.
    pub(crate) fn required<T>(
        &self,
        name: &'static str,
        read: impl FnOnce(&Self, &'static str) -> Result<Option<T>, Fault>,
    ) -> Result<T, Fault> {
        read(self, name)?.ok_or_else(|| missing(name))
    }

    /// A text.
    pub(crate) fn text(&self, name: &'static str) -> Result<Option<Cow<'a, str>>, Fault> {
        self.read(name, "a string", string)
    }

    /// An id: a string or a number. A blank string counts as absent.
    pub(crate) fn id(&self, name: &'static str) -> Result<Option<Cow<'a, str>>, Fault> {
        self.read(name, "a string or a number", |raw| {
            let number = |raw: &'a str| {
                raw.starts_with(|first: char| first == '-' || first.is_ascii_digit())
                    .then_some(raw)
            };
            string(raw).or_else(|| number(raw).map(Cow::Borrowed))
        })
        .map(|id| id.filter(|id| !normalize::is_blank(id)))
    }

    /// A whole number of 64 bits.
    pub(crate) fn int(&self, name: &'static str) -> Result<Option<i64>, Fault> {
        self.read(name, "a 64-bit integer", whole)
    }

    /// A number.
    pub(crate) fn float(&self, name: &'static str) -> Result<Option<f64>, Fault> {
        self.read(name, "a 64-bit number", |raw| {
            raw.parse().ok().filter(|number: &f64| number.is_finite())
        })
    }

    /// `true` or `false`.
    pub(crate) fn bool(&self, name: &'static str) -> Result<Option<bool>, Fault> {
        self.read(name, "true or false", |raw| raw.parse().ok())
    }

    /// A time as ISO 8601 text or as milliseconds since 1970; the answer is in microseconds.
    pub(crate) fn time(&self, name: &'static str) -> Result<Option<i64>, Fault> {
        let time = self.read(
            name,
            "a time in ISO 8601 or milliseconds since 1970",
            |raw| match string(raw) {
                // Digits in a string could also be a date without separators, such as `20260921`.
                Some(text) => time::iso(&text).map(Ok).or_else(|| {
                    time_unit::detect(text.parse().ok()?).filter(|_| !text.starts_with("20"))?;
                    time_unit::millis(name, &text)
                }),
                None => time_unit::millis(name, raw),
            },
        )?;
        time.map(|us| storable(name, us?)).transpose()
    }

    /// An object.
    pub(crate) fn object(&self, name: &'static str) -> Result<Option<Object<'a>>, Fault> {
        self.read(name, "an object", |raw| serde_json::from_str(raw).ok())
    }

    /// An array.
    pub(crate) fn list(&self, name: &'static str) -> Result<Option<Vec<&'a RawValue>>, Fault> {
        self.read(name, "an array", array)
    }

    fn read<T>(
        &self,
        name: &'static str,
        wanted: &str,
        read: impl FnOnce(&'a str) -> Option<T>,
    ) -> Result<Option<T>, Fault> {
        let Some(raw) = self.raw(name) else {
            return Ok(None);
        };
        spend(raw.get().len());
        read(raw.get())
            .map(Some)
            .ok_or_else(|| (name, mismatch(wanted, raw.get())))
    }
}

/// The reason for rejecting a value that could not be read as `expected`.
pub(crate) fn mismatch(expected: &str, raw: &str) -> String {
    if raw.len() > ITEMS_MAX
        && matches!(
            (expected, raw.as_bytes()),
            ("an array", [b'[', ..]) | ("an object", [b'{', ..])
        )
    {
        return format!("has too many items, limit {ITEMS_MAX}");
    }
    format!("must be {expected}, is {}", excerpt(raw))
}

/// The fault of a missing required member.
pub(crate) fn missing(field: &'static str) -> Fault {
    (field, "is missing".to_owned())
}

/// For members that a sender may fill as he likes: what does not fit is no value.
pub(crate) trait Loose<T> {
    fn or_absent(self) -> Option<T>;
}

impl<T> Loose<T> for Result<Option<T>, Fault> {
    fn or_absent(self) -> Option<T> {
        self.ok().flatten()
    }
}

/// The content of a string. `raw` must be valid JSON.
#[inline]
pub(crate) fn string(raw: &str) -> Option<Cow<'_, str>> {
    let inner = raw.strip_prefix('"')?.strip_suffix('"')?;
    spend(inner.len());
    match memchr::memchr(b'\\', inner.as_bytes()) {
        None => Some(Cow::Borrowed(inner)),
        Some(_) => serde_json::from_str(raw).ok().map(Cow::Owned),
    }
}

/// The items of an array.
pub(crate) fn array(raw: &str) -> Option<Vec<&RawValue>> {
    serde_json::from_str(raw).ok().map(|Array(items)| items)
}

/// Accepts `3` and `3.0`, because JavaScript has only one number type.
fn whole(raw: &str) -> Option<i64> {
    raw.parse()
        .ok()
        .or_else(|| exact_integer(raw.parse().ok()?))
}

#[expect(clippy::cast_possible_truncation, reason = "an integer up to 2^53")]
pub(crate) fn exact_integer(number: f64) -> Option<i64> {
    const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
    (number.fract() == 0.0 && number.abs() <= EXACT_MAX).then_some(number as i64)
}

/// An array of bounded length.
pub(super) struct Array<'a>(pub(super) Vec<&'a RawValue>);

impl<'de> Deserialize<'de> for Array<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Array<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(item) = items.next_element::<&RawValue>()? {
            spend(item.get().len());
            if self.0.len() == ITEMS_MAX {
                return Err(A::Error::custom(format_args!(
                    "too many items, limit {ITEMS_MAX}"
                )));
            }
            self.0.push(item);
        }
        Ok(self)
    }
}

/// Without escapes a name stays where it is.
#[derive(Deserialize)]
#[serde(transparent)]
pub(crate) struct Name<'a>(#[serde(borrow)] pub(crate) Cow<'a, str>);

impl<'de> Deserialize<'de> for Object<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Level)
    }
}

struct Level;

impl<'de> Visitor<'de> for Level {
    type Value = Object<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Object<'de>, A::Error> {
        let mut members = Vec::with_capacity(16);
        while let Some((Name(name), value)) = map.next_entry::<_, &RawValue>()? {
            spend(name.len() + value.get().len());
            if members.len() == ITEMS_MAX {
                return Err(A::Error::custom("too many members"));
            }
            members.push((name, value));
        }
        Ok(Object(members))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SENT: &str = r#"{"t":"x","e":"a\nb","n":7,"f":7.0,"h":7.5,"huge":1e400,"big":9223372036854775807,"no":null,"b":false,"z":0,
        "o":{"k":1.10},"l":[1, 2],"twice":1,"twice":2,"\u006bey":3}"#;

    fn sent() -> Object<'static> {
        serde_json::from_str(SENT).unwrap()
    }

    #[test]
    fn members_are_what_they_must_be_or_a_fault_names_them() {
        let object = sent();
        assert_eq!(object.text("t").unwrap().unwrap(), "x");
        assert_eq!(object.text("e").unwrap().unwrap(), "a\nb");
        assert_eq!(object.id("n").unwrap().unwrap(), "7");
        assert_eq!(
            (object.int("n"), object.int("f"), object.int("z")),
            (Ok(Some(7)), Ok(Some(7)), Ok(Some(0)))
        );
        assert_eq!(object.int("big"), Ok(Some(i64::MAX)));
        assert_eq!(
            (object.bool("b"), object.float("h")),
            (Ok(Some(false)), Ok(Some(7.5)))
        );
        assert_eq!(
            (object.int("no"), object.int("missing")),
            (Ok(None), Ok(None))
        );
        assert_eq!(
            (object.int("twice"), object.int("key")),
            (Ok(Some(2)), Ok(Some(3)))
        );
        for (fault, reason) in [
            (object.text("n").unwrap_err(), "must be a string, is 7"),
            (
                object.int("h").unwrap_err(),
                "must be a 64-bit integer, is 7.5",
            ),
            (
                object.float("huge").unwrap_err(),
                "must be a 64-bit number, is 1e400",
            ),
            (
                object.object("l").map(drop).unwrap_err(),
                "must be an object, is [1, 2]",
            ),
        ] {
            assert_eq!(fault.1, reason);
        }
        assert_eq!(object.int("h").or_absent(), None);
    }

    #[test]
    fn the_rest_is_the_unnamed_members() {
        let object: Object<'_> =
            serde_json::from_str(r#"{"t":"e","other":1.10,"none":null}"#).unwrap();
        assert_eq!(
            object.rest(&["t"]).finish().unwrap(),
            r#"{"other":1.10,"none":null}"#
        );
        assert_eq!(
            object.required("absent", Object::text).unwrap_err(),
            ("absent", "is missing".to_owned())
        );
    }

    #[test]
    fn values_keep_their_bytes() {
        let object = sent();
        assert_eq!(object.raw("o").unwrap().get(), r#"{"k":1.10}"#);
        assert_eq!(object.list("l").unwrap().unwrap()[1].get(), "2");
        assert_eq!(
            object.object("o").unwrap().unwrap().raw("k").unwrap().get(),
            "1.10"
        );
    }
}
