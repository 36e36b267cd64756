//! Calendar periods, in UTC and in a time zone: numbered without holes, so that the one `k` later is `index + k`.

use chrono::{Datelike as _, NaiveDate};
use watershed_schema::DAY_US;

use super::zone::Zone;

const HOUR_US: i64 = 3_600_000_000;

/// Length of a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grain {
    Minute,
    Hour,
    Day,
    /// From Monday on (ISO 8601).
    Week,
    Month,
}

impl Grain {
    /// All words, for messages.
    pub const NAMES: &'static str = "minute, hour, day, week, month";

    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "minute" => Self::Minute,
            "hour" => Self::Hour,
            "day" => Self::Day,
            "week" => Self::Week,
            "month" => Self::Month,
            _ => return None,
        })
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Minute => "minute",
            Self::Hour => "hour",
            Self::Day => "day",
            Self::Week => "week",
            Self::Month => "month",
        }
    }

    /// The number of the period that contains a time (microseconds).
    pub fn index(self, at_us: i64) -> i64 {
        match self {
            Self::Minute => at_us.div_euclid(60_000_000),
            Self::Hour => at_us.div_euclid(3_600_000_000),
            Self::Day => at_us.div_euclid(DAY_US),
            // 1970-01-01 was a Thursday.
            Self::Week => (at_us.div_euclid(DAY_US) + 3).div_euclid(7),
            Self::Month => month_of(at_us.div_euclid(DAY_US)),
        }
    }

    /// When the period with this number begins, microseconds.
    pub fn start(self, index: i64) -> i64 {
        match self {
            Self::Minute => index.saturating_mul(60_000_000),
            Self::Hour => index.saturating_mul(3_600_000_000),
            Self::Day => index.saturating_mul(DAY_US),
            Self::Week => (index * 7 - 3).saturating_mul(DAY_US),
            Self::Month => first_day(index).saturating_mul(DAY_US),
        }
    }

    /// The length when measured from an actor's own anchor: 1, 7 or 30 days.
    pub fn rolling_us(self) -> i64 {
        match self {
            Self::Minute => 60_000_000,
            Self::Hour => 3_600_000_000,
            Self::Day => DAY_US,
            Self::Week => 7 * DAY_US,
            Self::Month => 30 * DAY_US,
        }
    }
}

/// The periods of a time zone. A day may have 23 or 25 hours, and a repeated hour is two periods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Calendar {
    pub grain: Grain,
    pub zone: Zone,
}

impl Calendar {
    /// The number of the day, week or month that contains a time. It never decreases.
    pub fn index(self, at_us: i64) -> i64 {
        let index = self.grain.index(self.zone.local(at_us));
        // Clocks may go back across midnight.
        let has_ended = matches!(self.zone, Zone::Named(_)) && self.start(index + 1) <= at_us;
        index + i64::from(has_ended)
    }

    /// The first instant of the day, week or month with this number.
    pub fn start(self, index: i64) -> i64 {
        self.zone.first_instant(self.grain.start(index))
    }

    /// The start of the period that contains a time.
    pub fn floor(self, at_us: i64) -> i64 {
        let Self { grain, zone } = self;
        match (grain, zone) {
            (Grain::Minute, _) | (_, Zone::UTC) => grain.start(grain.index(at_us)),
            (Grain::Hour, _) => {
                let start_us = at_us.saturating_sub(zone.local(at_us).rem_euclid(HOUR_US));
                if zone.offset_us(start_us) == zone.offset_us(at_us) {
                    start_us
                } else {
                    zone.change(start_us, at_us)
                }
            }
            _ => self.start(self.index(at_us)),
        }
    }

    /// The start of the period after the one that begins at `start_us`.
    pub fn next(self, start_us: i64) -> i64 {
        if !matches!(self.grain, Grain::Minute | Grain::Hour) {
            return self.start(self.index(start_us) + 1);
        }
        let mut next_us = self.floor(start_us + self.grain.rolling_us());
        // A clock change may have cut hours short.
        while self.floor(next_us - 1) > start_us {
            next_us = self.floor(next_us - 1);
        }
        next_us
    }
}

/// Remembers a function of time that never decreases and seldom changes, such as the start of a day.
#[derive(Debug, Default)]
pub struct ByTime(Vec<(i64, Option<i64>)>);

impl ByTime {
    /// A slot has 36 minutes, and all of them a year.
    const SLOT_BITS: u32 = 31;
    const SLOTS: i64 = 1 << 14;

    /// The function must be the same in each call.
    #[inline]
    pub fn get(&mut self, at_us: i64, function: impl Fn(i64) -> i64) -> i64 {
        let slot = at_us >> Self::SLOT_BITS;
        let place = usize::try_from(slot & (Self::SLOTS - 1)).unwrap_or_default();
        if self.0.len() <= place {
            self.0.resize(place + 1, (i64::MAX, None));
        }
        if self.0[place].0 != slot {
            let start_us = slot << Self::SLOT_BITS;
            let (first, last) = (
                function(start_us),
                function(start_us | ((1 << Self::SLOT_BITS) - 1)),
            );
            self.0[place] = (slot, (first == last).then_some(first));
        }
        self.0[place].1.unwrap_or_else(|| function(at_us))
    }
}

/// Months since January 1970 of a day since 1970-01-01.
fn month_of(day: i64) -> i64 {
    let date = i32::try_from(day)
        .ok()
        .and_then(NaiveDate::from_epoch_days)
        .unwrap_or_else(|| end_of_time(day));
    i64::from(date.year() - 1970) * 12 + i64::from(date.month0())
}

/// Day since 1970-01-01 on which a month begins.
fn first_day(month: i64) -> i64 {
    let year = i32::try_from(month.div_euclid(12).saturating_add(1970)).ok();
    let date = year.zip(
        MONTHS
            .get(usize::try_from(month.rem_euclid(12)).unwrap_or_default())
            .copied(),
    );
    let first = date.and_then(|(year, month)| NaiveDate::from_ymd_opt(year, month, 1));
    i64::from(first.unwrap_or_else(|| end_of_time(month)).to_epoch_days())
}

const MONTHS: [u32; 12] = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12];

/// Events have times of the years 1 to 9999; what a caller reckons beyond the calendar stays at its end.
fn end_of_time(side: i64) -> NaiveDate {
    if side < 0 {
        NaiveDate::MIN
    } else {
        NaiveDate::MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_and_weeks_are_those_of_another_calendar() {
        let epoch = NaiveDate::from_ymd_opt(1970, 1, 1).expect("a day");
        for day in (-719_000..2_900_000_i64).step_by(7).chain(-800..30_000) {
            let date = epoch + chrono::Duration::days(day);
            let month = i64::from(date.year()) * 12 + i64::from(date.month0()) - 1970 * 12;
            assert_eq!(Grain::Month.index(day * DAY_US + 5), month, "{date}");
            let first = (date.with_day(1).expect("a day") - epoch).num_days();
            assert_eq!(Grain::Month.start(month), first * DAY_US, "{date}");
            let monday = day - i64::from(date.weekday().num_days_from_monday());
            assert_eq!(
                Grain::Week.start(Grain::Week.index(day * DAY_US + DAY_US - 1)),
                monday * DAY_US,
                "{date}"
            );
        }
    }

    /// Each year has a change that is unusual: at midnight, back across it, by half an hour, by a day.
    #[test]
    fn local_periods_begin_where_the_clocks_show_a_new_one() {
        const QUARTER_US: i64 = HOUR_US / 4;
        for (name, year) in [
            ("America/Los_Angeles", 2026),
            ("Africa/Cairo", 2026),
            ("America/Havana", 2026),
            ("America/St_Johns", 2006),
            ("Australia/Lord_Howe", 2026),
            ("Pacific/Chatham", 2026),
            ("Pacific/Apia", 2011),
            ("Asia/Kathmandu", 2026),
        ] {
            let (zone, clocks) = (
                Zone::from_name(name),
                name.parse::<chrono_tz::Tz>().unwrap(),
            );
            let [days, hours] = [Grain::Day, Grain::Hour].map(|grain| Calendar {
                grain,
                zone: zone.unwrap(),
            });
            let date = |at| {
                chrono::DateTime::from_timestamp_micros(at)
                    .unwrap()
                    .with_timezone(&clocks)
                    .date_naive()
            };
            let first = days.floor(Grain::Month.start((year - 1970) * 12));
            let (mut day, mut hour) = (first, first);
            for at in (1..367 * 96).map(|quarter| first + quarter * QUARTER_US) {
                if date(at) > date(day) {
                    assert_eq!(days.next(day), at, "{name}");
                    day = at;
                }
                assert_eq!(days.floor(at), day, "{name}");
                while hours.next(hour) <= at {
                    assert!((1..=HOUR_US).contains(&(hours.next(hour) - hour)), "{name}");
                    hour = hours.next(hour);
                }
                assert_eq!(hours.floor(at), hour, "{name}");
                assert!(hour >= day, "{name}");
            }
        }
    }

    #[test]
    fn a_period_holds_its_beginning_and_not_its_end() {
        for grain in [
            Grain::Minute,
            Grain::Hour,
            Grain::Day,
            Grain::Week,
            Grain::Month,
        ] {
            for index in [-700, -1, 0, 1, 650] {
                let (start, end) = (grain.start(index), grain.start(index + 1));
                assert_eq!(
                    (grain.index(start), grain.index(end - 1), grain.index(end)),
                    (index, index, index + 1)
                );
                assert_eq!(Grain::from_name(grain.as_str()), Some(grain));
            }
        }
    }
}
