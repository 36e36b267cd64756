//! The clock of the store, which dates its files.
//!
//! A bucket has its time in the `Date` header of each response, also of one that refuses a request
//! for its time. Like the metrics, the last one belongs to the process.

use std::time::{Duration, Instant};

use chrono::{DateTime, TimeDelta, Utc};
use iceberg::{Error, ErrorKind, Result};
use object_store::ObjectStoreExt as _;
use parking_lot::Mutex;
use reqwest::header::{DATE, HeaderMap};

use super::{ObjectLocation, failed};

/// A slower response may have waited for a process that was frozen.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(10);
/// The bucket's clock may have been set since an older response.
const RESPONSE_AGE_MAX: Duration = Duration::from_secs(300);
/// The file that exists for a moment to get the time of a folder.
const PROBE: &str = "_clock";

static BUCKET: Mutex<Option<(DateTime<Utc>, Instant)>> = Mutex::new(None);

/// Takes the time of a bucket's response to a request that was `sent` then.
pub(super) fn observe(headers: &HeaderMap, sent: Instant) {
    let date = headers.get(DATE).and_then(|date| date.to_str().ok());
    let date = date.and_then(|date| DateTime::parse_from_rfc2822(date).ok());
    if let Some(date) = date.filter(|_| sent.elapsed() <= RESPONSE_TIME_MAX) {
        // The header has whole seconds, and no file is from the future.
        *BUCKET.lock() = Some((date.to_utc() + TimeDelta::seconds(1), Instant::now()));
    }
}

/// The bucket's time now, if it has responded recently.
#[must_use]
pub fn bucket_time() -> Option<DateTime<Utc>> {
    let (date, received) = (*BUCKET.lock())?;
    let age = Some(received.elapsed()).filter(|age| *age <= RESPONSE_AGE_MAX)?;
    Some(date + age)
}

/// The time that a file in this folder would get now.
pub(crate) async fn time_at(folder: &ObjectLocation) -> Result<DateTime<Utc>> {
    if folder.bucket.is_none() {
        let probe = format!("/{}/{PROBE}", folder.key);
        let written = std::fs::File::create(&probe).and_then(|file| file.metadata()?.modified());
        std::fs::remove_file(&probe).ok();
        return match written {
            Ok(time) => Ok(time.into()),
            // Without the folder there is no file to be old.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(DateTime::UNIX_EPOCH),
            Err(error) => Err(failed(&probe, error)),
        };
    }
    if bucket_time().is_none() {
        // Any response has the time.
        folder.store.head(&folder.key).await.ok();
    }
    bucket_time().ok_or_else(|| {
        let reason = format!(
            "the ages of the files in {} are unknown: the bucket has sent no Date header within {RESPONSE_TIME_MAX:?}; check that it responds, and that no proxy removes the header",
            folder.key
        );
        Error::new(ErrorKind::Unexpected, reason)
    })
}
