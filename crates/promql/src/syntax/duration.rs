//! Durations, and arithmetic with them.

use super::tokens::{Tokens, is_number, unexpected};
use crate::error::{Result, excerpt, invalid};
use crate::number::{format_float, greatest, least, seconds, truncate};
use crate::{Error, Steps};

/// 292 years, as in Prometheus.
pub(crate) const DURATION_MS_MAX: i64 = i64::MAX / 1_000_000;

const UNITS: [(&str, f64); 7] = [
    ("y", 31_536e6),
    ("w", 6_048e5),
    ("d", 864e5),
    ("h", 36e5),
    ("m", 6e4),
    ("s", 1e3),
    ("ms", 1.0),
];

/// Reads a duration with units (`1h30m`) or in seconds (`1.5`), and returns its milliseconds.
///
/// # Errors
/// When the text is neither, or is more than 292 years.
pub fn parse_duration(text: &str) -> std::result::Result<i64, Error> {
    match text.parse().ok().or_else(|| with_units(text)) {
        Some(seconds) => milliseconds(seconds),
        None => invalid(format!(
            "{:?} is not a duration such as 90, 5m or 1h30m",
            excerpt(text)
        )),
    }
}

pub(super) fn milliseconds(seconds: f64) -> Result<i64> {
    let limit = DURATION_MS_MAX / 1000;
    if seconds.abs() <= limit as f64 {
        return Ok(truncate((seconds * 1000.0).round()));
    }
    let seconds = format_float(seconds);
    invalid(format!("a duration is {seconds} s; the limit is {limit} s"))
}

/// Reads a decimal, hexadecimal or octal number, or a duration as seconds.
pub(super) fn number(token: &str) -> Result<f64> {
    let text = token.replace('_', "").to_ascii_lowercase();
    let integer = |prefix, radix| i64::from_str_radix(text.strip_prefix(prefix)?, radix).ok();
    let integer = integer("0x", 16)
        .or(integer("0", 8))
        .map(|value| value as f64);
    let value = integer.or(text.parse().ok()).or(with_units(token));
    value.map_or_else(|| unexpected(token, "a number or a duration"), Ok)
}

/// The seconds of a duration whose units are in falling order.
fn with_units(text: &str) -> Option<f64> {
    let (mut rest, mut units, mut ms) = (text, UNITS.iter(), 0.0);
    loop {
        let (digits, after) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
        let end = after.find(|c: char| c.is_ascii_digit());
        let (unit, after) = after.split_at(end.unwrap_or(after.len()));
        ms += digits.parse::<f64>().ok()? * units.find(|(name, _)| *name == unit)?.1;
        if after.is_empty() {
            return Some(ms / 1000.0);
        }
        rest = after;
    }
}

/// Computes operands and the operators that bind tighter than `above`, in seconds.
pub(super) fn expression(tokens: &mut Tokens<'_>, whole: Steps, above: u8) -> Result<f64> {
    let mut left = match tokens.peek() {
        "-" | "+" => sign(tokens) * expression(tokens, whole, 2)?,
        _ => operand(tokens, whole)?,
    };
    loop {
        let (binds, apply): (u8, fn(f64, f64) -> f64) = match tokens.peek() {
            "+" => (1, |a, b| a + b),
            "-" => (1, |a, b| a - b),
            "*" => (2, |a, b| a * b),
            "/" => (2, |a, b| a / b),
            "%" => (2, |a, b| a % b),
            "^" => (3, f64::powf),
            _ => return Ok(left),
        };
        if binds <= above {
            return Ok(left);
        }
        tokens.take();
        left = apply(left, expression(tokens, whole, binds.min(2))?);
    }
}

/// Takes a sign if there is one.
pub(super) fn sign(tokens: &mut Tokens<'_>) -> f64 {
    if !tokens.skip("+") && tokens.skip("-") {
        -1.0
    } else {
        1.0
    }
}

pub(super) fn operand(tokens: &mut Tokens<'_>, whole: Steps) -> Result<f64> {
    let token = tokens.take();
    if is_number(token) {
        return number(token);
    }
    let name = token.to_ascii_lowercase();
    let value = match name.as_str() {
        "(" => expression(tokens, whole, 0)?,
        "step" if tokens.skip("(") => seconds(whole.step_ms),
        "range" if tokens.skip("(") => seconds(whole.end_ms - whole.start_ms),
        "min_of" | "max_of" if tokens.skip("(") => {
            let first = expression(tokens, whole, 0)?;
            tokens.require(",")?;
            let choose = if name == "min_of" { least } else { greatest };
            choose(first, expression(tokens, whole, 0)?)
        }
        _ => return unexpected(token, "a duration"),
    };
    tokens.require(")")?;
    Ok(value)
}
