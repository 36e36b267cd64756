//! A node's copy of the ledgers of today and yesterday, which rules and quotas read again and again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use watershed_actors::now_us;
use watershed_lake::storage::health;
use watershed_lake::{LakeError, Pinned};
use watershed_usage::{Day, Ledger};

/// The seconds for which a request waits for a lake that serves no read.
const STALLED_SECONDS_MAX: u32 = 5;

pub(super) struct Ledgers {
    /// The interval at which they are written.
    age_max: Duration,
    recent: Mutex<BTreeMap<Day, (Instant, Arc<Ledger>)>>,
}

impl Ledgers {
    pub(super) fn new(age_max: Duration) -> Self {
        let recent = Mutex::default();
        Self { age_max, recent }
    }

    /// The copy of a day's ledger, or else the result of `read`. Concurrent requests share one read.
    pub(super) async fn get(
        &self,
        day: Day,
        read: impl Future<Output = Result<Ledger, LakeError>>,
    ) -> Result<Arc<Ledger>, LakeError> {
        let yesterday = Day::of(now_us()).before(1);
        if !(yesterday.0..=yesterday.0 + 1).contains(&day.0) {
            return read.await.map(Arc::new);
        }
        let mut recent = self.recent.lock().await;
        recent.retain(|day, (read_at, _)| *day >= yesterday && read_at.elapsed() < self.age_max);
        if let Some((_, ledger)) = recent.get(&day) {
            return Ok(Arc::clone(ledger));
        }
        let ledger = Arc::new(read.await?);
        recent.insert(day, (Instant::now(), Arc::clone(&ledger)));
        Ok(ledger)
    }
}

/// The table beside which the ledgers are. S3 Tables lets no file be replaced, so it has none.
pub(super) fn table_of(tables: &[Pinned]) -> Option<&Pinned> {
    let shared = tables.first();
    shared.filter(|shared| shared.snapshot_id.is_some() && shared.keeps_ledgers())
}

/// Completes when the lake has served no read for some time. Its clients would retry for minutes.
pub(super) async fn stalled() -> LakeError {
    let mut seconds = 0;
    while seconds < STALLED_SECONDS_MAX {
        sleep(Duration::from_secs(1)).await;
        seconds = if health::is_stalled() { seconds + 1 } else { 0 };
    }
    LakeError::Unavailable(format!(
        "its bucket or catalog has served no read for {STALLED_SECONDS_MAX} s; retry later"
    ))
}
