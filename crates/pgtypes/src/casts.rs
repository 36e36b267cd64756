//! The casts between plain types, and with them the text of each value.

use std::borrow::Cow;

use crate::error::{Result, fail, invalid, out_of_range};
use crate::numeric::whole;
use crate::row::{Body, Row, Value, ok};
use crate::time::{self, DAY_US, Interval, Written};
use crate::{Numeric, Type, json, print};

/// The cast, if there is one. That of a type to itself changes only the Arrow type.
pub(crate) fn between(from: Type, to: Type) -> Option<Body> {
    use Type::{
        Bool, Date, Float4, Float8, Int4, Int8, Json, Jsonb, Text, Time, Timestamp, Timestamptz,
    };
    Some(match (from, to) {
        (Type::Numeric, Type::Numeric) => |row| ok(row.numeric(0)?),
        _ if from == to => return None,
        (Text | Json | Jsonb, Text | Json | Jsonb) | (Text, _) => |row| parse(row, row.text(0)),
        (Bool, Text) => |row| ok(if row.int(0) == 0 { "false" } else { "true" }),
        (_, Text) => |row| ok(text(row, 0)?),
        (Bool, Int4) | (Int4, Bool) => |row| ok(row.int(0)),
        (Jsonb, _) if to == Bool || to.is_number() => |row| match (row.text(0), row.result) {
            (text @ ("true" | "false"), Bool) => ok(text == "true"),
            (text, Bool) => Err(invalid(
                "bool",
                text,
                "a JSON boolean; ->> gives the text of a string",
            )),
            (text, _) => of_numeric(row, Numeric::parse(text)?),
        },
        (Type::Numeric, _) if to.is_number() => |row| of_numeric(row, row.numeric(0)?),
        (Float4, Type::Numeric) => |row| ok(Numeric::of_float(row.float(0), 6)?),
        (Float8, Type::Numeric) => |row| ok(Numeric::of_float(row.float(0), 15)?),
        (Float4 | Float8, Float4 | Float8) => |row| ok(fitted(row.float(0), row.result)?),
        (Float4 | Float8, _) if to.is_integer() => |row| ok(whole(row.float(0).round_ties_even())?),
        (_, Float4) if from.is_integer() => |row| ok(f64::from(row.int(0) as f32)),
        (_, Float8) if from.is_integer() => |row| ok(row.int(0) as f64),
        _ if from.is_integer() && (to <= Int8 && to != Bool || to == Type::Numeric) => {
            |row| ok(row.int(0))
        }
        (Date | Timestamp | Timestamptz, Date | Timestamp | Timestamptz)
        | (Timestamp | Timestamptz, Time) => |row| of_local(row, row.local(0), None),
        (Time, Type::Interval) => |row| ok(Interval::of_us(row.int(0))),
        (Type::Interval, Time) => |row| ok(row.interval(0).us.rem_euclid(DAY_US)),
        _ => return None,
    })
}

/// A float with the precision of its type.
#[expect(clippy::cast_possible_truncation, reason = "that is the purpose")]
pub(crate) fn fitted(value: f64, kind: Type) -> Result<f64> {
    let short = if kind == Type::Float4 {
        f64::from(value as f32)
    } else {
        value
    };
    if short.is_infinite() != value.is_infinite() || (short == 0.0) != (value == 0.0) {
        return Err(out_of_range("float4"));
    }
    Ok(short)
}

fn of_numeric<'a>(row: &Row<'a>, number: Numeric) -> Result<Value<'a>> {
    match row.result {
        Type::Numeric => ok(number),
        Type::Float4 | Type::Float8 => ok(float(&number.to_string(), row.result)?),
        _ => ok(number.to_integer()?),
    }
}

fn of_local<'a>(
    row: &Row<'a>,
    local_us: i64,
    zone: Option<crate::zone::Zone>,
) -> Result<Value<'a>> {
    ok(match row.result {
        Type::Date => local_us.div_euclid(DAY_US),
        Type::Time => local_us.rem_euclid(DAY_US),
        Type::Timestamptz => zone.unwrap_or(row.zone).instant(local_us),
        _ => local_us,
    })
}

fn float(text: &str, kind: Type) -> Result<f64> {
    let trimmed = text.trim_ascii();
    let value = match kind {
        Type::Float4 => trimmed.parse::<f32>().map(f64::from),
        _ => trimmed.parse(),
    };
    let value = value
        .ok()
        .ok_or_else(|| invalid(&kind.name(), text, "a number"))?;
    let mut digits = trimmed
        .bytes()
        .take_while(|byte| !byte.is_ascii_alphabetic());
    if (value == 0.0 || value.is_infinite()) && digits.any(|digit| (b'1'..=b'9').contains(&digit)) {
        return Err(out_of_range(&kind.name()));
    }
    Ok(value)
}

fn parse<'a>(row: &Row<'a>, text: &'a str) -> Result<Value<'a>> {
    let wrong = |expected| invalid(&row.result.name(), text, expected);
    match row.result {
        Type::Text => ok(text),
        Type::Json => ok(json::checked(text).map(|_| text)?),
        Type::Jsonb => ok(json::Json::parse(text)?.to_string()),
        Type::Bool => {
            let word = text.trim_ascii().to_ascii_lowercase();
            let names = |all: [&str; 4]| {
                !matches!(&*word, "" | "o") && all.iter().any(|name| name.starts_with(&word))
            };
            let (is_true, is_false) = (
                names(["true", "yes", "on", "1"]),
                names(["false", "no", "off", "0"]),
            );
            ok((is_true || is_false)
                .then_some(is_true)
                .ok_or_else(|| wrong("true or false"))?)
        }
        Type::Numeric => ok(Numeric::parse(text)?),
        Type::Float4 | Type::Float8 => ok(float(text, row.result)?),
        Type::Interval => {
            ok(Interval::parse(text).ok_or_else(|| wrong("a form such as 2 days 03:00:00"))?)
        }
        Type::Bytea => Ok(Value::Bytes(
            bytes(text).ok_or_else(|| wrong(r"\x and hexadecimal digits"))?,
        )),
        Type::Time if let Some(us) = time::of_day(text) => ok(us),
        Type::Date | Type::Time | Type::Timestamp | Type::Timestamptz => {
            let written = Written::parse(text).filter(|written| written.fits(row.result));
            let written = written.ok_or_else(|| wrong("a form such as 2025-03-01 12:30:00+01"))?;
            let zone = match written.zone {
                Ok(offset) => offset,
                Err(name) => Some(row.zone_named(name)?),
            };
            of_local(row, written.local_us, zone)
        }
        _ => ok(text
            .trim_ascii()
            .parse::<i64>()
            .ok()
            .ok_or_else(|| wrong("a whole number"))?),
    }
}

pub(crate) fn bytes(text: &str) -> Option<Vec<u8>> {
    let Some(digits) = text.strip_prefix("\\x") else {
        return (!text.contains('\\')).then(|| text.into());
    };
    let (pairs, []) = digits.as_bytes().as_chunks::<2>() else {
        return None;
    };
    let digit = |byte: u8| u8::try_from(char::from(byte).to_digit(16)?).ok();
    pairs
        .iter()
        .map(|[high, low]| Some(digit(*high)? << 4 | digit(*low)?))
        .collect()
}

/// The text in which an argument is sent.
#[expect(clippy::cast_possible_truncation, reason = "the value is a float4")]
pub(crate) fn text<'a>(row: &Row<'a>, index: usize) -> Result<Cow<'a, str>> {
    let mut out = Vec::new();
    let mut written = Some(());
    match row.types[index] {
        Type::Text | Type::Json | Type::Jsonb => return Ok(row.text(index).into()),
        Type::Bool => out.push(if row.int(index) == 0 { b'f' } else { b't' }),
        Type::Numeric => print::display(&mut out, row.numeric(index)?),
        Type::Float4 => print::float(&mut out, row.float(index) as f32),
        Type::Float8 => print::float(&mut out, row.float(index)),
        Type::Date => written = print::date(&mut out, row.int(index), |_| {}),
        Type::Time => print::time(&mut out, row.int(index)),
        kind @ (Type::Timestamp | Type::Timestamptz) => {
            let offset_us = (kind == Type::Timestamptz).then(|| row.zone.offset_us(row.int(index)));
            written = print::timestamp(&mut out, row.int(index), offset_us);
        }
        Type::Interval => {
            let Interval { months, days, us } = row.interval(index);
            print::interval(&mut out, months, days, us);
        }
        Type::Bytea => {
            out.extend_from_slice(b"\\x");
            print::hex(&mut out, row.bytes(index));
        }
        _ => print::display(&mut out, row.int(index)),
    }
    match written.and(String::from_utf8(out).ok()) {
        Some(text) => Ok(text.into()),
        None => fail("out of range for a date"),
    }
}
