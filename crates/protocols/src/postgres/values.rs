//! The text and binary forms of single values.

use std::fmt::{Display, LowerExp};
use std::io::Write as _;

use bytes::BufMut as _;
use chrono::{Datelike as _, NaiveDate};

pub(super) const DAY_US: i64 = 86_400_000_000;
/// Binary times count from the year 2000.
pub(super) const EPOCH_DAYS: i32 = 10_957;

pub(super) fn display(out: &mut Vec<u8>, value: impl Display) {
    write!(out, "{value}").expect("invariant: a vector takes all bytes");
}

/// Writes the last `N` decimal digits.
fn digits<const N: usize>(out: &mut Vec<u8>, value: i64) {
    let (mut text, mut rest) = ([0; N], value.unsigned_abs());
    for digit in text.iter_mut().rev() {
        *digit = b"0123456789"[usize::try_from(rest % 10).unwrap_or(0)];
        rest /= 10;
    }
    out.extend_from_slice(&text);
}

/// The shortest text that is read back as the same number.
pub(super) fn float(out: &mut Vec<u8>, value: impl Into<f64> + Display + LowerExp + Copy) {
    let wide: f64 = value.into();
    if wide.is_infinite() {
        display(out, if wide < 0.0 { "-Infinity" } else { "Infinity" });
    } else if wide.is_nan() || wide == 0.0 || (1e-4..1e15).contains(&wide.abs()) {
        display(out, value);
    } else {
        let text = format!("{value:e}");
        let (digits, exponent) = text.split_once('e').unwrap_or_default();
        let exponent: i32 = exponent.parse().unwrap_or_default();
        display(out, format_args!("{digits}e{exponent:+03}"));
    }
}

/// A time of day, or a length of time that is not negative.
pub(super) fn time(out: &mut Vec<u8>, us: i64) {
    let seconds = us / 1_000_000;
    match seconds / 3_600 {
        hours @ ..100 => digits::<2>(out, hours),
        hours => display(out, hours),
    }
    for part in [seconds / 60 % 60, seconds % 60] {
        out.push(b':');
        digits::<2>(out, part);
    }
    if us % 1_000_000 != 0 {
        out.push(b'.');
        digits::<6>(out, us);
        while out.pop_if(|digit| *digit == b'0').is_some() {}
    }
}

/// Writes a date, what `rest` adds, and the era. Returns `None` beyond the year 262 000.
pub(super) fn date(out: &mut Vec<u8>, days: i64, rest: impl FnOnce(&mut Vec<u8>)) -> Option<()> {
    let date = NaiveDate::from_epoch_days(days.try_into().ok()?)?;
    let (is_common_era, year) = date.year_ce();
    match year {
        ..10_000 => digits::<4>(out, year.into()),
        _ => display(out, year),
    }
    for part in [date.month(), date.day()] {
        out.push(b'-');
        digits::<2>(out, part.into());
    }
    rest(out);
    if !is_common_era {
        out.extend_from_slice(b" BC");
    }
    Some(())
}

/// With an offset, the local time of an instant and that offset.
pub(super) fn timestamp(out: &mut Vec<u8>, us: i64, offset_us: Option<i64>) -> Option<()> {
    let local = us.checked_add(offset_us.unwrap_or(0))?;
    date(out, local.div_euclid(DAY_US), |out| {
        out.push(b' ');
        time(out, local.rem_euclid(DAY_US));
        if let Some(offset_us) = offset_us {
            out.push(if offset_us < 0 { b'-' } else { b'+' });
            time(out, offset_us.abs());
            while out.ends_with(b":00") {
                out.truncate(out.len() - 3);
            }
        }
    })
}

pub(super) fn interval(out: &mut Vec<u8>, months: i32, days: i32, us: i64) {
    let (start, mut follows_negative) = (out.len(), false);
    for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if count != 0 {
            let sign = if follows_negative && count > 0 {
                "+"
            } else {
                ""
            };
            let plural = if count == 1 { "" } else { "s" };
            display(out, format_args!("{sign}{count} {unit}{plural} "));
            follows_negative = count < 0;
        }
    }
    if us == 0 && out.len() > start {
        out.pop();
        return;
    }
    if us < 0 || follows_negative {
        out.push(if us < 0 { b'-' } else { b'+' });
    }
    time(out, us.saturating_abs());
}

pub(super) fn hex(out: &mut Vec<u8>, bytes: &[u8]) {
    let digit = |value: u8| b"0123456789abcdef"[usize::from(value)];
    out.extend(
        bytes
            .iter()
            .flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]),
    );
}

/// The binary form of a decimal text: digits of the base 10 000.
pub(super) fn numeric(out: &mut Vec<u8>, text: &str) -> Option<()> {
    let unsigned = text.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let [before, after] = [whole, fraction].map(|part| part.len().div_ceil(4));
    out.put_i16((before + after).try_into().ok()?);
    out.put_i16(i16::try_from(before).ok()? - 1);
    out.put_u16(if text.starts_with('-') { 0x4000 } else { 0 });
    out.put_i16(fraction.len().try_into().ok()?);
    let zeros = |count| std::iter::repeat_n(b'0', count);
    let all = zeros(4 * before - whole.len()).chain(whole.bytes());
    let mut all = all.chain(fraction.bytes()).chain(zeros(3));
    for _ in 0..before + after {
        let group = all.by_ref().take(4);
        out.put_u16(group.fold(0, |sum, digit| sum * 10 + u16::from(digit - b'0')));
    }
    Some(())
}

/// Puts the element of an array that starts at `start` into quotes, if it needs them.
pub(super) fn quote_element(out: &mut Vec<u8>, start: usize) {
    let text = &out[start..];
    let is_special = |byte: &u8| b"{},\"\\\x0b".contains(byte) || byte.is_ascii_whitespace();
    if text.is_empty() || text.eq_ignore_ascii_case(b"NULL") || text.iter().any(is_special) {
        let text = out.split_off(start);
        out.push(b'"');
        for byte in text {
            out.extend(matches!(byte, b'"' | b'\\').then_some(b'\\'));
            out.push(byte);
        }
        out.push(b'"');
    }
}
