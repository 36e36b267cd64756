//! The parser of all durations outside a PromQL expression: `90s`, `1h30m`, `1.5 h`, `7days`, `2 weeks`.

use std::time::Duration;

const SECOND_NS: u128 = 1_000_000_000;
const DAY_NS: u128 = 86_400 * SECOND_NS;

/// The kind of place in which a duration is written. All read the same spellings. They keep the
/// meanings that releases have given them: a month and a year are either 30 and 365 whole days, or
/// their averages of 30.44 and 365.25 days.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// Settings, the lifetimes of keys, streams, and the APIs of Jaeger and PostgreSQL: averages.
    Setting,
    /// Requests for events: whole days for one whole number of months or years, otherwise averages.
    Query,
    /// Flags of commands: like [`Self::Query`], but only with the units `M` and `y`, and no space.
    Command,
    /// Documents and the parameters of PromQL: whole days. A number without a unit is seconds.
    Prometheus,
}

/// Reads numbers with units, and adds them. `0` needs no unit. Parts of a nanosecond are dropped.
#[must_use]
pub fn parse(text: &str, place: Place) -> Option<Duration> {
    if let Ok(seconds) = text.parse::<f64>() {
        let is_allowed = place == Place::Prometheus || text == "0";
        return (Duration::try_from_secs_f64(seconds).ok()).filter(|_| is_allowed);
    }
    let is_whole = |number: &str| number.parse::<u32>().is_ok();
    let (text, has_whole_days) = match place {
        Place::Setting => (text, false),
        Place::Query => {
            let number = text.trim_end().trim_end_matches(char::is_alphabetic);
            (text, is_whole(number.trim_end()))
        }
        Place::Command if text.strip_suffix(['M', 'y']).is_some_and(is_whole) => {
            (text.trim_start_matches('+'), true)
        }
        Place::Command => (text, false),
        Place::Prometheus => (text, true),
    };
    let (mut rest, mut total_ns) = (text, 0_u128);
    loop {
        let (number, after) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (exponent, after) = exponent(after)?;
        let (unit, after) = split_while(after, char::is_alphabetic);
        let ns = scaled(number, exponent, unit_ns(unit, has_whole_days)?)?;
        (rest, total_ns) = (after.trim_start(), total_ns.checked_add(ns)?);
        if rest.is_empty() {
            let seconds = u64::try_from(total_ns / SECOND_NS).ok()?;
            return Some(Duration::new(
                seconds,
                u32::try_from(total_ns % SECOND_NS).ok()?,
            ));
        }
    }
}

/// The nearest milliseconds for [`Place::Prometheus`], of at most 292 years as in Prometheus.
#[must_use]
pub fn prometheus_ms(text: &str) -> Option<i64> {
    let ns = i64::try_from(parse(text, Place::Prometheus)?.as_nanos()).ok()?;
    Some(ns.checked_add(500_000)? / 1_000_000)
}

fn split_while(text: &str, belongs: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|next| !belongs(next)).unwrap_or(text.len()))
}

/// The exponent at the start of `e3ms`, or 0, and the rest. No unit starts with `e`.
fn exponent(text: &str) -> Option<(i32, &str)> {
    let Some(after) = text.strip_prefix(['e', 'E']) else {
        return Some((0, text));
    };
    let (digits, rest) = split_while(after, |next| !next.is_alphabetic());
    Some((digits.trim_end().parse().ok()?, rest))
}

/// The exact product of a decimal number and a unit. Spaces may group the digits.
fn scaled(number: &str, exponent: i32, unit_ns: u128) -> Option<u128> {
    let number = String::from_iter(number.split_whitespace());
    let (whole, fraction) = number.split_once('.').unwrap_or((&number, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let fraction = fraction.trim_end_matches('0');
    let digits: u128 = format!("0{whole}{fraction}").parse().ok()?;
    let exponent = exponent.checked_sub(i32::try_from(fraction.len()).ok()?)?;
    let power = 10_u128.checked_pow(exponent.unsigned_abs())?;
    let product = digits.checked_mul(unit_ns)?;
    if exponent < 0 {
        Some(product / power)
    } else {
        product.checked_mul(power)
    }
}

fn unit_ns(unit: &str, has_whole_days: bool) -> Option<u128> {
    Some(match unit {
        "d" | "day" | "days" => DAY_NS,
        "w" | "wk" | "wks" | "week" | "weeks" => 7 * DAY_NS,
        "M" | "month" | "months" if has_whole_days => 30 * DAY_NS,
        "M" | "month" | "months" => 3_044 * DAY_NS / 100,
        "y" | "yr" | "yrs" | "year" | "years" if has_whole_days => 365 * DAY_NS,
        "y" | "yr" | "yrs" | "year" | "years" => 36_525 * DAY_NS / 100,
        // The shorter units may have capitals. Go also writes the Greek mu in place of the micro sign.
        _ => match unit.to_lowercase().as_str() {
            "ns" | "nsec" | "nanos" => 1,
            "us" | "\u{b5}s" | "\u{3bc}s" | "usec" => 1_000,
            "ms" | "msec" | "millis" => 1_000_000,
            "s" | "sec" | "secs" | "second" | "seconds" => SECOND_NS,
            "m" | "min" | "mins" | "minute" | "minutes" => 60 * SECOND_NS,
            "h" | "hr" | "hrs" | "hour" | "hours" => 3_600 * SECOND_NS,
            _ => return None,
        },
    })
}
