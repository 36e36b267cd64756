//! The types `json`, which keeps its text, and `jsonb`, whose text is in a normal form.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use serde_json::value::RawValue;
use watershed_work::{ITEM_STEPS, spend};

use crate::Numeric;
use crate::error::{Result, fail, invalid};

const DEPTH_MAX: usize = 64;
const TEXT_BYTES_MAX: usize = 4 << 20;
/// The bytes that the steps of one path read. Each reads all of the value that it enters.
const PATH_BYTES_MAX: usize = 16 * TEXT_BYTES_MAX;
/// The digits that exponents may add to a document.
const ADDED_DIGITS_MAX: usize = 4 << 10;

/// The members of an object by the length of their keys, and then by these.
type Members = BTreeMap<(usize, String), Json>;

#[derive(Debug)]
pub(crate) enum Json {
    Null,
    Text(String),
    /// Its text, and the key of its value.
    Number(String, String),
    Bool(bool),
    Array(Vec<Self>),
    Object(Members),
}

fn read<'a, T: serde::Deserialize<'a>>(text: &'a str) -> Result<T> {
    if text.len() > TEXT_BYTES_MAX {
        return fail(format!(
            "a JSON value has {} bytes, limit {TEXT_BYTES_MAX}",
            text.len()
        ));
    }
    spend(text.len());
    let expected = "JSON, in which a string has double quotes; ->> gives a text";
    serde_json::from_str(text)
        .ok()
        .ok_or_else(|| invalid("json", text, expected))
}

/// The value without the white space around it.
pub(crate) fn checked(text: &str) -> Result<&str> {
    read::<&RawValue>(text).map(RawValue::get)
}

pub(crate) fn elements(array: &str) -> Option<Vec<&RawValue>> {
    read(array).ok()
}

/// The keys of an object and their values. Of equal keys the last counts.
fn members(object: &str) -> Result<BTreeMap<String, &RawValue>> {
    read(object)
}

/// The value of a key; `None` also if the text is no object.
pub(crate) fn member<'a>(json: &'a str, key: &str) -> Result<Option<&'a str>> {
    if json.len() > TEXT_BYTES_MAX {
        return checked(json).map(Some);
    }
    Ok(members(json)
        .ok()
        .and_then(|all| all.get(key).map(|value| value.get())))
}

/// A negative position counts from the end.
pub(crate) fn element(json: &str, position: i64) -> Option<&str> {
    let all = elements(json)?;
    let at = position
        + if position < 0 {
            i64::try_from(all.len()).ok()?
        } else {
            0
        };
    all.get(usize::try_from(at).ok()?).map(|value| value.get())
}

pub(crate) fn at_path<'a, 'p>(
    json: &'a str,
    path: impl Iterator<Item = Option<&'p str>>,
) -> Result<Option<&'a str>> {
    let (mut value, mut bytes) = (checked(json).ok(), 0);
    for key in path {
        let Some((json, key)) = value.zip(key) else {
            return Ok(None);
        };
        bytes += json.len();
        if bytes > PATH_BYTES_MAX {
            return fail(format!(
                "too complex: the steps of a JSON path read more than {PATH_BYTES_MAX} bytes"
            ));
        }
        value = match json.starts_with('[') {
            true => key
                .trim_ascii_start()
                .parse::<i32>()
                .ok()
                .and_then(|at| element(json, at.into())),
            false => member(json, key)?,
        };
    }
    Ok(value)
}

/// A string without its quotes, and NULL for `null`.
pub(crate) fn as_text(value: Option<&str>) -> Result<Option<Cow<'_, str>>> {
    Ok(match value {
        Some(string) if string.starts_with('"') => Some(read::<String>(string)?.into()),
        other => other.filter(|value| *value != "null").map(Cow::from),
    })
}

impl Json {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        Self::of(checked(text)?, 0, &mut 0)
    }

    fn of(raw: &str, depth: usize, added: &mut usize) -> Result<Self> {
        if depth > DEPTH_MAX || *added > ADDED_DIGITS_MAX {
            return fail(format!(
                "a JSON value has more than {DEPTH_MAX} levels, or exponents of more than {ADDED_DIGITS_MAX} in all"
            ));
        }
        let mut inner = |value: &RawValue| Self::of(value.get(), depth + 1, added);
        Ok(match raw.as_bytes()[0] {
            b'n' => Self::Null,
            b't' | b'f' => Self::Bool(raw == "true"),
            b'"' => Self::Text(read(raw)?),
            b'[' => Self::Array(
                read::<Vec<_>>(raw)?
                    .into_iter()
                    .map(inner)
                    .collect::<Result<_>>()?,
            ),
            b'{' => {
                let all = members(raw)?
                    .into_iter()
                    .map(|(key, value)| Ok(((key.len(), key), inner(value)?)));
                Self::Object(all.collect::<Result<_>>()?)
            }
            _ => {
                let (number, mut bytes) = (Numeric::parse(raw)?, Vec::new());
                number.encode(&mut bytes);
                let text = number.to_string();
                *added += text.len().saturating_sub(raw.len());
                Self::Number(
                    text,
                    String::from_utf8_lossy(Numeric::key(&bytes)).into_owned(),
                )
            }
        })
    }

    /// A text that sorts as the value does.
    pub(crate) fn key(&self) -> String {
        let mut key = String::new();
        // PostgreSQL puts an empty array before all other values.
        if !matches!(self, Self::Array(all) if all.is_empty()) {
            self.write_key(&mut key).ok();
        }
        key
    }

    fn write_key(&self, out: &mut String) -> fmt::Result {
        match self {
            Self::Null => write!(out, "0"),
            Self::Text(text) => write!(out, "1{text}\0"),
            Self::Number(_, key) => write!(out, "2{key}"),
            Self::Bool(value) => write!(out, "3{value}"),
            Self::Array(all) => {
                write!(out, "4{:07}", all.len())?;
                all.iter().try_for_each(|value| value.write_key(out))
            }
            Self::Object(all) => {
                write!(out, "5{:07}", all.len())?;
                all.iter().try_for_each(|((_, key), value)| {
                    write!(out, "{key}\0")?;
                    value.write_key(out)
                })
            }
        }
    }

    /// The operator `@>`. `steps` limits the comparisons.
    pub(crate) fn contains(&self, part: &Self, is_top: bool, steps: &mut usize) -> Option<bool> {
        *steps = steps.checked_sub(1)?;
        spend(ITEM_STEPS);
        let mut any = |all: &[Self], part| {
            all.iter().try_fold(false, |found, one| {
                Some(found || one.contains(part, false, steps)?)
            })
        };
        match (self, part) {
            (Self::Array(all), Self::Array(parts)) => parts
                .iter()
                .try_fold(true, |found, part| Some(found && any(all, part)?)),
            (Self::Array(all), scalar) if is_top && !matches!(scalar, Self::Object(_)) => {
                any(all, scalar)
            }
            (Self::Object(all), Self::Object(parts)) => {
                parts.iter().try_fold(true, |found, (key, part)| {
                    Some(
                        found
                            && all
                                .get(key)
                                .map_or(Some(false), |one| one.contains(part, false, steps))?,
                    )
                })
            }
            (Self::Null, Self::Null) => Some(true),
            (Self::Bool(one), Self::Bool(other)) => Some(one == other),
            (Self::Text(one), Self::Text(other))
            | (Self::Number(_, one), Self::Number(_, other)) => Some(one == other),
            _ => Some(false),
        }
    }

    /// The strings that the operator `?` finds, in order.
    pub(crate) fn names(self) -> Vec<String> {
        let text = |value| match value {
            Self::Text(text) => Some(text),
            _ => None,
        };
        let mut names: Vec<_> = match self {
            Self::Object(all) => all.into_keys().map(|(_, key)| key).collect(),
            Self::Array(all) => all.into_iter().filter_map(text).collect(),
            scalar => text(scalar).into_iter().collect(),
        };
        names.sort_unstable();
        names
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |text: &str| serde_json::Value::from(text);
        let commas = || std::iter::once("").chain(std::iter::repeat(", "));
        match self {
            Self::Null => f.write_str("null"),
            Self::Text(text) => write!(f, "{}", quoted(text)),
            Self::Number(text, _) => f.write_str(text),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Array(all) => {
                f.write_char('[')?;
                all.iter()
                    .zip(commas())
                    .try_for_each(|(value, comma)| write!(f, "{comma}{value}"))?;
                f.write_char(']')
            }
            Self::Object(all) => {
                f.write_char('{')?;
                for (((_, key), value), comma) in all.iter().zip(commas()) {
                    write!(f, "{comma}{}: {value}", quoted(key))?;
                }
                f.write_char('}')
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normal_form_is_read_back_and_limits_hold() {
        let (mut random, mut valid) = (fastrand::Rng::with_seed(1), 0);
        let pieces = [
            "[",
            "]",
            "{\"a\":",
            "{\"ü\\n\":",
            "}",
            ",",
            "1.50",
            "-2e3",
            "\"x\"",
            "null",
            " ",
        ];
        for _ in 0..50_000 {
            let text =
                String::from_iter((0..random.usize(..6)).filter_map(|_| random.choice(pieces)));
            if let Ok(json) = Json::parse(&text) {
                let again = Json::parse(&json.to_string()).unwrap();
                assert_eq!(
                    (again.to_string(), again.key()),
                    (json.to_string(), json.key())
                );
                assert_eq!(again.contains(&json, true, &mut 100), Some(true));
                valid += 1;
            }
        }
        assert!(valid > 1_000, "{valid}");
        for text in [
            "[".repeat(99) + &"]".repeat(99),
            format!("[{}1]", "1e999,".repeat(9)),
        ] {
            assert!(Json::parse(&text).unwrap_err().0.contains("more than"));
        }
    }
}
