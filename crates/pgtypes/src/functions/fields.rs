//! `extract`, `date_part` and `date_trunc`.

use chrono::Datelike as _;

use crate::error::{Error, Result, out_of_range};
use crate::row::{Row, Value, ok};
use crate::time::Unit::{self, *};
use crate::time::{DAY_US, HOUR_US, Interval, MINUTE_US, SECOND_US, calendar, day};
use crate::{Numeric, Type};

fn unknown(row: &Row<'_>) -> Error {
    Error(format!(
        "the unit '{:.40}' is not supported for {}",
        row.text(0),
        row.types[1].name()
    ))
}

/// Calls `with` with the first argument in lower case.
fn with_name<T>(row: &Row<'_>, with: impl FnOnce(&str) -> T) -> T {
    match row.text(0) {
        name if name.len() > 20 || !name.bytes().any(|byte| byte.is_ascii_uppercase()) => {
            with(name)
        }
        name => with(&name.to_ascii_lowercase()),
    }
}

/// A numeric for `extract`, and a float for `date_part`.
pub(crate) fn extract<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    let kind = row.types[1];
    let number = |units: i128, scale, float: f64| match (row.result, i64::try_from(units)) {
        (Type::Float8, _) => ok(float),
        (_, Ok(whole)) if scale == 0 => ok(whole),
        _ => ok(Numeric::new(units, scale)?),
    };
    let whole = |value: i64| number(value.into(), 0, value as f64);
    with_name(row, |name| {
        let unit = Unit::named(name);
        let of_day = || match kind {
            Type::Interval => row.interval(1).us,
            _ => row.local(1).rem_euclid(DAY_US),
        };
        match (unit, name, kind) {
            (_, "epoch", Type::Interval) => {
                let (units, float) = row.interval(1).epoch();
                number(units, 6, float)
            }
            (_, "epoch", Type::Date) => whole(row.int(1) * 86_400),
            (_, "epoch", _) => number(row.int(1).into(), 6, row.int(1) as f64 / 1e6),
            (Some(unit @ (Microsecond | Millisecond | Second)), ..) if kind != Type::Date => {
                let (us, per_unit) = (of_day() % MINUTE_US, unit.microseconds().unwrap_or(1));
                let float = (us / SECOND_US * SECOND_US / per_unit) as f64
                    + (us % SECOND_US) as f64 / per_unit as f64;
                number(us.into(), 3 * unit as i32, float)
            }
            (Some(Minute), ..) if kind != Type::Date => whole(of_day() / MINUTE_US % 60),
            (Some(Hour), ..) if kind != Type::Date => whole(of_day() / HOUR_US),
            (_, "timezone", Type::Timestamptz) => whole(row.zone.offset_us(row.int(1)) / SECOND_US),
            (_, _, Type::Time) => Err(unknown(row)),
            (_, _, Type::Interval) => {
                whole(of_interval(unit, row.interval(1)).ok_or_else(|| unknown(row))?)
            }
            _ => whole(
                of_date(unit, name, calendar(row.local(1))?.date()).ok_or_else(|| unknown(row))?,
            ),
        }
    })
}

fn of_interval(unit: Option<Unit>, interval: Interval) -> Option<i64> {
    let [months, days, _] = interval.parts();
    Some(match unit? {
        Day => days,
        Month => months % 12,
        Quarter => months % 12 / 3 + 1,
        unit => months / unit.months()?,
    })
}

fn of_date(unit: Option<Unit>, name: &str, date: chrono::NaiveDate) -> Option<i64> {
    let (year, weekday) = (i64::from(date.year()), date.weekday());
    // There is no year, century or millennium 0.
    let counted = |number: i64| if number > 0 { number } else { number - 1 };
    Some(match (unit, name) {
        (Some(Day), _) => date.day().into(),
        (Some(Week), _) => date.iso_week().week().into(),
        (Some(Month), _) => date.month().into(),
        (Some(Quarter), _) => (date.month0() / 3 + 1).into(),
        (Some(Decade), _) => year.div_euclid(10),
        (Some(unit), _) => counted((year - 1).div_euclid(unit.months()? / 12) + 1),
        (_, "isoyear") => counted(date.iso_week().year().into()),
        (_, "dow") => weekday.num_days_from_sunday().into(),
        (_, "isodow") => weekday.number_from_monday().into(),
        (_, "doy") => date.ordinal().into(),
        _ => return None,
    })
}

pub(crate) fn truncate<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    let unit = with_name(row, Unit::named).ok_or_else(|| unknown(row))?;
    if row.types[1] == Type::Interval {
        let [months, days, us] = row.interval(1).parts();
        return ok(match (unit.months(), unit.microseconds()) {
            (Some(step), _) => Interval::new(months - months % step, 0, 0)?,
            (_, Some(DAY_US)) => Interval::new(months, days, 0)?,
            (_, Some(step)) => Interval::new(months, days, us - us % step)?,
            _ => return Err(unknown(row)),
        });
    }
    let zone = match row.types.len() {
        3 => row.zone_named(row.text(2))?,
        _ => row.zone_of(1),
    };
    let (at_us, beyond) = (row.int(1), || out_of_range("timestamp"));
    let local_us = zone.local(at_us);
    if let Some(step) = unit.microseconds().filter(|_| unit < Day) {
        return ok(at_us.saturating_sub(local_us.rem_euclid(step)));
    }
    let (today, date) = (local_us.div_euclid(DAY_US), calendar(local_us)?.date());
    let first = match unit.months() {
        None if unit == Week => today - i64::from(date.weekday().num_days_from_monday()),
        None => today,
        Some(step) => {
            let origin = if unit > Decade { 12 } else { 0 };
            let month = i64::from(date.year()) * 12 + i64::from(date.month0());
            let month = month - (month - origin).rem_euclid(step);
            let year = month.div_euclid(12);
            day(year - i64::from(year <= 0), month.rem_euclid(12) + 1, 1).ok_or_else(beyond)?
        }
    };
    ok(zone.instant(first * DAY_US))
}
