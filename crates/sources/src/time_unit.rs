//! Recognises numeric timestamps that were sent in the wrong unit.
//!
//! Units differ by a factor of 1000, so at most one of them puts a number between the years
//! 2004 and 2096. A large number that fits none and would fall into 1970 is refused. Small
//! numbers are not times in any other unit and are left alone.

use std::ops::Range;

use crate::Fault;

/// November 2004 to October 2096, in seconds since 1970.
const PLAUSIBLE_SECONDS: Range<i64> = 1_100_000_000..4_000_000_000;
/// The end of 1970, in seconds.
pub(crate) const FIRST_YEAR_SECONDS: i64 = 365 * 86_400;
const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// The nanoseconds per unit of the only unit in which `number` is a plausible time.
#[inline]
pub(crate) fn detect(number: i64) -> Option<i64> {
    [1, 1_000, 1_000_000, NANOS_PER_SECOND]
        .into_iter()
        .find(|nanos| {
            let per_second = NANOS_PER_SECOND / nanos;
            (PLAUSIBLE_SECONDS.start * per_second..PLAUSIBLE_SECONDS.end * per_second)
                .contains(&number)
        })
}

/// Reads a field that is specified in nanoseconds.
#[inline]
pub(crate) fn nanos(field: &'static str, number: u64) -> Result<u64, Fault> {
    const AMBIGUOUS: Range<i64> = 10 * NANOS_PER_SECOND..FIRST_YEAR_SECONDS * NANOS_PER_SECOND;
    match detect(number.cast_signed()) {
        Some(nanos) => Ok(number * nanos.cast_unsigned()),
        None if AMBIGUOUS.contains(&number.cast_signed()) => Err((
            field,
            format!("{number} is in 1970 and its unit is unclear; send nanoseconds since 1970"),
        )),
        None => Ok(number),
    }
}

/// Reads a decimal number that is specified in milliseconds. Returns microseconds.
#[expect(
    clippy::cast_possible_truncation,
    reason = "saturates, and the caller checks the range"
)]
pub(crate) fn millis(field: &'static str, text: &str) -> Option<Result<i64, Fault>> {
    const AMBIGUOUS: Range<i64> = 100_000_000..FIRST_YEAR_SECONDS * 1000;
    if let Ok(whole) = text.parse()
        && let Some(nanos) = detect(whole)
    {
        return Some(Ok(whole * nanos / 1000));
    }
    let number = text
        .parse::<f64>()
        .ok()
        .filter(|number| number.is_finite())?;
    Some(match detect(number as i64) {
        Some(nanos) => Ok((number * (nanos as f64 / 1e3)).round() as i64),
        None if AMBIGUOUS.contains(&(number as i64)) => Err((
            field,
            format!(
                "{number} is in 1970 and its unit is unclear; send milliseconds since 1970 or ISO 8601"
            ),
        )),
        None => Ok((number * 1e3).round() as i64),
    })
}
