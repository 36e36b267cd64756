//! Removes entries from a replica's log that are archived and older than the hot retention.
//!
//! Snapshots hold no event ids: after a restart the ids that recognise retries are read from the log.
//! Entries therefore stay for the deduplication window, whatever `hot_retention` is. Only a full
//! disk shortens that time, and then the ids of the newest events are saved beside the log.

use std::time::Duration;

use watershed_schema::Seq;

use super::Replica;
use super::machine::hashed;
use crate::store::{SAVED_IDS, saved_ids};

const DEDUPE_WINDOW: Duration = Duration::from_secs(600);
const SAVED_IDS_MAX: usize = 16_384;

/// The time for which archived entries stay while the disk has space.
pub(crate) fn retention(hot_retention: Duration) -> Duration {
    fail::fail_point!("trim::without_dedupe_window", |_| hot_retention);
    hot_retention.max(DEDUPE_WINDOW)
}

impl Replica {
    /// The end of the archived events that are older than `retention`, if there are any.
    pub(crate) fn trimmable(&self, retention: Duration) -> Option<Seq> {
        let state = self.committed.state();
        let expired = state.ages.expired(retention, state.positions.archived());
        expired.last().map(|age| age.tail)
    }

    /// Purges archived events below `limit` in the background; readers learn of it first.
    pub(crate) fn trim(&self, retention: Duration, limit: Seq) {
        let last = {
            let mut state = self.committed.state();
            let archived = state.positions.archived();
            state.ages.forget(retention, archived.min(limit))
        };
        let Some(last) = last else { return };
        if self.storage.space().is_low() {
            self.save_ids(last.tail);
        }
        self.committed.trimmed(last.tail);
        let group = self.group.clone();
        tokio::spawn(async move {
            if let Err(error) = group.purge_upto(last.lsn).await {
                tracing::warn!(%error, lsn = %last.lsn, "trimming failed, the entries stay");
            }
        });
    }

    /// Saves the ids of the most recent events below `end`: their senders may still be retrying.
    fn save_ids(&self, end: Seq) {
        let trimmed = self.positions().trimmed();
        let batches = self.committed.state().recent.starting_in(trimmed..end);
        if batches.is_empty() {
            return;
        }
        let newest = batches.into_iter().rev().flat_map(|batch| hashed(batch).1);
        let ids = newest.chain(saved_ids(&self.store).unwrap_or_default());
        let ids = ids
            .take(SAVED_IDS_MAX)
            .flat_map(u128::to_le_bytes)
            .collect();
        self.store.put_meta(
            SAVED_IDS,
            ids,
            Box::new(|result| {
                if let Err(error) = result {
                    tracing::warn!(%error, "cannot save event ids to recognise retries");
                }
            }),
        );
    }
}
