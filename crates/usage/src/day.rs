//! Days in UTC.

use std::fmt;
use std::ops::RangeInclusive;

use chrono::DateTime;
use serde::{Deserialize, Serialize};
use watershed_schema::DAY_US;

/// A day in UTC, counted from 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Day(pub i64);

impl Day {
    /// All days.
    pub const ALL: RangeInclusive<Self> = Self::of(i64::MIN)..=Self::of(i64::MAX);

    /// The day of a time in microseconds.
    #[must_use]
    pub const fn of(at_us: i64) -> Self {
        Self(at_us.div_euclid(DAY_US))
    }

    /// Its first microsecond.
    #[must_use]
    pub fn start_us(self) -> i64 {
        self.0.saturating_mul(DAY_US)
    }

    /// Its last microsecond.
    #[must_use]
    pub fn end_us(self) -> i64 {
        self.start_us().saturating_add(DAY_US - 1)
    }

    /// The day so many days before.
    #[must_use]
    pub fn before(self, days: i64) -> Self {
        Self(self.0 - days)
    }

    /// The days of a range, in order.
    pub fn each(days: &RangeInclusive<Self>) -> impl DoubleEndedIterator<Item = Self> + use<> {
        (days.start().0..=days.end().0).map(Self)
    }
}

/// `2026-03-01`.
impl fmt::Display for Day {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = DateTime::from_timestamp_micros(self.start_us());
        start.unwrap_or_default().date_naive().fmt(out)
    }
}
