//! The `Retry-After` header of catalogs and object stores.

use std::time::Duration;

use chrono::{DateTime, Utc};
use parking_lot::Mutex;
use reqwest::StatusCode;
use reqwest::header::{HeaderMap, RETRY_AFTER};
use tokio::time::Instant;

/// One wrong header must not stop archiving for days.
const DELAY_MAX: Duration = Duration::from_secs(600);

/// The pause that a 429 or 503 response requests, in seconds or as a date.
pub(super) fn delay(status: StatusCode, headers: &HeaderMap) -> Option<Duration> {
    if ![
        StatusCode::TOO_MANY_REQUESTS,
        StatusCode::SERVICE_UNAVAILABLE,
    ]
    .contains(&status)
    {
        return None;
    }
    let value = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let delay = match value.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok()?,
        Err(_) => (DateTime::parse_from_rfc2822(value).ok()?.to_utc() - Utc::now())
            .to_std()
            .ok()?,
    };
    Some(delay.min(DELAY_MAX))
}

/// The pauses that a server has requested. Servers limit writes separately, so a throttled write
/// pauses only writes; a throttled read pauses all requests.
#[derive(Debug, Default)]
pub(super) struct Pauses {
    reads: Mutex<Option<Pause>>,
    writes: Mutex<Option<Pause>>,
}

#[derive(Clone, Debug)]
pub(super) struct Pause {
    pub(super) end: Instant,
    pub(super) reason: String,
}

impl Pauses {
    pub(super) fn begin(&self, is_write: bool, delay: Duration, reason: &str) {
        let end = Instant::now() + delay;
        for pause in std::iter::once(&self.writes).chain((!is_write).then_some(&self.reads)) {
            let mut pause = pause.lock();
            if pause.as_ref().is_none_or(|pause| pause.end < end) {
                let reason = reason.to_owned();
                *pause = Some(Pause { end, reason });
            }
        }
    }

    pub(super) fn current(&self, is_write: bool) -> Option<Pause> {
        let pause = if is_write { &self.writes } else { &self.reads };
        pause
            .lock()
            .clone()
            .filter(|pause| pause.end > Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_is_seconds_or_a_date_and_bounded() {
        let of = |value: &str| {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, value.parse().unwrap())]);
            assert_eq!(delay(StatusCode::OK, &headers), None);
            delay(StatusCode::TOO_MANY_REQUESTS, &headers)
        };
        assert_eq!(of("7"), Some(Duration::from_secs(7)));
        assert_eq!(of("99999999"), Some(DELAY_MAX));
        assert_eq!(of("Fri, 31 Dec 9999 23:59:59 GMT"), Some(DELAY_MAX));
        for unusable in [
            "",
            "-1",
            "NaN",
            "inf",
            "soon",
            "Thu, 01 Jan 1970 00:00:00 GMT",
        ] {
            assert_eq!(of(unusable), None, "{unusable}");
        }
    }
}
