//! The times at which snapshots were made, also in a table that a wrong clock has dated.
//!
//! Iceberg's timestamps cannot go back, so after one commit from the future all later ones are dated
//! there too. Those have their real time in their summary. No snapshot was made after its successor,
//! which bounds the time of the commit that was wrong.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use iceberg::spec::{Snapshot, SnapshotLog, TableMetadata};

/// In the summary of a snapshot whose timestamp is later than its commit: the time of the commit.
pub(super) const COMMITTED: &str = "watershed.committed_ms";
/// The difference between clocks that Iceberg allows.
pub(crate) const SKEW_MS_MAX: i64 = 60_000;

/// The time of a snapshot by the clock of its writer.
pub(crate) fn claimed_ms(snapshot: &Snapshot) -> i64 {
    let committed = snapshot.summary().additional_properties.get(COMMITTED);
    let committed = committed.and_then(|text| text.parse().ok());
    committed.unwrap_or_else(|| snapshot.timestamp_ms())
}

/// The times of a table's snapshots, in milliseconds since 1970. They never go back.
pub(crate) struct Timeline<'a> {
    metadata: &'a TableMetadata,
    made: BTreeMap<i64, i64>,
}

impl<'a> Timeline<'a> {
    pub(crate) fn of(metadata: &'a TableMetadata) -> Self {
        let mut snapshots = Vec::from_iter(metadata.snapshots());
        snapshots.sort_by_key(|one| Reverse((one.sequence_number(), one.timestamp_ms())));
        let (mut made, mut made_ms) = (BTreeMap::new(), i64::MAX);
        for snapshot in snapshots {
            made_ms = made_ms.min(claimed_ms(snapshot));
            made.insert(snapshot.snapshot_id(), made_ms);
        }
        Self { metadata, made }
    }

    pub(crate) fn made_ms(&self, snapshot: &Snapshot) -> i64 {
        let made = self.made.get(&snapshot.snapshot_id()).copied();
        made.unwrap_or_else(|| claimed_ms(snapshot))
    }

    /// Whether a later commit contradicts the clock that made the snapshot.
    pub(crate) fn is_misdated(&self, snapshot: &Snapshot) -> bool {
        claimed_ms(snapshot).saturating_sub(self.made_ms(snapshot)) > SKEW_MS_MAX
    }

    /// The time at which an entry of the history made its snapshot the current one.
    pub(crate) fn since_ms(&self, entry: &SnapshotLog) -> i64 {
        // A rollback has a time of its own.
        let snapshot = self.metadata.snapshot_by_id(entry.snapshot_id);
        let snapshot = snapshot.filter(|one| one.timestamp_ms() == entry.timestamp_ms);
        snapshot.map_or(entry.timestamp_ms, |one| self.made_ms(one))
    }

    /// The snapshot that was current at a time.
    pub(crate) fn current_at(&self, at_ms: i64) -> Option<i64> {
        let mut history = self.metadata.history().iter();
        let entry = history.rfind(|entry| self.since_ms(entry) <= at_ms)?;
        Some(entry.snapshot_id)
    }

    /// The snapshot that was current when a misdated one of another table was made. Their real times
    /// are unknown, but the same clock has dated both.
    pub(crate) fn current_beside(&self, misdated: &Snapshot) -> Option<i64> {
        let history = self.metadata.history();
        let last = history.iter().rposition(|entry| {
            let snapshot = self.metadata.snapshot_by_id(entry.snapshot_id);
            snapshot.is_some_and(|one| self.is_misdated(one))
        })?;
        let mut dated_alike = history[..=last].iter();
        let entry = dated_alike.rfind(|entry| entry.timestamp_ms <= misdated.timestamp_ms())?;
        Some(entry.snapshot_id)
    }
}
