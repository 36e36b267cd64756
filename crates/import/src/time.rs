//! Times as people and programs write them.

mod written;

use std::str::FromStr;

use chrono::format::{Item, Parsed, StrftimeItems};
use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime};
use watershed_schema::DAY_US;

use crate::error::Error;

/// Finds the moment of a local time, in microseconds since 1970. `None` if the zone skips it.
pub type Zone = Box<dyn Fn(NaiveDateTime) -> Option<i64> + Send + Sync>;

const SECOND_NS: i128 = 1_000_000_000;
/// The days from the epoch of spreadsheets to 1970.
const SPREADSHEET_DAYS: i64 = 25_569;

/// The form of times.
#[derive(Clone, Debug, Default)]
pub enum TimeFormat {
    /// Any form that can be recognised.
    #[default]
    Any,
    /// The same, and `1/2/2024` is in February.
    DayFirst,
    /// The same, and `1/2/2024` is in January.
    MonthFirst,
    /// A number of units since 1970; the unit in nanoseconds.
    Epoch(i128),
    /// Like `Any`, but numbers count from 1970 on the local clock.
    Local,
    /// The day number of a spreadsheet.
    Spreadsheet,
    /// A pattern of `strftime`.
    Pattern(Vec<Item<'static>>),
}

impl FromStr for TimeFormat {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Ok(match text {
            "dmy" => Self::DayFirst,
            "mdy" => Self::MonthFirst,
            "s" => Self::Epoch(SECOND_NS),
            "ms" => Self::Epoch(1_000_000),
            "us" => Self::Epoch(1_000),
            "ns" => Self::Epoch(1),
            "local" => Self::Local,
            "excel" => Self::Spreadsheet,
            _ => {
                let items = StrftimeItems::new(text)
                    .parse_to_owned()
                    .ok()
                    .filter(|_| text.contains('%'));
                let expected = "expected dmy, mdy, s, ms, us, ns, local, excel, or a pattern such as '%d/%m/%Y %H:%M'";
                Self::Pattern(items.ok_or_else(|| Error::Options(expected.to_owned()))?)
            }
        })
    }
}

/// The order of day and month in a date such as `1/2/2024`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    DayFirst,
    MonthFirst,
}

/// A time as it was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Time {
    /// Microseconds since 1970.
    Exact(i64),
    /// A time without an offset.
    Local(NaiveDateTime),
}

impl Time {
    fn of(local: NaiveDateTime, offset_s: Option<i32>) -> Self {
        let exact = |offset| local.and_utc().timestamp_micros() - i64::from(offset) * 1_000_000;
        offset_s.map(exact).map_or(Self::Local(local), Self::Exact)
    }

    pub(crate) fn micros(self, zone: Option<&Zone>) -> Option<i64> {
        match (self, zone) {
            (Self::Exact(us), _) => Some(us),
            (Self::Local(local), Some(zone)) => zone(local),
            (Self::Local(local), None) => Some(local.and_utc().timestamp_micros()),
        }
    }
}

impl TimeFormat {
    /// The time with the day first and with the month first. Most forms give the same for both.
    pub(crate) fn read(&self, text: &str) -> [Option<Time>; 2] {
        let text = text.trim();
        let time = match self {
            Self::Epoch(unit_ns) => scaled(text, *unit_ns).map(Time::Exact),
            Self::Spreadsheet => spreadsheet(text),
            Self::Pattern(items) => pattern(text, items),
            Self::Local if let Some(Time::Exact(us)) = number(text) => {
                DateTime::from_timestamp_micros(us).map(|time| Time::Local(time.naive_utc()))
            }
            _ if scaled(text, 1).is_some() => number(text),
            _ => {
                let Some(written) = written::read(text) else {
                    return [None; 2];
                };
                let on = |date: Option<NaiveDate>| {
                    Some(Time::of(date?.and_time(written.clock), written.offset_s))
                };
                let [day_first, month_first] = written.dates.map(on);
                match self {
                    Self::DayFirst => day_first,
                    Self::MonthFirst => month_first,
                    // No country writes the month first with dots.
                    _ if written.has_dots => day_first,
                    _ => return [day_first, month_first],
                }
            }
        };
        [time; 2]
    }
}

/// A decimal number of units, in microseconds.
fn scaled(text: &str, unit_ns: i128) -> Option<i64> {
    let body = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = body.split_once(['.', ',']).unwrap_or((body, ""));
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    (digits(whole) && digits(fraction)).then_some(())?;
    let fraction = &fraction[..fraction.len().min(12)];
    let scale = 10_i128.pow(u32::try_from(fraction.len()).ok()?);
    let ns = i128::from(whole.parse::<i64>().ok()?) * unit_ns
        + fraction.parse().unwrap_or(0) * unit_ns / scale;
    i64::try_from(if body.len() < text.len() { -ns } else { ns } / 1_000).ok()
}

/// A date without separators, or else the unit that puts the number between 1973 and 5138.
fn number(text: &str) -> Option<Time> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    let is_whole = fraction.bytes().all(|byte| byte == b'0');
    if is_whole
        && matches!(whole.as_bytes(), [b'1', b'9', ..] | [b'2', b'0', ..])
        && let Some(local) = written::compact(whole)
    {
        return Some(Time::Local(local));
    }
    let unit_ns = match whole.parse::<u64>().ok()?.checked_ilog10()? {
        ..8 => return None,
        8..11 => SECOND_NS,
        11..14 => 1_000_000,
        14..17 => 1_000,
        _ => 1,
    };
    scaled(text, unit_ns).map(Time::Exact)
}

/// Spreadsheets keep fractions of a day, which are rounded to milliseconds.
fn spreadsheet(text: &str) -> Option<Time> {
    let us =
        scaled(text, i128::from(DAY_US) * 1_000)?.checked_sub(SPREADSHEET_DAYS * DAY_US - 500)?;
    Some(Time::Local(
        DateTime::from_timestamp_millis(us.div_euclid(1_000))?.naive_utc(),
    ))
}

fn pattern(text: &str, items: &[Item<'_>]) -> Option<Time> {
    let mut parsed = Parsed::new();
    chrono::format::parse(&mut parsed, text, items.iter()).ok()?;
    if parsed.timestamp().is_some() {
        return Some(Time::of(
            parsed.to_naive_datetime_with_offset(0).ok()?,
            Some(0),
        ));
    }
    let clock = match parsed.hour_mod_12() {
        Some(_) => {
            parsed
                .set_minute(parsed.minute().unwrap_or(0).into())
                .ok()?;
            parsed.to_naive_time().ok()?
        }
        None => NaiveTime::MIN,
    };
    Some(Time::of(
        parsed.to_naive_date().ok()?.and_time(clock),
        parsed.offset(),
    ))
}
