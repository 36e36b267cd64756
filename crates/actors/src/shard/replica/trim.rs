//! Removes archived and expired entries from a replica's log.
//!
//! A snapshot carries the remembered ids of the entries that it replaces. To keep snapshots small,
//! entries normally stay until their ids are forgotten, whatever `hot_retention` is. A deletion,
//! expiry and a full disk do not wait for that.

use std::time::Duration;

use watershed_schema::Seq;

use super::Replica;
use super::ages::Age;
use super::dedupe::{ID_BYTES_MAX, WINDOW};
use super::machine::State;

/// Queries and backups that started before a deletion get this time to read the log.
const ERASURE_DELAY: Duration = Duration::from_secs(30);

impl Replica {
    /// The last entry that may be purged if the lake has the events before `limit`.
    pub(crate) fn trimmable(&self, hot_retention: Duration, limit: Seq) -> Option<Age> {
        let free_bytes = (self.storage.space().is_low()).then(|| self.store.available_bytes());
        let state = self.committed.state();
        let end = state.positions.archived().min(limit);
        if let Some(free_bytes) = free_bytes {
            return on_full_disk(&state, end, free_bytes);
        }
        let erasure = state.ages.erasure(hot_retention.min(ERASURE_DELAY), end);
        let expired = expired(&state, hot_retention, end);
        expired.into_iter().chain(erasure).max_by_key(|age| age.lsn)
    }

    /// The last entry that holds only expired events.
    pub(crate) fn last_expired(&self) -> Option<Age> {
        let free_bytes = (self.storage.space().is_low()).then(|| self.store.available_bytes());
        let state = self.committed.state();
        let end = state.positions.expired();
        match free_bytes {
            Some(free_bytes) => on_full_disk(&state, end, free_bytes),
            None => state.ages.expired(Duration::ZERO, end).last(),
        }
    }

    /// Purges the log up to `last`; readers learn of it first.
    pub(crate) async fn trim(&self, last: Age) {
        self.extend_horizon(last.tail).await;
        self.committed.trimmed(last.tail);
        match self.group.purge_upto(last.lsn).await {
            Ok(()) => self.committed.state().ages.forget(last.lsn),
            Err(error) => {
                tracing::warn!(%error, lsn = %last.lsn, "trimming failed and will be retried");
            }
        }
    }

    /// Reads the headers that the snapshot would read while no entry is applied.
    async fn extend_horizon(&self, end: Seq) {
        if self.durable(end).await.is_err() {
            return;
        }
        let (horizon, store) = (self.committed.state().horizon.clone(), self.store.clone());
        let extended = tokio::task::spawn_blocking(move || horizon.extended(&store, end)).await;
        let mut state = self.committed.state();
        if let Ok(extended) = extended
            && extended.below() > state.horizon.below()
        {
            state.horizon = extended;
        }
    }

    /// Whether events before a deletion are not staged yet, so that the log cannot be purged up to it.
    pub(crate) fn holds_up_erasure(&self) -> bool {
        let state = self.committed.state();
        let last = state.ages.erasure(Duration::ZERO, Seq(u64::MAX));
        last.is_some_and(|age| age.tail > state.positions.staged())
    }
}

fn expired(state: &State, hot_retention: Duration, end: Seq) -> Option<Age> {
    watershed_supervision::fail_point!("trim::without_dedupe_window", |_| state
        .ages
        .expired(hot_retention, end)
        .last());
    let end = state.dedupe.start().map_or(end, |start| start.min(end));
    state.ages.expired(hot_retention.max(WINDOW), end).last()
}

/// A step whose ids fit into the free space. It frees the space for a larger one.
fn on_full_disk(state: &State, end: Seq, free_bytes: u64) -> Option<Age> {
    let fitting = state.dedupe.start().map_or(end, |start| {
        Seq(start.0.saturating_add(free_bytes / 4 / ID_BYTES_MAX))
    });
    let archived = || state.ages.expired(Duration::ZERO, end);
    let step = archived().take_while(|age| age.tail <= fitting).last();
    step.or_else(|| archived().next())
}
