//! Durations such as `7d`, `7days` or `1h 30m`.

const DAY_SECONDS: u64 = 86_400;
const LONGEST_US: i64 = 300 * 365 * 86_400 * 1_000_000;

/// The accepted forms, for messages.
pub(crate) const FORM: &str =
    "numbers with units, for example 90s, 1h 30m, 7d or 2 weeks; at most 300y";

/// Microseconds; `None` if the text is not a duration, or is longer than 300 years.
pub(crate) fn parse(text: &str) -> Option<i64> {
    let duration = whole_days(text).or_else(|| humantime::parse_duration(text).ok())?;
    i64::try_from(duration.as_micros())
        .ok()
        .filter(|micros| *micros <= LONGEST_US)
}

/// `2M` is 60 days and `1y` 365, where humantime has 30.44 and 365.25.
fn whole_days(text: &str) -> Option<std::time::Duration> {
    let (count, unit) = text.split_at(text.find(|digit: char| !digit.is_ascii_digit())?);
    let days = match unit.trim() {
        "M" | "month" | "months" => 30,
        "y" | "yr" | "yrs" | "year" | "years" => 365,
        _ => return None,
    };
    let seconds = count.parse::<u64>().ok()?.checked_mul(days * DAY_SECONDS)?;
    Some(std::time::Duration::from_secs(seconds))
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
