//! The texts in which single values are sent.

use std::fmt::{Display, LowerExp};
use std::io::Write as _;
use std::str::FromStr;

use chrono::{Datelike as _, NaiveDate};
use watershed_schema::DAY_US;

/// Binary times count from the year 2000.
pub const EPOCH_DAYS: i32 = 10_957;

pub fn display(out: &mut Vec<u8>, value: impl Display) {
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
pub fn float<F: Into<f64> + Display + LowerExp + FromStr + Copy>(out: &mut Vec<u8>, value: F) {
    let wide: f64 = value.into();
    if wide.is_infinite() {
        display(out, if wide < 0.0 { "-Infinity" } else { "Infinity" });
        return;
    }
    let (digits_max, bits) = if size_of::<F>() == 4 {
        (6, 24)
    } else {
        (15, 53)
    };
    let mut text = format!("{value:e}");
    let decimals = |text: &str| {
        text.find('.')
            .zip(text.find('e'))
            .map_or(0, |(dot, end)| end - dot - 1)
    };
    // Only such a value can be halfway between two texts, or have a text that is halfway to the next
    // float. PostgreSQL takes the even text, and none that is halfway.
    let may_tie =
        (wide * f64::from(1 << 30)).fract() == 0.0 && (decimals(&text) > 5 || wide.abs() > 1e6);
    if may_tie {
        let shortest = decimals(&text);
        let nearest = (shortest..17).map(|count| format!("{value:.count$e}"));
        let is_same = |text: &String| {
            text.parse::<F>()
                .is_ok_and(|read| read.into().to_bits() == wide.to_bits())
        };
        let mut texts = nearest.map(|near| if is_same(&near) { near } else { text.clone() });
        text = texts
            .find(|text| significant_bits(text) != Some(bits + 1))
            .unwrap_or(text);
    }
    let parts = text.split_once('e');
    match parts.and_then(|(digits, exponent)| Some((digits, exponent.parse::<isize>().ok()?))) {
        Some((digits, exponent)) if !(-4..digits_max).contains(&exponent) => {
            display(out, format_args!("{digits}e{exponent:+03}"));
        }
        Some((_, exponent)) if may_tie => {
            let count = decimals(&text).saturating_sub_signed(exponent);
            display(out, format_args!("{value:.count$}"));
        }
        _ => display(out, value),
    }
}

/// The binary digits of a whole number like `1.5e20`, without the zeros at their end.
fn significant_bits(text: &str) -> Option<u32> {
    let (digits, exponent) = text.trim_start_matches('-').split_once('e')?;
    let digits = digits.replace('.', "");
    let tens = exponent
        .parse::<u32>()
        .ok()?
        .checked_sub(u32::try_from(digits.len() - 1).ok()?)?;
    let whole = digits
        .parse::<u128>()
        .ok()?
        .checked_mul(5_u128.checked_pow(tens)?)?;
    (u128::BITS - whole.leading_zeros()).checked_sub(whole.trailing_zeros())
}

/// A time of day, or a length of time that is not negative.
pub fn time(out: &mut Vec<u8>, us: i64) {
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
pub fn date(out: &mut Vec<u8>, days: i64, rest: impl FnOnce(&mut Vec<u8>)) -> Option<()> {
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
pub fn timestamp(out: &mut Vec<u8>, us: i64, offset_us: Option<i64>) -> Option<()> {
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

pub fn interval(out: &mut Vec<u8>, months: i32, days: i32, us: i64) {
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

pub fn hex(out: &mut Vec<u8>, bytes: &[u8]) {
    let digit = |value: u8| b"0123456789abcdef"[usize::from(value)];
    out.extend(
        bytes
            .iter()
            .flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]),
    );
}

/// Puts the element of an array that starts at `start` into quotes, if it needs them.
pub fn quote_element(out: &mut Vec<u8>, start: usize) {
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
