//! Time zones: the conversion between instants and local times, both in microseconds.

use chrono::{DateTime, Datelike as _, NaiveDateTime, Offset as _, TimeZone as _};
use chrono_tz::Tz;
use watershed_schema::DAY_US;

const SECOND_US: i64 = 1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub enum Zone {
    Fixed { offset_us: i64 },
    Named(#[serde(with = "by_name")] Tz),
}

mod by_name {
    use chrono_tz::Tz;
    use serde::{Deserialize as _, Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(zone: &Tz, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(zone.name())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Tz, D::Error> {
        String::deserialize(from)?
            .parse()
            .map_err(de::Error::custom)
    }
}

/// The library lists clock changes up to 2099. A later year has those of one with the same calendar.
fn in_listed_year(time: NaiveDateTime) -> NaiveDateTime {
    if time.year() < 2100 {
        return time;
    }
    let mut alike = (2072..2100).filter_map(|year| time.with_year(year));
    alike
        .find(|other| {
            other.weekday() == time.weekday() && other.date().leap_year() == time.date().leap_year()
        })
        .unwrap_or(time)
}

impl Default for Zone {
    fn default() -> Self {
        Self::UTC
    }
}

impl Zone {
    pub const UTC: Self = Self::Fixed { offset_us: 0 };
    /// The accepted forms, for messages.
    pub const FORM: &'static str = "a name such as Europe/Berlin, or an offset such as +05:30";

    /// Reads an IANA name in any case, or an offset: `+05:30`, `+0530` or `+05`.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        if name.eq_ignore_ascii_case("UTC") {
            return Some(Self::UTC);
        }
        if name.starts_with(['+', '-']) {
            let zone: arrow::array::timezone::Tz = name.parse().ok()?;
            let offset = zone.offset_from_utc_datetime(&DateTime::UNIX_EPOCH.naive_utc());
            let offset_us = i64::from(offset.fix().local_minus_utc()) * SECOND_US;
            return Some(Self::Fixed { offset_us });
        }
        let mut zones = chrono_tz::TZ_VARIANTS.into_iter();
        zones
            .find(|zone| zone.name().eq_ignore_ascii_case(name))
            .map(Self::Named)
    }

    #[must_use]
    pub fn offset_us(self, at_us: i64) -> i64 {
        match self {
            Self::Fixed { offset_us } => offset_us,
            Self::Named(zone) => DateTime::from_timestamp_micros(at_us).map_or(0, |at| {
                let offset = zone.offset_from_utc_datetime(&in_listed_year(at.naive_utc()));
                i64::from(offset.fix().local_minus_utc()) * SECOND_US
            }),
        }
    }

    #[must_use]
    pub fn local(self, at_us: i64) -> i64 {
        at_us.saturating_add(self.offset_us(at_us))
    }

    /// A local time read with the offset of the day before, and with that of the day after.
    fn readings(self, local_us: i64) -> [i64; 2] {
        // No offset is larger than a day, and no zone changes its clocks twice within one.
        [-DAY_US, DAY_US]
            .map(|day| local_us.saturating_sub(self.offset_us(local_us.saturating_add(day))))
    }

    /// The instant of a local time. As in PostgreSQL, a repeated time is the later instant, and a
    /// skipped one has the offset from before the change.
    #[must_use]
    pub fn instant(self, local_us: i64) -> i64 {
        let [before, after] = self.readings(local_us);
        if self.local(after) == local_us {
            after
        } else {
            before
        }
    }

    /// The first instant at which the clocks show this time or a later one.
    #[must_use]
    pub fn first_instant(self, local_us: i64) -> i64 {
        let [before, after] = self.readings(local_us);
        let shown = [before, after]
            .into_iter()
            .find(|at| self.local(*at) == local_us);
        shown.unwrap_or_else(|| self.change(after, before))
    }

    /// The instant after `before_us` from which the offset is that of `after_us`.
    #[must_use]
    pub fn change(self, mut before_us: i64, mut after_us: i64) -> i64 {
        let offset_us = self.offset_us(after_us);
        while after_us - before_us > 1 {
            let middle = before_us.midpoint(after_us);
            if self.offset_us(middle) == offset_us {
                after_us = middle;
            } else {
                before_us = middle;
            }
        }
        after_us
    }
}
