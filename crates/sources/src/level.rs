//! Finds the level that a logger has written into a line, or into its fields (`docs/reference/logs.md`).

mod text;

use serde_json::value::RawValue;

use crate::json::{self, Object};
use crate::normalize::log_level;

/// The value of a field.
pub(crate) enum Value<'a> {
    Name(&'a str),
    Number(i64),
}

/// The level in the fields of a record. A name wins over a number, whose scale is only assumed.
pub(crate) fn of_fields<'a, T>(
    fields: impl Iterator<Item = (&'a str, T)>,
    read: impl Fn(T) -> Option<Value<'a>>,
) -> Option<&'static str> {
    let levels = fields.filter_map(|(key, value)| match (text::rank(key)?, read(value)?) {
        (rank, Value::Name(name)) => Some((rank, log_level(0, name)?)),
        // Pino and Bunyan count in tens, and OpenTelemetry in fours.
        (_, Value::Number(tens @ 10..=60)) => Some((u8::MAX, log_level(tens / 10 * 4, "")?)),
        _ => None,
    });
    // Of equal keys the last counts.
    let best = levels.reduce(|best, next| if next.0 <= best.0 { next } else { best });
    best.map(|(_, level)| level)
}

/// The level at the top of a JSON object.
pub(crate) fn of_object(object: &Object<'_>, reads_numbers: bool) -> Option<&'static str> {
    of_fields(object.members(), |value: &RawValue| {
        match value.get().parse() {
            Ok(number) => reads_numbers.then_some(Value::Number(number)),
            Err(_) => value.get().strip_prefix('"').map(Value::Name),
        }
    })
}

/// The level of a line in JSON or in text.
pub(crate) fn of_line(line: &str) -> Option<&'static str> {
    let line = without_runtime_prefix(line).unwrap_or(line);
    if !line.starts_with('{') {
        return text::level(line);
    }
    let object = Object::parse(line)?;
    of_object(&object, true).or_else(|| {
        // Docker and Fluent Bit have the program's line there, and the Elastic Common Schema an object.
        let raw = object.raw("log")?.get();
        let inner = json::string(raw).unwrap_or(raw.into());
        match inner.starts_with('{') {
            true => of_object(&Object::parse(&inner)?, true),
            false => text::level(&inner),
        }
    })
}

/// In the files of containerd and CRI-O, a line follows `TIME stderr F `.
pub(crate) fn without_runtime_prefix(line: &str) -> Option<&str> {
    let fraction = line.get(19..).filter(|_| line.as_bytes()[10] == b'T')?;
    let rest = &fraction[fraction.bytes().take(17).position(|byte| byte == b' ')?..];
    (rest.strip_prefix(" stdout F ")).or_else(|| rest.strip_prefix(" stderr F "))
}
