//! The files of snapshots that are to go, less what those that stay name.
//!
//! Most of the history is not read. A commit of ours names only its parent's files and new ones, so it
//! needs no look while its parent stays. A manifest that all of the expiring snapshots have lists none
//! of the files of their other manifests.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use iceberg::io::FileIO;
use iceberg::spec::SnapshotRef;
use iceberg::table::Table;

use crate::table::EPOCH;
use crate::{LakeError, maintenance::referenced};

/// Deletions that are on their way at a time.
const DELETES: usize = 32;

pub(super) struct Gone {
    /// Lists, manifests and statistics.
    metadata: BTreeSet<String>,
    data: BTreeSet<String>,
    /// The manifests that list none of `data`.
    unrelated: BTreeSet<String>,
}

/// The snapshots that stay and may name a file of one that goes without their parent doing so.
fn witnesses<'a>(table: &'a Table, going: &[i64]) -> Vec<&'a SnapshotRef> {
    let going = BTreeSet::from_iter(going);
    let stays = |id: i64| !going.contains(&id) && table.metadata().snapshot_by_id(id).is_some();
    let is_covered = |one: &SnapshotRef| {
        one.summary().additional_properties.contains_key(EPOCH)
            && one.parent_snapshot_id().is_some_and(stays)
    };
    table
        .metadata()
        .snapshots()
        .filter(|one| stays(one.snapshot_id()) && !is_covered(one))
        .collect()
}

impl Gone {
    /// Collects the files of these snapshots before they expire.
    pub(super) async fn of(table: &Table, ids: &[i64]) -> Result<Self, LakeError> {
        let snapshots = Vec::from_iter(
            ids.iter()
                .filter_map(|id| table.metadata().snapshot_by_id(*id)),
        );
        let stay = referenced::manifests(table, witnesses(table, ids)).await?;
        let (mut manifests, mut uses) = (BTreeMap::new(), BTreeMap::<String, usize>::new());
        let mut lists = referenced::lists(table, snapshots.iter().copied());
        while let Some(list) = lists.try_next().await? {
            for manifest in list.consume_entries() {
                if stay.contains_key(&manifest.manifest_path) {
                    *uses.entry(manifest.manifest_path).or_default() += 1;
                } else {
                    manifests.insert(manifest.manifest_path.clone(), manifest);
                }
            }
        }
        uses.retain(|_, count| *count == snapshots.len());
        let mut data = BTreeSet::new();
        referenced::files(table, manifests.values(), |path| {
            data.insert(path.to_owned());
        })
        .await?;
        let mut metadata: BTreeSet<String> = manifests.into_keys().collect();
        metadata.extend(
            snapshots
                .iter()
                .map(|snapshot| snapshot.manifest_list().to_owned()),
        );
        for id in ids {
            metadata.extend(
                table
                    .metadata()
                    .statistics_for_snapshot(*id)
                    .map(|file| file.statistics_path.clone()),
            );
            metadata.extend(
                table
                    .metadata()
                    .partition_statistics_for_snapshot(*id)
                    .map(|file| file.statistics_path.clone()),
            );
        }
        Ok(Self {
            metadata,
            data,
            unrelated: uses.into_keys().collect(),
        })
    }

    /// Deletes what the table as it is `now` does not name: how many files, and those that could not be deleted.
    pub(super) async fn delete(mut self, now: &Table) -> Result<(usize, Vec<String>), LakeError> {
        let manifests = referenced::manifests(now, witnesses(now, &[])).await?;
        let related =
            Vec::from_iter(manifests.values().filter(|one| {
                !self.data.is_empty() && !self.unrelated.contains(&one.manifest_path)
            }));
        referenced::files(now, related, |path| {
            self.data.remove(path);
        })
        .await?;
        self.metadata.retain(|path| !manifests.contains_key(path));
        for snapshot in now.metadata().snapshots() {
            self.metadata.remove(snapshot.manifest_list());
        }
        // Data first, so that the metadata still lists the remains of an interrupted deletion.
        let (data, left) = delete(now.file_io(), self.data).await;
        let (metadata, more_left) = delete(now.file_io(), self.metadata).await;
        Ok((data + metadata, [left, more_left].concat()))
    }
}

/// Deletes files: how many were, and those that could not be.
pub(crate) async fn delete(
    io: &FileIO,
    paths: impl IntoIterator<Item = String>,
) -> (usize, Vec<String>) {
    let one = |path: String| async move { io.delete(&path).await.err().map(|error| (path, error)) };
    let mut paths = Vec::from_iter(paths);
    let (count, mut failed) = (paths.len(), Vec::new());
    // An outage would take `retry_timeout` for each batch.
    while !paths.is_empty() && failed.len() < DELETES {
        let batch = paths.split_off(paths.len().saturating_sub(DELETES));
        let done: Vec<_> = stream::iter(batch)
            .map(one)
            .buffer_unordered(DELETES)
            .collect()
            .await;
        failed.extend(done.into_iter().flatten());
    }
    if let Some((path, error)) = failed.first() {
        tracing::warn!(files = failed.len() + paths.len(), path, %error, "cannot delete unreferenced files");
    }
    let left = Vec::from_iter(failed.into_iter().map(|(path, _)| path).chain(paths));
    (count - left.len(), left)
}
