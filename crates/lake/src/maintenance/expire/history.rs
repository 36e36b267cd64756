//! Which snapshots are needed. Pure.
//!
//! Iceberg's own expiry goes by when a snapshot was made. Here it is when it ceased to be the newest: a table that rested
//! for a week has one snapshot, which a reader may have pinned a moment before the next commit.

use std::collections::{BTreeMap, BTreeSet};

use iceberg::spec::{
    MAIN_BRANCH, Snapshot, SnapshotReference, SnapshotRetention as OfRef, TableMetadata,
};

use super::SnapshotRetention;
use crate::catalog::timeline::Timeline;
use crate::table::erasure::removes_rows;

/// The ids of the snapshots that are no longer needed, sorted.
pub(super) fn unneeded(
    metadata: &TableMetadata,
    refs: &BTreeMap<String, SnapshotReference>,
    retention: &SnapshotRetention,
    now_ms: i64,
) -> Vec<i64> {
    let retention = joined(retention, metadata, refs.get(MAIN_BRANCH));
    let oldest_ms =
        now_ms.saturating_sub(i64::try_from(retention.age.as_millis()).unwrap_or(i64::MAX));
    let ages = Ages {
        metadata,
        timeline: Timeline::of(metadata),
        now_ms,
    };
    let mut kept: BTreeSet<i64> = metadata.current_snapshot_id().into_iter().collect();
    for (_, reference) in refs.iter().filter(|(name, _)| *name != MAIN_BRANCH) {
        kept.extend(held_by(metadata, reference));
    }
    let (mut superseded_ms, mut of_main) = (i64::MAX, BTreeSet::new());
    let mut has_deleted_rows = false;
    for (place, id) in metadata
        .current_snapshot_id()
        .into_iter()
        .flat_map(|id| lineage(metadata, id))
        .enumerate()
    {
        of_main.insert(id);
        let is_young = superseded_ms >= oldest_ms && place < retention.count_max;
        if place < retention.count && !has_deleted_rows || is_young {
            kept.insert(id);
        }
        let snapshot = metadata.snapshot_by_id(id);
        superseded_ms = snapshot.map_or(i64::MAX, |snapshot| ages.made_ms(snapshot));
        has_deleted_rows |= snapshot.is_some_and(|snapshot| removes_rows(snapshot));
    }
    let left_behind = |id: i64| !of_main.contains(&id) && ages.superseded_ms(id) >= oldest_ms;
    let all = metadata
        .snapshots()
        .map(|snapshot| snapshot.snapshot_id())
        .collect::<BTreeSet<_>>();
    all.into_iter()
        .filter(|id| !kept.contains(id) && !left_behind(*id))
        .collect()
}

/// The snapshots that a tag or a branch of another engine keeps.
pub(crate) fn held_by(
    metadata: &TableMetadata,
    reference: &SnapshotReference,
) -> impl Iterator<Item = i64> {
    let count = if reference.is_branch() { usize::MAX } else { 1 };
    lineage(metadata, reference.snapshot_id).take(count)
}

/// The main branch's own retention settings apply too. Table properties are their defaults.
fn joined(
    ours: &SnapshotRetention,
    metadata: &TableMetadata,
    main: Option<&SnapshotReference>,
) -> SnapshotRetention {
    let (count, age_ms) = match main.map(|main| &main.retention) {
        Some(OfRef::Branch {
            min_snapshots_to_keep,
            max_snapshot_age_ms,
            ..
        }) => (min_snapshots_to_keep.map(i64::from), *max_snapshot_age_ms),
        _ => (None, None),
    };
    let property = |name: &str| metadata.properties().get(name)?.trim().parse().ok();
    let count = count
        .or_else(|| property("history.expire.min-snapshots-to-keep"))
        .and_then(|count| usize::try_from(count).ok())
        .unwrap_or(0);
    let age_ms = age_ms
        .or_else(|| property("history.expire.max-snapshot-age-ms"))
        .and_then(|age| u64::try_from(age).ok())
        .unwrap_or(0);
    SnapshotRetention {
        age: ours.age.max(std::time::Duration::from_millis(age_ms)),
        count: ours.count.max(count).max(1),
        count_max: if age_ms > 0 {
            usize::MAX
        } else {
            ours.count_max
        },
    }
}

/// A snapshot and what it came from, newest first.
fn lineage(metadata: &TableMetadata, id: i64) -> impl Iterator<Item = i64> {
    let parent = |id: &i64| metadata.snapshot_by_id(*id)?.parent_snapshot_id();
    std::iter::successors(Some(id), parent).take_while(|id| metadata.snapshot_by_id(*id).is_some())
}

/// The times from which snapshots age.
struct Ages<'a> {
    metadata: &'a TableMetadata,
    timeline: Timeline<'a>,
    now_ms: i64,
}

impl Ages<'_> {
    /// A timestamp counts unless it is in the future: a clock that was behind must not age snapshots.
    fn either(&self, timestamp_ms: i64, corrected_ms: i64) -> i64 {
        if timestamp_ms <= self.now_ms {
            timestamp_ms
        } else {
            corrected_ms
        }
    }

    fn made_ms(&self, snapshot: &Snapshot) -> i64 {
        self.either(snapshot.timestamp_ms(), self.timeline.made_ms(snapshot))
    }

    /// When a snapshot that main has left behind was the newest for the last time.
    fn superseded_ms(&self, id: i64) -> i64 {
        let history = self.metadata.history();
        let last = history.iter().rposition(|entry| entry.snapshot_id == id);
        let next = last.and_then(|place| history.get(place + 1));
        next.map(|entry| self.either(entry.timestamp_ms, self.timeline.since_ms(entry)))
            .or_else(|| Some(self.made_ms(self.metadata.snapshot_by_id(id)?)))
            .unwrap_or(i64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::{Value, json};

    use super::*;
    use crate::catalog::refs::refs;

    const HOUR_MS: i64 = 3_600_000;

    fn snapshot((id, parent, hour): (i64, Option<i64>, i64)) -> Value {
        let mut snapshot = json!({
            "snapshot-id": id, "sequence-number": id, "timestamp-ms": hour * HOUR_MS,
            "manifest-list": format!("/t/{id}.avro"), "summary": {"operation": "append"},
        });
        if let Some(parent) = parent {
            snapshot["parent-snapshot-id"] = parent.into();
        }
        snapshot
    }

    /// Snapshots by id, parent and hour; `history` are those that were the newest, and since which hour.
    fn table(
        snapshots: &[(i64, Option<i64>, i64)],
        history: &[(i64, i64)],
        refs: &Value,
    ) -> TableMetadata {
        let log: Vec<_> = history
            .iter()
            .map(|(id, hour)| json!({"snapshot-id": id, "timestamp-ms": hour * HOUR_MS}))
            .collect();
        let field = json!({"id": 1, "name": "id", "required": true, "type": "string"});
        let table = json!({
            "format-version": 2, "table-uuid": "9c12d441-03fe-4693-9a96-a0705ddf69c1", "location": "/t",
            "last-sequence-number": 99, "last-updated-ms": 99 * HOUR_MS, "last-column-id": 1, "current-schema-id": 0,
            "schemas": [{"type": "struct", "schema-id": 0, "fields": [field]}], "default-spec-id": 0,
            "partition-specs": [{"spec-id": 0, "fields": []}], "last-partition-id": 999, "default-sort-order-id": 0,
            "sort-orders": [{"order-id": 0, "fields": []}], "properties": {},
            "current-snapshot-id": history.last().map(|(id, _)| id), "snapshot-log": log, "refs": refs,
            "snapshots": snapshots.iter().copied().map(snapshot).collect::<Vec<_>>(),
        });
        serde_json::from_value(table).expect("metadata")
    }

    fn removed(table: &TableMetadata, hours: u64, count: usize, now: i64) -> Vec<i64> {
        let retention = SnapshotRetention {
            age: Duration::from_secs(hours * 3_600),
            count,
            count_max: usize::MAX,
        };
        unneeded(
            table,
            &refs(table).expect("refs"),
            &retention,
            now * HOUR_MS,
        )
    }

    const LINE: [(i64, Option<i64>, i64); 4] = [
        (1, None, 1),
        (2, Some(1), 2),
        (3, Some(2), 50),
        (4, Some(3), 51),
    ];
    const SINCE: [(i64, i64); 4] = [(1, 1), (2, 2), (3, 50), (4, 51)];

    fn main_at(id: i64) -> Value {
        json!({"snapshot-id": id, "type": "branch"})
    }

    #[test]
    fn a_snapshot_is_as_old_as_the_one_that_followed_it() {
        let table = table(&LINE, &SINCE, &json!({"main": main_at(4)}));
        assert_eq!(
            removed(&table, 10, 1, 55),
            [1],
            "2 was the newest until hour 50"
        );
        assert_eq!(removed(&table, 10, 1, 61), [1, 2], "3 was until hour 51");
        assert_eq!(
            removed(&table, 10, 1, 62),
            [1, 2, 3],
            "the newest is always kept"
        );
        assert_eq!(removed(&table, 10, 3, 62), [1]);
        assert_eq!(removed(&table, 1_000, 1, 62), [0i64; 0]);
    }

    /// The table of `LINE` with other hours, and the real hours of snapshots that have one.
    fn dated(hours: [i64; 4], committed: [Option<i64>; 4]) -> TableMetadata {
        let line = [0, 1, 2, 3].map(|at| (LINE[at].0, LINE[at].1, hours[at]));
        let since = line.map(|(id, _, hour)| (id, hour));
        let table = table(&line, &since, &json!({"main": main_at(4)}));
        let mut json = serde_json::to_value(table).expect("JSON");
        for snapshot in json["snapshots"].as_array_mut().expect("a list") {
            let at = LINE.iter().position(|one| snapshot["snapshot-id"] == one.0);
            if let Some(hour) = at.and_then(|at| committed[at]) {
                snapshot["summary"]["watershed.committed_ms"] = (hour * HOUR_MS).to_string().into();
            }
        }
        serde_json::from_value(json).expect("metadata")
    }

    #[test]
    fn snapshots_from_the_future_age_from_the_next_commit() {
        let table = dated([1, 90, 90, 90], [None, None, Some(5), Some(20)]);
        assert_eq!(removed(&table, 10, 1, 14), [0i64; 0]);
        assert_eq!(removed(&table, 10, 1, 16), [1, 2]);
        assert_eq!(removed(&table, 10, 1, 31), [1, 2, 3]);
    }

    #[test]
    fn commit_with_a_clock_that_was_behind_ages_no_snapshot() {
        let table = dated([49, 50, 50, 52], [None, None, Some(1), None]);
        assert_eq!(removed(&table, 10, 1, 55), [0i64; 0]);
        assert_eq!(removed(&table, 10, 1, 61), [1, 2]);
    }

    #[test]
    fn busy_table_keeps_fewer_snapshots_unless_its_branch_has_an_age() {
        let retention = SnapshotRetention {
            age: Duration::MAX,
            count: 1,
            count_max: 2,
        };
        let aged = json!({"snapshot-id": 4, "type": "branch", "max-snapshot-age-ms": 1});
        for (main, expected) in [(main_at(4), &[1, 2][..]), (aged, &[])] {
            let table = table(&LINE, &SINCE, &json!({ "main": main }));
            let refs = refs(&table).expect("refs");
            assert_eq!(unneeded(&table, &refs, &retention, 55 * HOUR_MS), expected);
        }
    }

    #[test]
    fn branches_and_tags_of_others_keep_what_they_need() {
        let tag = json!({"main": main_at(4), "audit": {"snapshot-id": 2, "type": "tag"}});
        assert_eq!(removed(&table(&LINE, &SINCE, &tag), 0, 1, 99), [1, 3]);
        let branch = json!({"main": main_at(4), "mine": {"snapshot-id": 2, "type": "branch"}});
        assert_eq!(removed(&table(&LINE, &SINCE, &branch), 0, 1, 99), [3]);
        let longer =
            json!({"main": {"snapshot-id": 4, "type": "branch", "min-snapshots-to-keep": 3}});
        assert_eq!(removed(&table(&LINE, &SINCE, &longer), 0, 1, 99), [1]);
    }

    #[test]
    fn a_snapshot_that_was_rolled_back_is_kept_as_long_as_others() {
        let table = table(
            &LINE,
            &[(1, 1), (2, 2), (3, 50), (4, 51), (3, 60)],
            &json!({"main": main_at(3)}),
        );
        assert_eq!(
            removed(&table, 10, 1, 65),
            [1, 2],
            "4 was the newest until hour 60"
        );
        assert_eq!(removed(&table, 10, 1, 71), [1, 2, 4]);
    }
}
