//! The units of time, by the names that intervals, `extract` and `date_trunc` know.

use super::{DAY_US, HOUR_US, MINUTE_US, SECOND_US};

use Unit::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Unit {
    Microsecond,
    Millisecond,
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    Decade,
    Century,
    Millennium,
}

impl Unit {
    /// By its name in lower case.
    pub(crate) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "microsecond" | "microseconds" | "us" | "usec" | "usecs" => Microsecond,
            "millisecond" | "milliseconds" | "ms" | "msec" | "msecs" => Millisecond,
            "second" | "seconds" | "s" | "sec" | "secs" => Second,
            "minute" | "minutes" | "m" | "min" | "mins" => Minute,
            "hour" | "hours" | "h" | "hr" | "hrs" => Hour,
            "day" | "days" | "d" => Day,
            "week" | "weeks" | "w" => Week,
            "month" | "months" | "mon" | "mons" => Month,
            "quarter" | "qtr" => Quarter,
            "year" | "years" | "y" | "yr" | "yrs" => Year,
            "decade" | "decades" => Decade,
            "century" | "centuries" => Century,
            "millennium" | "millennia" => Millennium,
            _ => return None,
        })
    }

    pub(crate) fn microseconds(self) -> Option<i64> {
        [1, 1_000, SECOND_US, MINUTE_US, HOUR_US, DAY_US]
            .get(self as usize)
            .copied()
    }

    pub(crate) fn months(self) -> Option<i64> {
        [1, 3, 12, 120, 1_200, 12_000]
            .get((self as usize).checked_sub(Month as usize)?)
            .copied()
    }
}
