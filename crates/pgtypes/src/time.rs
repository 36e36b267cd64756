//! Dates and times: their texts and their calendar. Dates are days, and times microseconds, since 1970.

mod interval;
pub(crate) mod to_char;
mod unit;

use std::ops::RangeInclusive;

use chrono::{DateTime, Months, NaiveDate, NaiveDateTime};

pub(crate) use interval::Interval;
pub(crate) use unit::Unit;

use crate::Type;
use crate::error::{Result, out_of_range};
use crate::zone::Zone;

pub(crate) use watershed_schema::DAY_US;

pub(crate) const SECOND_US: i64 = 1_000_000;
pub(crate) const MINUTE_US: i64 = 60 * SECOND_US;
pub(crate) const HOUR_US: i64 = 60 * MINUTE_US;
/// From PostgreSQL's first day to about the year 260 000.
pub(crate) const DAYS: RangeInclusive<i64> = -2_440_588..=94_000_000;
pub(crate) const MICROSECONDS: RangeInclusive<i64> = *DAYS.start() * DAY_US..=*DAYS.end() * DAY_US;

pub(crate) fn calendar(local_us: i64) -> Result<NaiveDateTime> {
    let time = DateTime::from_timestamp_micros(local_us).map(|time| time.naive_utc());
    time.ok_or_else(|| out_of_range("timestamp"))
}

/// A year before the common era is negative here, and there is no year 0.
pub(crate) fn day(year: i64, month: i64, day: i64) -> Option<i64> {
    let year = i32::try_from(year + i64::from(year < 0))
        .ok()
        .filter(|_| year != 0)?;
    let date = NaiveDate::from_ymd_opt(year, month.try_into().ok()?, day.try_into().ok()?)?;
    Some(date.to_epoch_days().into())
}

/// Months and days are added on the clocks of the zone, one after the other.
pub(crate) fn plus(mut at_us: i64, interval: Interval, zone: Zone) -> Result<i64> {
    let beyond = || out_of_range("timestamp");
    if interval.months != 0 {
        let (time, months) = (
            calendar(zone.local(at_us))?,
            Months::new(interval.months.unsigned_abs()),
        );
        let moved = match interval.months {
            ..0 => time.checked_sub_months(months),
            _ => time.checked_add_months(months),
        };
        at_us = zone.instant(moved.ok_or_else(beyond)?.and_utc().timestamp_micros());
    }
    if interval.days != 0 {
        let moved = i64::from(interval.days)
            .checked_mul(DAY_US)
            .and_then(|us| us.checked_add(zone.local(at_us)));
        at_us = zone.instant(moved.ok_or_else(beyond)?);
    }
    at_us.checked_add(interval.us).ok_or_else(beyond)
}

/// Takes a number of this many digits.
fn number(rest: &mut &str, digits: RangeInclusive<usize>) -> Option<i64> {
    let count = rest.bytes().take_while(u8::is_ascii_digit).count();
    let taken;
    (taken, *rest) = rest.split_at(count.min(*digits.end()));
    taken.parse().ok().filter(|_| digits.contains(&taken.len()))
}

fn skip(rest: &mut &str, prefix: char) -> Option<()> {
    rest.strip_prefix(prefix).map(|after| *rest = after)
}

/// Takes `hours:minutes[:seconds[.fraction]]`.
fn clock(rest: &mut &str) -> Option<i64> {
    let hours = number(rest, 1..=9)?;
    skip(rest, ':')?;
    let minutes = number(rest, 1..=2).filter(|minutes| *minutes < 60)?;
    let mut us = hours * HOUR_US + minutes * MINUTE_US;
    if skip(rest, ':').is_some() {
        us += number(rest, 1..=2).filter(|seconds| *seconds <= 60)? * SECOND_US;
        if let Some(digits) = rest.strip_prefix('.') {
            let fraction;
            (fraction, *rest) =
                rest.split_at(1 + digits.bytes().take_while(u8::is_ascii_digit).count());
            us += crate::numeric::whole((fraction.parse::<f64>().ok()? * 1e6).round_ties_even())
                .ok()?;
        }
    }
    Some(us)
}

/// Takes `+01`, `-0530` or `+05:30`, which is east of Greenwich.
fn offset(rest: &mut &str) -> Option<Zone> {
    let sign = skip(rest, '+')
        .map(|()| 1)
        .or_else(|| skip(rest, '-').map(|()| -1))?;
    if rest.len() == 3 {
        return None;
    }
    let mut us = number(rest, 1..=2).filter(|hours| *hours < 16)? * HOUR_US;
    for unit in [MINUTE_US, SECOND_US] {
        if skip(rest, ':').is_some() || unit == MINUTE_US && rest.len() == 2 {
            us += number(rest, 2..=2).filter(|part| *part < 60)? * unit;
        }
    }
    Some(Zone::Fixed {
        offset_us: sign * us,
    })
}

/// A time of day before 24:00. An offset has no effect.
pub(crate) fn of_day(text: &str) -> Option<i64> {
    let mut rest = text.trim_ascii();
    let us = clock(&mut rest).filter(|us| *us < DAY_US)?;
    (rest.is_empty() || offset(&mut rest).is_some() && rest.is_empty()).then_some(us)
}

/// A date in ISO's order, perhaps with a time and a zone.
pub(crate) struct Written<'a> {
    pub(crate) local_us: i64,
    of_day_us: Option<i64>,
    has_t: bool,
    /// The offset, or else the name.
    pub(crate) zone: std::result::Result<Option<Zone>, &'a str>,
}

impl<'a> Written<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let text = match text.trim_ascii() {
            "epoch" => "1970-01-01 Z",
            other => other,
        };
        let (mut rest, era) = text
            .strip_suffix(" BC")
            .map_or((text, 1), |rest| (rest, -1));
        let year = era * number(&mut rest, 4..=4)?;
        let dash = rest
            .chars()
            .next()
            .filter(|first| matches!(first, '-' | '/'));
        let mut part = || match dash {
            Some(dash) => skip(&mut rest, dash).and_then(|()| number(&mut rest, 1..=2)),
            None => number(&mut rest, 2..=2),
        };
        let midnight_us = day(year, part()?, part()?)? * DAY_US;
        let has_t = skip(&mut rest, 'T')
            .or_else(|| skip(&mut rest, 't'))
            .is_some();
        if !has_t && !rest.is_empty() {
            skip(&mut rest, ' ')?;
            rest = rest.trim_ascii_start();
        }
        let of_day_us = match has_t || rest.starts_with(|first: char| first.is_ascii_digit()) {
            true => Some(clock(&mut rest).filter(|us| *us <= DAY_US)?),
            false => None,
        };
        rest = rest.trim_ascii_start();
        let zone = match rest {
            "" => Ok(None),
            "Z" | "z" => Ok(Some(Zone::UTC)),
            _ if rest.starts_with(['+', '-']) => {
                Ok(Some(offset(&mut rest).filter(|_| rest.is_empty())?))
            }
            name => Err(name),
        };
        Some(Self {
            local_us: midnight_us + of_day_us.unwrap_or(0),
            of_day_us,
            has_t,
            zone,
        })
    }

    /// Whether PostgreSQL reads it as this type, and as the same time.
    pub(crate) fn fits(&self, kind: Type) -> bool {
        match kind {
            Type::Time => !self.has_t && self.of_day_us.is_some_and(|us| us < DAY_US),
            Type::Date => self.of_day_us != Some(DAY_US),
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::print;

    #[test]
    fn printed_times_and_intervals_are_read_back_and_damaged_ones_never_panic() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..10_000 {
            let (at_us, offset_us) = (
                random.i64(-(1 << 57)..1 << 57),
                random.i64(-900..900) * MINUTE_US,
            );
            let (months, days) = (random.i32(-30..30), random.i32(-3..3));
            let interval = Interval {
                months,
                days,
                us: at_us >> random.u8(4..64),
            };
            let (mut time, mut length) = (Vec::new(), Vec::new());
            print::timestamp(&mut time, at_us, Some(offset_us)).unwrap();
            print::interval(&mut length, months, days, interval.us);
            let [time, length] = [time, length].map(|text| String::from_utf8(text).unwrap());
            let read = Written::parse(&time).expect(&time);
            assert_eq!(
                read.zone.unwrap().unwrap().instant(read.local_us),
                at_us,
                "{time}"
            );
            assert_eq!(Interval::parse(&length), Some(interval), "{length}");
            for text in [time, length] {
                let mut damage = |own| {
                    random.choice(
                        [own; 9]
                            .into_iter()
                            .chain("9ü.:-PT ".chars())
                            .collect::<Vec<_>>(),
                    )
                };
                let damaged = String::from_iter(text.chars().filter_map(&mut damage));
                let _read = (
                    Written::parse(&damaged),
                    of_day(&damaged),
                    Interval::parse(&damaged),
                );
            }
        }
    }
}
