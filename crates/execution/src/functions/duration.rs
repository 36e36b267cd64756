//! The durations of queries, in microseconds.

use watershed_documents::duration::{self, Place};
use watershed_schema::DAY_US;

const LONGEST_US: i64 = 300 * 365 * DAY_US;

/// The accepted forms, for messages.
pub const FORM: &str = "numbers with units, for example 90s, 1h 30m, 7d or 2 weeks; at most 300y";

/// Microseconds; `None` if the text is not a duration, or is longer than 300 years.
pub fn parse(text: &str) -> Option<i64> {
    let duration = duration::parse(text, Place::Query)?;
    i64::try_from(duration.as_micros())
        .ok()
        .filter(|micros| *micros <= LONGEST_US)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_units_are_accepted() {
        for (text, seconds) in [
            ("7d", 604_800),
            ("7days", 604_800),
            ("7 d", 604_800),
            ("1w", 604_800),
            ("12h", 43_200),
            ("1hour", 3_600),
            ("1.5h", 5_400),
            ("1h 30min", 5_400),
            ("3m", 180),
            ("90s", 90),
            ("2000ms", 2),
            ("2M", 5_184_000),
            ("2 months", 5_184_000),
            ("1y", 31_536_000),
        ] {
            assert_eq!(parse(text), Some(seconds * 1_000_000), "{text}");
        }
        for wrong in [
            "",
            "d",
            "7",
            "-1d",
            "+1d",
            "7D",
            "301y",
            "99999999999999999999s",
            "7ü",
        ] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}
