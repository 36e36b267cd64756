//! Time zones as PostgreSQL names them.

use crate::zone::Zone;

/// The time zone of a session.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct TimeZone(pub(crate) Zone);

impl TimeZone {
    /// Reads an IANA name, or an offset such as `+05:30` or `UTC-3`. As in POSIX, a positive offset
    /// is west of Greenwich.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        let upper = name.to_ascii_uppercase();
        let upper = upper.strip_prefix("ETC/").unwrap_or(&upper);
        let offset = (upper.strip_prefix("UTC").or(upper.strip_prefix("GMT"))).unwrap_or(upper);
        let (sign, digits) = match offset.split_at_checked(1) {
            None if !upper.is_empty() => return Some(Self::default()),
            Some(("+", digits)) => (-1, digits),
            Some(("-", digits)) => (1, digits),
            _ => return Zone::from_name(name).map(Self),
        };
        let (hours, minutes) = digits.split_once(':').unwrap_or((digits, "0"));
        let (hours, minutes) = (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?);
        let offset_us = sign * (i64::from(hours) * 60 + i64::from(minutes)) * 60_000_000;
        (hours < 16 && minutes < 60).then_some(Self(Zone::Fixed { offset_us }))
    }

    /// The difference between local time and UTC at an instant.
    #[must_use]
    pub fn offset_us(self, at_us: i64) -> i64 {
        self.0.offset_us(at_us)
    }

    /// Its name in Arrow.
    #[must_use]
    pub fn arrow_name(self) -> String {
        match self.0 {
            Zone::Named(zone) => zone.name().to_owned(),
            Zone::Fixed { offset_us } => {
                let minutes = offset_us.abs() / 60_000_000;
                let sign = if offset_us < 0 { '-' } else { '+' };
                format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60)
            }
        }
    }
}
