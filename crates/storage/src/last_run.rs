//! `clock.json`: the time of a node's last run, by which its next start judges the clock.

use std::convert::Infallible;
use std::path::Path;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use watershed_actors::{Clock, LastRun};

use crate::durable::write_durably;
use crate::error::{StorageError, read_json};

const FILE: &str = "clock.json";
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const WRITE_INTERVAL: Duration = Duration::from_secs(3_600);

#[derive(Serialize, Deserialize)]
struct Record {
    trusted_us: i64,
    refused_us: Option<i64>,
}

fn read(folder: &Path) -> Result<Option<LastRun>, StorageError> {
    let record = read_json::<Record>(&folder.join(FILE))?;
    Ok(record.map(|record| LastRun {
        trusted_us: record.trusted_us,
        refused_us: record.refused_us,
    }))
}

/// The last run of a starting node. A damaged file does not keep it from starting.
pub(crate) fn load(folder: &Path) -> Option<LastRun> {
    read(folder).unwrap_or_else(|error| {
        tracing::warn!(%error, "the time of the last run is unknown, so the clock is believed");
        None
    })
}

/// The reason why a node that started now would doubt its clock. It includes the bucket, if this
/// process has just used it.
#[must_use]
pub fn check_clock(folder: &Path) -> Option<String> {
    match read(folder) {
        Ok(last) => Clock::offline(last).warning(),
        Err(error) => Some(format!("{error}; the next start replaces this file")),
    }
}

/// Keeps the file current: at once after a jump or its end, and otherwise every hour.
pub(crate) async fn keep(folder: &Path, clock: &Clock) -> Infallible {
    let mut written = None::<(Instant, bool)>;
    loop {
        let LastRun {
            trusted_us,
            refused_us,
        } = clock.last_run();
        let has_jumped = refused_us.is_some();
        if written.is_none_or(|(at, had)| had != has_jumped || at.elapsed() >= WRITE_INTERVAL) {
            let (path, record) = (
                folder.join(FILE),
                Record {
                    trusted_us,
                    refused_us,
                },
            );
            let write = move || write_durably(&path, &serde_json::to_string(&record)?);
            // A disk that is full or fails has warnings of its own.
            if let Ok(Ok(())) = tokio::task::spawn_blocking(write).await {
                written = Some((Instant::now(), has_jumped));
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
