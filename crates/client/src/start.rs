//! Where a subscription begins.

use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use watershed_schema::limits::TIME_MICROS_MAX;
use watershed_schema::proto::subscribe_request::Start as Wire;

/// Where a subscription begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// The next event on.
    Now,
    /// The oldest event there is, in the lake or the hot tier.
    Earliest,
    /// The first event at or after this time, microseconds since the epoch.
    TimestampUs(i64),
    /// Where an [`crate::Item`] of an earlier stream left off.
    Token(Bytes),
}

/// Text that is not a valid start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is neither now, earliest, a time like 2026-11-24T12:00:00Z nor a resume token")]
pub struct NoStart(pub(crate) String);

/// `now`, `earliest`, a time (RFC 3339), or the text of a resume token.
impl FromStr for Start {
    type Err = NoStart;

    fn from_str(text: &str) -> Result<Self, NoStart> {
        match text {
            "now" => return Ok(Self::Now),
            "earliest" => return Ok(Self::Earliest),
            _ => {}
        }
        if is_cursor(text) {
            return Ok(Self::Token(Bytes::copy_from_slice(text.as_bytes())));
        }
        if let Ok(at) = humantime::parse_rfc3339_weak(text) {
            let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
            return Ok(Self::TimestampUs(
                i64::try_from(since.as_micros()).unwrap_or(i64::MAX),
            ));
        }
        let token = URL_SAFE_NO_PAD
            .decode(text)
            .map_err(|_no_token| NoStart(text.to_owned()))?;
        Ok(Self::Token(token.into()))
    }
}

/// Whether this is a token followed by positions, as [`crate::Cursor`] writes it. The node reads that text.
fn is_cursor(text: &str) -> bool {
    text.starts_with('A') && text.contains('~')
}

/// The text that [`FromStr`] reads. Times are limited to the years 1970 to 9999.
impl std::fmt::Display for Start {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Now => formatter.write_str("now"),
            Self::Earliest => formatter.write_str("earliest"),
            Self::TimestampUs(micros) => {
                let micros = (*micros).clamp(0, TIME_MICROS_MAX).cast_unsigned();
                let at = UNIX_EPOCH + Duration::from_micros(micros);
                write!(formatter, "{}", humantime::format_rfc3339_micros(at))
            }
            Self::Token(token) => match str::from_utf8(token) {
                Ok(text) if is_cursor(text) => formatter.write_str(text),
                _ => formatter.write_str(&URL_SAFE_NO_PAD.encode(token)),
            },
        }
    }
}

impl From<Start> for Wire {
    fn from(start: Start) -> Self {
        match start {
            Start::Now => Self::Now(true),
            Start::Earliest => Self::Earliest(true),
            Start::TimestampUs(micros) => Self::TimestampUs(micros),
            Start::Token(token) => Self::ResumeToken(token),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starts() {
        assert_eq!("now".parse(), Ok(Start::Now));
        assert_eq!(
            "1970-01-01T00:00:01Z".parse(),
            Ok(Start::TimestampUs(1_000_000))
        );
        assert_eq!(
            "AAEC".parse(),
            Ok(Start::Token(Bytes::from_static(&[0, 1, 2])))
        );
        assert_eq!(
            "yesterday!".parse::<Start>(),
            Err(NoStart("yesterday!".to_owned()))
        );
    }
}
