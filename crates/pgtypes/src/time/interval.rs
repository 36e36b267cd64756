//! The type `interval`: months, days and microseconds, each with its own sign.

use arrow::datatypes::IntervalMonthDayNano;

use super::Unit;
use super::{DAY_US, SECOND_US, clock};
use crate::error::{Error, Result, out_of_range};
use crate::numeric::whole;

/// The longest text that is read.
const TEXT_BYTES_MAX: usize = 256;
/// The days of a month, where one is compared or divided.
const MONTH_DAYS: i64 = 30;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Interval {
    pub(crate) months: i32,
    pub(crate) days: i32,
    pub(crate) us: i64,
}

impl From<IntervalMonthDayNano> for Interval {
    fn from(arrow: IntervalMonthDayNano) -> Self {
        Self {
            months: arrow.months,
            days: arrow.days,
            us: arrow.nanoseconds / 1_000,
        }
    }
}

fn beyond() -> Error {
    out_of_range("interval, whose hours may be up to 292 years")
}

impl Interval {
    pub(crate) fn new(months: i64, days: i64, us: i64) -> Result<Self> {
        let (months, days) = months
            .try_into()
            .ok()
            .zip(days.try_into().ok())
            .ok_or_else(beyond)?;
        Ok(Self { months, days, us })
    }

    pub(crate) fn of_us(us: i64) -> Self {
        Self {
            us,
            ..Self::default()
        }
    }

    /// The difference of two times, with days of 24 hours.
    pub(crate) fn between(later_us: i64, earlier_us: i64) -> Result<Self> {
        let us = later_us.checked_sub(earlier_us).ok_or_else(beyond)?;
        Self::new(0, us / DAY_US, us % DAY_US)
    }

    pub(crate) fn arrow(self) -> Result<IntervalMonthDayNano> {
        let nanoseconds = self.us.checked_mul(1_000).ok_or_else(beyond)?;
        Ok(IntervalMonthDayNano::new(
            self.months,
            self.days,
            nanoseconds,
        ))
    }

    pub(crate) fn parts(self) -> [i64; 3] {
        [self.months.into(), self.days.into(), self.us]
    }

    /// The microseconds by which intervals are compared.
    pub(crate) fn length(self) -> i128 {
        let [months, days, us] = self.parts();
        i128::from(months * MONTH_DAYS + days) * i128::from(DAY_US) + i128::from(us)
    }

    pub(crate) fn negated(self) -> Result<Self> {
        let [months, days, us] = self.parts().map(i64::saturating_neg);
        Self::new(months, days, us)
    }

    pub(crate) fn plus(self, other: Self) -> Result<Self> {
        let [months, days, us] =
            [0, 1, 2].map(|at| self.parts()[at].saturating_add(other.parts()[at]));
        Self::new(months, days, us)
    }

    /// Multiplies or divides each part. A fraction of a month becomes days, and one of a day time.
    pub(crate) fn scaled(self, scale: impl Fn(f64) -> f64) -> Result<Self> {
        let [months, days, us] = self.parts().map(|part| scale(part as f64));
        let rounded = |value: f64| (value * 1e6).round_ties_even() / 1e6;
        let more_days = rounded(months.fract() * MONTH_DAYS as f64);
        let seconds = rounded((days.fract() + more_days - more_days.trunc()) * 86_400.0);
        let carried = (seconds / 86_400.0).trunc();
        let us = (us + (seconds - carried * 86_400.0) * 1e6).round_ties_even();
        Self::new(
            whole(months)?,
            whole(days.trunc() + carried + more_days.trunc())?,
            whole(us)?,
        )
    }

    /// Reads `1 year 2 mons -3 days 04:05:06 ago` and ISO 8601's `P1DT2H`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let text = text
            .get(..text.len().min(TEXT_BYTES_MAX))
            .filter(|start| *start == text)?;
        let text = text
            .strip_prefix('P')
            .map_or(Some(text.to_ascii_lowercase()), spelled)?;
        let text = text.trim_ascii().trim_start_matches('@');
        let (mut rest, is_ago) = text
            .strip_suffix(" ago")
            .map_or((text, false), |rest| (rest, true));
        let (mut sum, mut units) = (Self::default(), Vec::new());
        let mut add = |unit, part| {
            sum = sum.plus(part).ok().filter(|_| !units.contains(&unit))?;
            units.push(unit);
            Some(())
        };
        while let Some(amount) = take(&mut rest, |byte| b"+-.:0123456789".contains(&byte)) {
            if amount.contains(':') {
                let mut time = amount.strip_prefix(['+', '-']).unwrap_or(amount);
                let us =
                    clock(&mut time).filter(|_| time.is_empty() && rest.trim_ascii().is_empty())?;
                add(
                    Unit::Hour,
                    Self::of_us(if amount.starts_with('-') { -us } else { us }),
                )?;
                let others = [
                    Unit::Minute,
                    Unit::Second,
                    Unit::Millisecond,
                    Unit::Microsecond,
                ];
                others
                    .into_iter()
                    .try_for_each(|unit| add(unit, Self::default()))?;
                continue;
            }
            let unit = match take(&mut rest, |byte| byte.is_ascii_alphabetic()) {
                Some(name) => Unit::named(name)?,
                None if rest.trim_ascii().is_empty() => Unit::Second,
                None => rest
                    .split_ascii_whitespace()
                    .next()?
                    .contains(':')
                    .then_some(Unit::Day)?,
            };
            add(unit, Self::of_amount(amount, unit)?)?;
        }
        let is_whole = rest.trim_ascii().is_empty() && !units.is_empty();
        is_whole.then(|| {
            if is_ago {
                sum.negated().ok()
            } else {
                Some(sum)
            }
        })?
    }

    fn of_amount(amount: &str, unit: Unit) -> Option<Self> {
        let (count, fraction) = amount.split_at(amount.find('.').unwrap_or(amount.len()));
        let count: i64 = if count.is_empty() {
            0
        } else {
            count.parse().ok()?
        };
        let fraction: f64 = if fraction.is_empty() {
            0.0
        } else {
            fraction.parse().ok()?
        };
        let fraction = if amount.starts_with('-') {
            -fraction
        } else {
            fraction
        };
        let nearest = |value: f64| whole(value.trunc() + value.fract().round_ties_even()).ok();
        let of_days = |months, days: i64, more: f64| {
            Self::new(
                months,
                days.checked_add(whole(more).ok()?)?,
                nearest(more.fract() * DAY_US as f64)?,
            )
            .ok()
        };
        match (unit, unit.months(), unit.microseconds()) {
            (Unit::Quarter, ..) => None,
            (Unit::Month, ..) => of_days(count, 0, fraction * MONTH_DAYS as f64),
            (Unit::Week, ..) => of_days(0, count.checked_mul(7)?, fraction * 7.0),
            (Unit::Day, ..) => of_days(0, count, fraction),
            (_, Some(months), _) => {
                let more =
                    whole((fraction * (months / 12) as f64 * 12.0).round_ties_even()).ok()?;
                Self::new(count.checked_mul(months)?.checked_add(more)?, 0, 0).ok()
            }
            (_, _, us) => Some(Self::of_us(
                count
                    .checked_mul(us?)?
                    .checked_add(nearest(fraction * us? as f64)?)?,
            )),
        }
    }

    /// Seconds as a float, with years of 365.25 days.
    pub(crate) fn epoch(self) -> (i128, f64) {
        let [months, days, us] = self.parts();
        let seconds = [
            months / 12 * 31_557_600,
            months % 12 * MONTH_DAYS * 86_400,
            days * 86_400,
        ];
        let exact =
            i128::from(seconds.iter().sum::<i64>()) * i128::from(SECOND_US) + i128::from(us);
        (
            exact,
            seconds
                .iter()
                .fold(us as f64 / 1e6, |sum, part| sum + *part as f64),
        )
    }
}

fn take<'a>(rest: &mut &'a str, belongs: impl Fn(u8) -> bool) -> Option<&'a str> {
    let (text, taken) = (rest.trim_ascii_start(), |text: &str| {
        text.bytes().take_while(|byte| belongs(*byte)).count()
    });
    let word;
    (word, *rest) = text.split_at(taken(text));
    Some(word).filter(|word| !word.is_empty())
}

/// Rewrites a duration of ISO 8601 with PostgreSQL's units.
fn spelled(iso: &str) -> Option<String> {
    let (mut text, mut is_time) = (String::new(), false);
    for character in iso.chars() {
        match (character, is_time) {
            ('0'..='9' | '.' | '-', _) => text.push(character),
            ('T', false) => is_time = true,
            ('M', false) => text.push_str("mon "),
            ('Y' | 'W' | 'D', false) | ('H' | 'M' | 'S', true) => {
                text.extend([character.to_ascii_lowercase(), ' ']);
            }
            _ => return None,
        }
    }
    text.ends_with(' ').then_some(text)
}
