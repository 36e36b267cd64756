//! A background task of every node that follows what others do to the tables: it reports changes of
//! other engines that need attention, and removes replaced files from the caches.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::check::LakeCheck;
use super::maintenance::FIRST_MAX;
use crate::common::storage::Topic;

/// The shortest pause between checks. A catalog server may charge for each request.
const LOCAL_PAUSE: Duration = Duration::from_secs(2);
const REMOTE_PAUSE: Duration = Duration::from_secs(30);
/// The age up to which a table that this node has loaded anyway is checked instead.
const REMOTE_AGE_MAX: Duration = Duration::from_secs(600);
/// The pause as a multiple of the time that a check took, and its limit.
const PAUSE_FACTOR: u32 = 50;
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The longest time between two prunings of the caches, which may hold deleted rows.
const PRUNE_MAX: Duration = Duration::from_secs(3_600);

impl LakeCheck {
    /// Runs until the task is cancelled. The archiver reports a lake that is unavailable.
    pub(super) async fn watch(self, expiry_interval: Option<Duration>) {
        let prune_interval = expiry_interval.map_or(PRUNE_MAX, |every| every.min(PRUNE_MAX));
        let mut prune_in = prune_interval.min(FIRST_MAX);
        let is_local = self.lake.has_local_catalog();
        let shortest = if is_local { LOCAL_PAUSE } else { REMOTE_PAUSE };
        let age_max = if is_local {
            Duration::ZERO
        } else {
            REMOTE_AGE_MAX
        };
        let (mut pruned_at, mut pause) = (Instant::now(), shortest);
        loop {
            sleep(pause).await;
            if self.lake.check_folder().is_err() {
                continue;
            }
            let started = Instant::now();
            match Box::pin(self.lake.problems(age_max)).await {
                Ok(problems) => {
                    let warning = (!problems.is_empty()).then(|| problems.join("\n"));
                    self.storage.warn(Topic::Tables, warning);
                }
                Err(error) => tracing::debug!(%error, "cannot check the tables"),
            }
            pause = (started.elapsed() * PAUSE_FACTOR).clamp(shortest, PAUSE_MAX);
            if pruned_at.elapsed() >= prune_in {
                match self.lake.prune_disk_cache().await {
                    Ok(()) => (pruned_at, prune_in) = (Instant::now(), prune_interval),
                    Err(error) => tracing::debug!(%error, "cannot prune the disk cache"),
                }
            }
        }
    }
}
