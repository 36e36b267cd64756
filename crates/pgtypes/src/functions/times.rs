//! Operators and functions of dates, times and intervals.

use super::Entry;
use super::fields;
use crate::error::{Result, division_by_zero, fail, out_of_range};
use crate::numeric::whole;
use crate::row::{Row, Value, ok};
use crate::time::{self, DAY_US, HOUR_US, Interval, MINUTE_US, SECOND_US, Unit, to_char};
use crate::zone::Zone;
use crate::{Type, print};

/// PostgreSQL rounds times by their distance from the year 2000.
const EPOCH_US: i64 = print::EPOCH_DAYS as i64 * DAY_US;
/// Makes the length of every interval positive.
const LENGTH_BIAS: i128 = 1 << 80;

#[rustfmt::skip]
pub(super) const ALL: &[Entry] = &[
    ("+", "date int4 -> date; int4 date -> date", Some(|row| ok(row.int(0) + row.int(1)))),
    ("-", "date int4 -> date; date date -> int4", Some(|row| ok(row.int(0) - row.int(1)))),
    ("+", "date time -> timestamp", Some(|row| ok(row.local(0).saturating_add(row.int(1))))),
    ("+", "time date -> timestamp", Some(|row| ok(row.local(1).saturating_add(row.int(0))))),
    ("+", "$stamp interval -> $stamp; date interval -> timestamp; time interval -> time", Some(|row| moved(row, 0, row.interval(1)))),
    ("+", "interval $stamp -> $stamp; interval date -> timestamp; interval time -> time", Some(|row| moved(row, 1, row.interval(0)))),
    ("-", "$stamp interval -> $stamp; date interval -> timestamp; time interval -> time", Some(|row| moved(row, 0, row.interval(1).negated()?))),
    ("-", "$stamp $stamp -> interval; time time -> interval", Some(|row| ok(Interval::between(row.int(0), row.int(1))?))),
    ("+", "interval interval -> interval", Some(|row| ok(row.interval(0).plus(row.interval(1))?))),
    ("-", "interval interval -> interval", Some(|row| ok(row.interval(0).plus(row.interval(1).negated()?)?))),
    ("-", "interval -> interval", Some(|row| ok(row.interval(0).negated()?))),
    ("*", "interval float8 -> interval", Some(|row| ok(row.interval(0).scaled(|part| part * row.float(1))?))),
    ("*", "float8 interval -> interval", Some(|row| ok(row.interval(1).scaled(|part| part * row.float(0))?))),
    ("/", "interval float8 -> interval", Some(|row| match row.float(1) {
        0.0 => division_by_zero(),
        divisor => ok(row.interval(0).scaled(|part| part / divisor)?),
    })),

    ("extract", "text $stamp -> numeric; text date -> numeric; text time -> numeric; text interval -> numeric", Some(fields::extract)),
    ("date_part", "text $stamp -> float8; text time -> float8; text interval -> float8", Some(fields::extract)),
    ("date_part", "text date -> float8", Some(|row| match row.text(0).to_ascii_lowercase().as_str() {
        name if Unit::named(name).is_some_and(|unit| unit < Unit::Day) => ok(0.0),
        _ => fields::extract(row),
    })),
    ("date_trunc", "text $stamp -> $stamp; text timestamptz text -> timestamptz; text interval -> interval", Some(fields::truncate)),
    ("date_bin", "interval $stamp $stamp -> $stamp", Some(bin)),
    ("timezone", "text timestamptz -> timestamp", Some(|row| ok(row.zone_named(row.text(0))?.local(row.int(1))))),
    ("timezone", "text timestamp -> timestamptz", Some(|row| ok(row.zone_named(row.text(0))?.instant(row.int(1))))),
    ("timezone", "interval timestamptz -> timestamp", Some(|row| ok(fixed(row)?.local(row.int(1))))),
    ("timezone", "interval timestamp -> timestamptz", Some(|row| ok(fixed(row)?.instant(row.int(1))))),
    ("to_timestamp", "float8 -> timestamptz", Some(|row| {
        ok(whole(((row.float(0) - (EPOCH_US / SECOND_US) as f64) * 1e6).round_ties_even())?.saturating_add(EPOCH_US))
    })),
    ("to_timestamp", "text text -> timestamptz", Some(|row| ok(row.zone.instant(formatted(row)?)))),
    ("to_date", "text text -> date", Some(|row| ok(formatted(row)?.div_euclid(DAY_US)))),
    ("to_char", "$stamp text -> text", Some(|row| ok(to_char::format(&mut row.format.borrow_mut(), row.text(1), row.local(0), row.zone_of(0).offset_us(row.int(0)))?))),
    ("to_char", "interval text -> text; float8 text -> text", Some(|_| fail("to_char is supported only for dates and timestamps"))),
    ("make_date", "int4 int4 int4 -> date", Some(|row| ok(time::day(row.int(0), row.int(1), row.int(2)).ok_or_else(|| out_of_range("date"))?))),
    ("make_time", "int4 int4 float8 -> time", Some(|row| {
        let (hours, minutes, us) = (row.int(0), row.int(1), whole((row.float(2) * 1e6).round_ties_even())?);
        let is_valid = (0..24).contains(&hours) && (0..60).contains(&minutes) && (0..MINUTE_US).contains(&us);
        ok(is_valid.then(|| hours * HOUR_US + minutes * MINUTE_US + us).ok_or_else(|| out_of_range("time"))?)
    })),
    ("generate_series", "int4 int4 -> int4[]; int8 int8 -> int8[]; int4 int4 int4 -> int4[]; int8 int8 int8 -> int8[]; $stamp $stamp interval -> $stamp[]", Some(series)),

    ("_modifiers", "$stamp int4 -> $stamp; time int4 -> time", Some(|row| {
        let step = 10_i64.pow(u32::try_from(6 - row.int(1)).unwrap_or(0).min(6));
        let origin = if row.result == Type::Time { 0 } else { EPOCH_US };
        let distance = row.int(0).saturating_sub(origin);
        ok(distance.saturating_add(distance.signum() * (step / 2)) / step * step + origin)
    })),
    // `floor(extract(epoch FROM time) / seconds) * factor`.
    ("_period", "$stamp int8 int8 -> numeric", Some(|row| {
        ok(row.int(0).div_euclid(SECOND_US).checked_div_euclid(row.int(1)).and_then(|period| period.checked_mul(row.int(2))))
    })),
    ("_key", "interval -> text", Some(|row| ok(format!("{:025}", row.interval(0).length() + LENGTH_BIAS)))),
    ("_ordered", "interval -> text", Some(|row| {
        let interval = row.interval(0);
        ok(format!("{:025} {} {} {}", interval.length() + LENGTH_BIAS, interval.months, interval.days, interval.us))
    })),
    ("_of_ordered", "text -> interval", Some(|row| match Vec::from_iter(row.text(0).split(' ').skip(1).flat_map(str::parse))[..] {
        [months, days, us] => ok(Interval::new(months, days, us)?),
        _ => Ok(Value::Null),
    })),
    ("_part", "interval int4 -> int8", Some(|row| ok(usize::try_from(row.int(1)).ok().and_then(|at| row.interval(0).parts().get(at).copied())))),
    ("_of_parts", "int8 int8 int8 -> interval", Some(|row| ok(Interval::new(row.int(0), row.int(1), row.int(2))?))),
];

fn moved<'a>(row: &Row<'a>, index: usize, interval: Interval) -> Result<Value<'a>> {
    ok(match row.types[index] {
        Type::Time => (row.int(index) + interval.us % DAY_US).rem_euclid(DAY_US),
        Type::Date => time::plus(row.local(index), interval, Zone::UTC)?,
        _ => time::plus(row.int(index), interval, row.zone_of(index))?,
    })
}

fn fixed(row: &Row<'_>) -> Result<Zone> {
    match row.interval(0).parts() {
        [0, 0, us] => Ok(Zone::Fixed {
            offset_us: us - us % SECOND_US,
        }),
        _ => fail("the interval of a time zone must have no months or days"),
    }
}

fn bin<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    let (stride, at_us) = (row.interval(0), i128::from(row.int(1)));
    if stride.months != 0 || stride.length() <= 0 {
        return fail("date_bin needs a positive interval without months; use date_trunc for those");
    }
    let start = at_us - (at_us - i128::from(row.int(2))).rem_euclid(stride.length());
    ok(i64::try_from(start).unwrap_or(i64::MIN))
}

/// The local time of a text that has exactly the digits and separators of an ISO pattern.
fn formatted(row: &Row<'_>) -> Result<i64> {
    let (text, pattern) = (row.text(0), row.text(1));
    let shape = ["YYYY", "HH24", "MM", "DD", "MI", "SS", "MS", "US"]
        .into_iter()
        .zip([4, 2, 2, 2, 2, 2, 3, 6]);
    let shape = shape.fold(
        pattern
            .get(..pattern.len().min(64))
            .unwrap_or_default()
            .replace("\"T\"", "T"),
        |shape, (name, digits)| shape.replace(name, &"0".repeat(digits)),
    );
    let is_iso = [
        "YYYY-MM-DD HH24:MI:SS.US",
        "YYYY-MM-DD HH24:MI:SS.MS",
        "YYYY-MM-DD\"T\"HH24:MI:SS.US",
    ]
    .iter()
    .any(|iso| iso.starts_with(pattern));
    let has_shape = text.len() == shape.len()
        && text
            .bytes()
            .zip(shape.bytes())
            .all(|(own, wanted)| own == wanted || wanted == b'0' && own.is_ascii_digit());
    let is_plain = !text.contains(":60") && !text.contains("24:00");
    match time::Written::parse(text).filter(|_| is_iso && has_shape && is_plain) {
        Some(written) => Ok(written.local_us),
        None => fail(format!(
            "'{text:.60}' cannot be read as '{pattern:.60}': only YYYY-MM-DD HH24:MI:SS.US and its shorter forms are supported"
        )),
    }
}

/// The caller limits the size of the result.
fn series<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    let is_time = row.types.last() == Some(&Type::Interval);
    let step = match row.types.len() {
        2 => 1,
        _ if is_time => row.interval(2).length(),
        _ => row.int(2).into(),
    };
    let (mut all, mut next) = (Vec::new(), Some(row.int(0)));
    while let Some(value) = next
        .filter(|value| (i128::from(row.int(1)) - i128::from(*value)).signum() * step.signum() >= 0)
    {
        all.push(value);
        next = match is_time {
            true => Some(time::plus(value, row.interval(2), row.zone_of(0))?),
            false => i64::try_from(i128::from(value) + step).ok(),
        };
        if next.is_some_and(|next| next == value || (next > value) != (step > 0)) {
            return fail("the step of a series must lead from its start to its end");
        }
    }
    Ok(Value::Ints(all))
}
