//! One syntax for times and durations in all commands, and the time zone of `--tz`.

use std::str::FromStr;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use chrono::{
    DateTime, FixedOffset, Local, MappedLocalTime, NaiveDate, NaiveDateTime, NaiveTime,
    SecondsFormat, TimeDelta, Utc,
};
use watershed_documents::duration::{self, Place};

const DURATIONS: &str = "a duration such as 90s, 5min, 1h30m or 7days";
pub(crate) const TIMES: &str = "a time such as 2026-03-01, 2026-03-01T14:30 or 2026-03-01T14:30:00Z, or a duration before now such as 5min";

static ZONE: OnceLock<Zone> = OnceLock::new();

/// The zone in which times are printed, and read if they have no offset.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Zone {
    Local,
    Named(chrono_tz::Tz),
    Fixed(FixedOffset),
}

impl FromStr for Zone {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let named = chrono_tz::TZ_VARIANTS
            .iter()
            .find(|zone| zone.name().eq_ignore_ascii_case(text));
        match (text, named, text.parse()) {
            ("local", ..) => Ok(Self::Local),
            (_, Some(zone), _) => Ok(Self::Named(*zone)),
            (.., Ok(offset)) => Ok(Self::Fixed(offset)),
            _ => Err(anyhow!(
                "expected local, a name such as Europe/Berlin, or an offset such as +02:00"
            )),
        }
    }
}

impl Zone {
    pub(crate) fn select(self) {
        ZONE.get_or_init(|| self);
    }

    pub(crate) fn is_selected() -> bool {
        ZONE.get().is_some()
    }

    pub(crate) fn selected() -> Self {
        ZONE.get().copied().unwrap_or(Self::Named(chrono_tz::UTC))
    }

    /// The name of the selected zone for a request; empty without `--tz`.
    pub(crate) fn selected_name() -> anyhow::Result<String> {
        Ok(match ZONE.get() {
            None => String::new(),
            Some(Self::Named(zone)) => zone.name().to_owned(),
            Some(Self::Fixed(offset)) => offset.to_string(),
            Some(Self::Local) => local_name().context(
                "the local time zone has no name; give --tz a name such as Europe/Berlin",
            )?,
        })
    }

    fn instants(self, at: NaiveDateTime) -> MappedLocalTime<DateTime<Utc>> {
        match self {
            Self::Local => at.and_local_timezone(Local).map(|at| at.to_utc()),
            Self::Named(zone) => at.and_local_timezone(zone).map(|at| at.to_utc()),
            Self::Fixed(zone) => at.and_local_timezone(zone).map(|at| at.to_utc()),
        }
    }

    /// Returns `None` for a time that a clock change skips or repeats.
    fn resolve(self, at: NaiveDateTime) -> Option<DateTime<Utc>> {
        self.instants(at).single()
    }

    /// The first instant of a day, whose midnight a clock change may skip or repeat.
    fn start_of(self, day: NaiveDate) -> Option<DateTime<Utc>> {
        let midnight = day.and_time(NaiveTime::MIN);
        (0..=24 * 60).find_map(|minute| {
            let at = midnight.checked_add_signed(TimeDelta::minutes(minute))?;
            self.instants(at).earliest()
        })
    }
}

/// The name of the system's zone, from `TZ` or `/etc/localtime`.
fn local_name() -> Option<String> {
    let setting =
        std::env::var_os("TZ").or_else(|| match std::fs::read_link("/etc/localtime") {
            Ok(target) => Some(target.into()),
            Err(error) => (error.kind() == std::io::ErrorKind::NotFound).then(|| "UTC".into()),
        })?;
    let name = setting.to_str()?.rsplit("zoneinfo/").next()?;
    let zone: chrono_tz::Tz = name.trim_start_matches(':').parse().ok()?;
    Some(zone.name().to_owned())
}

/// Formats a time as RFC 3339 in the selected zone.
pub(crate) fn format(at: DateTime<Utc>, precision: SecondsFormat) -> String {
    match Zone::selected() {
        Zone::Local => at.with_timezone(&Local).to_rfc3339_opts(precision, true),
        Zone::Named(zone) => at.with_timezone(&zone).to_rfc3339_opts(precision, true),
        Zone::Fixed(zone) => at.with_timezone(&zone).to_rfc3339_opts(precision, true),
    }
}

/// Formats microseconds since 1970.
pub(crate) fn format_micros(micros: i64, precision: SecondsFormat) -> String {
    DateTime::from_timestamp_micros(micros)
        .map_or_else(|| micros.to_string(), |at| format(at, precision))
}

/// Converts RFC 3339 text to the selected zone; other text stays as it is.
pub(crate) fn localize(text: &str) -> String {
    DateTime::parse_from_rfc3339(text).map_or_else(
        |_| text.to_owned(),
        |at| format(at.to_utc(), SecondsFormat::AutoSi),
    )
}

/// Reads a duration. As in the analytics API, `1M` is 30 days and `1y` is 365.
pub(crate) fn duration(text: &str) -> anyhow::Result<Duration> {
    duration::parse(text, Place::Command).with_context(|| format!("expected {DURATIONS}"))
}

/// Reads the lifetime of a key, in which months and years are averages, as in settings.
pub(crate) fn lifetime(text: &str) -> anyhow::Result<Duration> {
    duration::parse(text, Place::Setting).with_context(|| format!("expected {DURATIONS}"))
}

/// A time as it was typed. It is resolved later, when `--tz` is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Time {
    Exact(DateTime<Utc>),
    InZone(NaiveDateTime),
    Day(NaiveDate),
    Ago(Duration),
}

impl FromStr for Time {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let completed = |rest: &str| format!("{}{rest}", text.replacen(' ', "T", 1)).parse().ok();
        let ago = if text == "now" {
            "0s"
        } else {
            text.trim_end_matches(" ago")
        };
        (text.parse().ok().map(Self::Exact))
            .or_else(|| {
                ["", ":00"]
                    .into_iter()
                    .find_map(completed)
                    .map(Self::InZone)
            })
            .or_else(|| text.parse().ok().map(Self::Day))
            .or_else(|| duration(ago).ok().map(Self::Ago))
            .with_context(|| format!("expected {TIMES}"))
    }
}

impl Time {
    pub(crate) fn resolve(self) -> anyhow::Result<DateTime<Utc>> {
        match self {
            Self::Exact(at) => Ok(at),
            Self::InZone(at) => Zone::selected().resolve(at).with_context(|| {
                format!("a clock change skips or repeats {at}; add an offset such as +02:00")
            }),
            Self::Day(day) => {
                (Zone::selected().start_of(day)).with_context(|| format!("{day} is out of range"))
            }
            Self::Ago(duration) => (TimeDelta::from_std(duration).ok())
                .and_then(|delta| Utc::now().checked_sub_signed(delta))
                .with_context(|| {
                    format!("{} is too long ago", humantime::format_duration(duration))
                }),
        }
    }

    /// The time as the inclusive end of a range: a date includes that day.
    pub(crate) fn as_end(self) -> anyhow::Result<Self> {
        let Self::Day(day) = self else {
            return Ok(self);
        };
        let next = Self::Day(day.succ_opt().unwrap_or(day)).resolve()?;
        Ok(Self::Exact(next - TimeDelta::microseconds(1)))
    }

    /// Resolves the time to RFC 3339 in UTC.
    pub(crate) fn to_rfc3339(self) -> anyhow::Result<String> {
        Ok(self.resolve()?.to_rfc3339_opts(SecondsFormat::Micros, true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_time_is_read() {
        let mut random = fastrand::Rng::with_seed(8);
        for _ in 0..300 {
            let minutes = random.u32(..60_000_000);
            let at = DateTime::from_timestamp(i64::from(minutes) * 60, 0).unwrap();
            let read = |form| {
                at.format(form)
                    .to_string()
                    .parse::<Time>()
                    .unwrap()
                    .resolve()
                    .unwrap()
            };
            for form in ["%+", "%FT%TZ", "%F %T", "%FT%R", "%F %R"] {
                assert_eq!(read(form), at, "{form}");
            }
            assert_eq!(read("%F").date_naive(), at.date_naive());
            for unit in ["m", "min", " minutes ago"] {
                let expected = Time::Ago(Duration::from_secs(u64::from(minutes) * 60));
                assert_eq!(
                    format!("{minutes}{unit}").parse::<Time>().unwrap(),
                    expected
                );
            }
        }
        for wrong in ["", "7", "2026-13-01", "01/02/2026", "soon"] {
            assert!(wrong.parse::<Time>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_day_without_midnight_begins_at_the_clock_change() {
        let zone: Zone = "Africa/Cairo".parse().unwrap();
        let start = zone.start_of("2026-04-24".parse().unwrap());
        assert_eq!(start, "2026-04-23T22:00:00Z".parse().ok());
    }

    #[test]
    fn an_ambiguous_local_time_is_refused() {
        let zone: Zone = "europe/berlin".parse().unwrap();
        assert_eq!(zone.resolve("2026-10-25T02:30:00".parse().unwrap()), None);
    }
}
