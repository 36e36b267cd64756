//! New manifests of a snapshot: entries as they come, so many to a file.
//!
//! Recent files are listed apart from older ones. Their manifests are rewritten by every compaction and
//! read by most queries, and so stay as small in an old table as in a new one.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use iceberg::spec::{
    DataFile, DataFileBuilder, ManifestEntry, ManifestFile, ManifestWriter, ManifestWriterBuilder,
    PartitionSpecRef, UNASSIGNED_SEQUENCE_NUMBER,
};
use iceberg::table::Table;

use super::files::Written;
use crate::LakeError;
use crate::partitioning::Partition;
use crate::read::manifests::{files_of, times_of};

/// Entries per manifest; each has several kilobytes of column metrics.
const ENTRIES_MAX: usize = 256;
/// A partition is recent until this long after its end.
const RECENT_US: i64 = 3_600_000_000;
/// Small manifests are merged when there are this many, and at most that many in a round.
const MERGED_MIN: usize = 16;
const MERGED_MAX: usize = 256;

fn is_recent(last_us: i64) -> bool {
    last_us >= chrono::Utc::now().timestamp_micros() - RECENT_US
}

/// The small manifests of older files that are due to be merged, and whether there are more.
pub(super) fn to_merge(table: &Table, all: &[ManifestFile]) -> (Vec<ManifestFile>, bool) {
    let is_small =
        |one: &&ManifestFile| files_of(one) < ENTRIES_MAX / 2 && !is_recent(times_of(table, one).1);
    let mut small = Vec::from_iter(all.iter().filter(is_small).cloned());
    let count = small.len();
    small.sort_by_key(|one| times_of(table, one));
    small.truncate(if count < MERGED_MIN { 0 } else { MERGED_MAX });
    (small, count >= MERGED_MAX + MERGED_MIN)
}

/// Writes manifests of data files, those of one spec in each.
pub(crate) struct Manifests<'a> {
    table: &'a Table,
    written: &'a Written,
    snapshot_id: i64,
    /// By spec, and whether the files are recent.
    open: BTreeMap<(i32, bool), (ManifestWriter, usize)>,
    done: Vec<ManifestFile>,
}

impl<'a> Manifests<'a> {
    pub(crate) fn new(table: &'a Table, written: &'a Written, snapshot_id: i64) -> Self {
        Self {
            table,
            written,
            snapshot_id,
            open: BTreeMap::new(),
            done: Vec::new(),
        }
    }

    /// A file that the snapshot adds; its sequence number is the snapshot's.
    pub(crate) async fn added(
        &mut self,
        file: DataFile,
        spec: &PartitionSpecRef,
    ) -> Result<(), LakeError> {
        Ok(self
            .writer(spec, &file, 1)
            .await?
            .add_file(file, UNASSIGNED_SEQUENCE_NUMBER)?)
    }

    /// A file that stays: with the sequence numbers and the snapshot that it came with.
    pub(crate) async fn existing(
        &mut self,
        entry: &ManifestEntry,
        spec: &PartitionSpecRef,
    ) -> Result<(), LakeError> {
        let (data, file) = sequence(entry)?;
        let since = entry.snapshot_id().ok_or_else(|| unnumbered(entry))?;
        Ok(self
            .writer(spec, entry.data_file(), 1)
            .await?
            .add_existing_file(entry.data_file().clone(), since, data, Some(file))?)
    }

    /// A file that the snapshot takes away. Its entry has no column metrics, because bounds are values of its rows.
    pub(crate) async fn deleted(
        &mut self,
        entry: &ManifestEntry,
        spec: &PartitionSpecRef,
    ) -> Result<(), LakeError> {
        let (data, file) = sequence(entry)?;
        let bare = DataFileBuilder::default()
            .content(entry.content_type())
            .file_path(entry.file_path().to_owned())
            .file_format(entry.file_format())
            .partition(entry.data_file().partition().clone())
            .partition_spec_id(spec.spec_id())
            .record_count(entry.record_count())
            .file_size_in_bytes(entry.file_size_in_bytes())
            .build()
            .expect("invariant: all required fields are set");
        Ok(self
            .writer(spec, &bare, 0)
            .await?
            .add_delete_file(bare, data, Some(file))?)
    }

    /// All manifests that were written.
    pub(crate) async fn finish(mut self) -> Result<Vec<ManifestFile>, LakeError> {
        while let Some((_, (writer, _))) = self.open.pop_first() {
            self.done.push(writer.write_manifest_file().await?);
        }
        Ok(self.done)
    }

    /// Closes the manifests that `more` entries would overfill, so that distant times stay apart.
    pub(crate) async fn reserve(&mut self, more: usize) -> Result<(), LakeError> {
        let is_full = |entries: usize| entries >= ENTRIES_MAX / 2 && entries + more > ENTRIES_MAX;
        let full = Vec::from_iter(
            self.open
                .extract_if(.., |_, (_, entries)| is_full(*entries)),
        );
        for (_, (writer, _)) in full {
            self.done.push(writer.write_manifest_file().await?);
        }
        Ok(())
    }

    async fn writer(
        &mut self,
        spec: &PartitionSpecRef,
        file: &DataFile,
        live: usize,
    ) -> Result<&mut ManifestWriter, LakeError> {
        let period = Partition::of(spec, file.partition()).map(|partition| partition.period);
        let end_us = period.and_then(|period| period.by.start_us(period.value.checked_add(1)?));
        let id = (spec.spec_id(), end_us.is_none_or(is_recent));
        if self
            .open
            .get(&id)
            .is_some_and(|(_, entries)| *entries + live > ENTRIES_MAX)
            && let Some((writer, _)) = self.open.remove(&id)
        {
            self.done.push(writer.write_manifest_file().await?);
        }
        let (writer, entries) = match self.open.entry(id) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(place) => place.insert((
                another(self.table, self.written, self.snapshot_id, spec)?,
                0,
            )),
        };
        *entries += live;
        Ok(writer)
    }
}

fn another(
    table: &Table,
    written: &Written,
    snapshot_id: i64,
    spec: &PartitionSpecRef,
) -> Result<ManifestWriter, LakeError> {
    let (schema, spec) = (
        table.metadata().current_schema().clone(),
        spec.as_ref().clone(),
    );
    let file = written.manifest()?;
    Ok(ManifestWriterBuilder::new(file, Some(snapshot_id), schema, spec).build_v2_data())
}

/// Data and file sequence number; the manifest list gives them to entries that have none of their own.
fn sequence(entry: &ManifestEntry) -> Result<(i64, i64), LakeError> {
    entry
        .sequence_number()
        .zip(entry.file_sequence_number)
        .ok_or_else(|| unnumbered(entry))
}

fn unnumbered(entry: &ManifestEntry) -> LakeError {
    LakeError::NotCompactable(format!(
        "no sequence number or snapshot is known of {}",
        entry.file_path()
    ))
}
