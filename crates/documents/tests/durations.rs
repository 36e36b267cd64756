//! The parser against those that releases have used, which define its spellings and their meanings.

use std::time::Duration;

use proptest::prelude::*;
use watershed_documents::duration::{Place, parse, prometheus_ms};

const PLACES: [Place; 4] = [
    Place::Setting,
    Place::Query,
    Place::Command,
    Place::Prometheus,
];

const HUMANTIME: &str = " ?([0-9]{1,3}( [0-9]{3})?(\\.[0-9]{1,3})? ?\
    (nanos|nsec|ns|usec|us|µs|millis|msec|ms|seconds?|secs?|s|minutes?|mins?|m|hours?|hrs?|h\
    |days?|d|weeks?|wks?|w|months?|M|years?|yrs?|y) ?){1,3}";
const CALENDAR: &str = "[ +]?[0-9]{1,3}(\\.5)? ?(months?|M|years?|yrs?|y) ?";
const PROMQL: &str = "([0-9]{1,2}y)?([0-9]{1,3}w)?([0-9]{1,3}d)?([0-9]{1,3}h)?([0-9]{1,3}m)?([0-9]{1,3}s)?([0-9]{1,4}ms)?";
const NUMBER: &str = "\\+?[0-9]{0,4}(\\.[0-9]{0,3})?(e[0-3])?";
const NOISE: &str = "[0-9 .+eEdhmMsyµ-]{0,8}";

/// The meaning of a text in release 0.1.3.
fn released(text: &str, place: Place) -> Option<Duration> {
    let days = |count: u64, each: u64| Duration::from_secs(count * each * 86_400);
    let query = || {
        let (count, unit) = text.split_at(text.find(|next: char| !next.is_ascii_digit())?);
        match unit.trim() {
            "M" | "month" | "months" => Some(days(count.parse().ok()?, 30)),
            "y" | "yr" | "yrs" | "year" | "years" => Some(days(count.parse().ok()?, 365)),
            _ => None,
        }
    };
    let command =
        |(unit, each): (char, u64)| Some(days(text.strip_suffix(unit)?.parse().ok()?, each));
    let average = humantime::parse_duration(text).ok();
    match place {
        Place::Setting => average,
        Place::Query => query().or(average),
        Place::Command => [('M', 30), ('y', 365)]
            .into_iter()
            .find_map(command)
            .or(average),
        Place::Prometheus => {
            // No place took a negative duration. Half a millisecond was rounded in either direction.
            let is_half = |seconds: f64| ((seconds * 1e3).fract() - 0.5).abs() < 1e-3;
            let is_left_out = text.starts_with('-') || text.parse().is_ok_and(is_half);
            let ms = watershed_promql::parse_duration(text)
                .ok()
                .filter(|_| !is_left_out)?;
            Some(Duration::from_millis(u64::try_from(ms).ok()?))
        }
    }
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(1, 4_000))]

    #[test]
    fn released_spellings_work_everywhere_and_keep_their_meanings(
        text in prop_oneof![HUMANTIME, CALENDAR, PROMQL, NUMBER, NOISE],
    ) {
        // A number alone has no common meaning, and neither has a sign.
        let is_common = text.parse::<f64>().is_err() && !text.starts_with('+');
        for place in PLACES {
            let Some(meaning) = released(&text, place) else { continue };
            if place != Place::Prometheus {
                prop_assert_eq!(parse(&text, place), Some(meaning), "{:?}", place);
            } else {
                prop_assert_eq!(prometheus_ms(&text).map(i64::unsigned_abs).map(Duration::from_millis), Some(meaning));
            }
            for other in PLACES.into_iter().filter(|_| is_common) {
                prop_assert!(parse(&text, other).is_some(), "{:?}", other);
            }
        }
    }
}

#[test]
fn spellings_of_searches_and_of_go_work_everywhere() {
    for place in PLACES {
        for text in [".5s", "500.ms", "5e2ms", "5E-1S", "500MS", "500000\u{3bc}s"] {
            assert_eq!(
                parse(text, place),
                Some(Duration::from_millis(500)),
                "{text}"
            );
        }
        assert_eq!(parse("0", place), Some(Duration::ZERO));
    }
}

#[test]
fn mistakes_are_refused_everywhere() {
    let huge = "9".repeat(50) + "s";
    for place in PLACES {
        for text in [
            "", " ", "d", ".s", "-1", "-1d", "+1d", "1h30", "1.2.3s", "1m s", "7D", "7ü", "1es",
            "1e99s", "inf", "NaN", &huge,
        ] {
            assert_eq!(parse(text, place), None, "{text}");
        }
        assert_eq!(parse("30", place).is_some(), place == Place::Prometheus);
    }
}
