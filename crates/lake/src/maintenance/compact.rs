//! Compaction: merges small files, also those of sparse hours and days, and settles the files of past
//! periods, without changing any row.
//!
//! The new snapshot carries over the watermark, epoch and commit id, and is committed only on top
//! of the one that was read. Replaced files remain for readers of older snapshots.

mod column;
mod encode;
pub(crate) mod files;
mod held;
mod join;
pub(crate) mod live;
pub(crate) mod manifests;
mod memory;
pub(crate) mod order;
mod pick;
mod place;
mod publish;
pub(crate) mod reader;
pub(crate) mod replace;
pub(crate) mod rewrite;
mod source;
pub(crate) mod summary;
mod target;

use std::collections::BTreeSet;
use std::thread;

use iceberg::spec::{DataFile, Operation, PartitionSpecRef};
use iceberg::table::Table;
use watershed_schema::Epoch;

use crate::manifest_entry::Entry;
use crate::read::manifests::spec_of;
use crate::table::fence;
use crate::{EventTable, LakeError};

pub(crate) use join::{Joined, joined};

use files::Written;
use pick::Group;
use replace::Replacement;
use rewrite::Rewrite;

/// The limits of one compaction round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionLimits {
    /// Length of the files it aims at, in bytes; files of half of that are not merged.
    pub target_bytes: u64,
    /// Most files that are replaced in a round.
    pub files_max: usize,
    /// Most bytes of files that are replaced in a round.
    pub bytes_max: u64,
    /// Most bytes of decoded rows that a merge holds, whatever the number of its inputs, and one page more for each thread.
    /// As many bytes of files are held, half of them read and half written, or the longest column of all inputs twice.
    pub decoded_bytes_max: usize,
    /// Threads that encode columns.
    pub threads: usize,
}

/// Cores that a round takes, where there are as many: more would wait for the longest column.
const THREADS_MAX: usize = 2;

impl Default for CompactionLimits {
    fn default() -> Self {
        let mib = 1 << 20;
        let threads = thread::available_parallelism()
            .map_or(1, usize::from)
            .min(THREADS_MAX);
        Self {
            target_bytes: 128 * mib,
            files_max: 256,
            bytes_max: 256 * mib,
            decoded_bytes_max: 64 << 20,
            threads,
        }
    }
}

/// The result of a round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Compacted {
    /// Files that were replaced.
    pub files_before: usize,
    /// Files in their place.
    pub files_after: usize,
    /// Rows in them.
    pub rows: u64,
    /// Bytes of the replaced files.
    pub bytes_before: u64,
    /// Bytes of the files in their place.
    pub bytes_after: u64,
    /// Most bytes of decoded rows that were in memory at a time.
    pub decoded_bytes_peak: usize,
    /// Whether another round may find work even without a new commit.
    pub has_more: bool,
}

impl Compacted {
    /// The result of both rounds.
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            files_before: self.files_before + other.files_before,
            files_after: self.files_after + other.files_after,
            rows: self.rows + other.rows,
            bytes_before: self.bytes_before + other.bytes_before,
            bytes_after: self.bytes_after + other.bytes_after,
            decoded_bytes_peak: self.decoded_bytes_peak.max(other.decoded_bytes_peak),
            has_more: self.has_more || other.has_more,
        }
    }
}

impl EventTable {
    /// Replaces small files by longer ones, once; `None` when there is nothing to gain. Decoding and encoding are work for
    /// a thread of its own. A dropped call leaves files that no snapshot names.
    ///
    /// # Errors
    /// [`LakeError::Overtaken`] when another commit came first and [`LakeError::Fenced`]: nothing is changed.
    /// [`LakeError::NotCompactable`] for a table that others have given deletes, or a catalog without [`crate::Updates`].
    /// [`LakeError::Iceberg`] may mean unknown: the next round sees what is the case.
    pub async fn compact(
        &self,
        limits: &CompactionLimits,
        epoch: Epoch,
    ) -> Result<Option<Compacted>, LakeError> {
        let updates = self.updates()?;
        let table = self.load_complete().await?;
        fence(&table, epoch)?;
        let mut files = Vec::new();
        let manifests = live::rewritable(&table, &self.files).await?;
        let (finest, coarsest) = self.spans(&table)?;
        for (manifest, entries) in &manifests {
            let spec = spec_of(&table, manifest)?;
            let classified = |entry| place::classified(entry, spec, finest);
            files.extend(entries.iter().filter_map(classified));
        }
        let now_us = chrono::Utc::now().timestamp_micros();
        let pick = |files| {
            let partitions = place::placed(files, coarsest, limits.target_bytes, now_us);
            pick::round(partitions, limits)
        };
        let groups = pick(files.clone());
        if groups.is_empty() {
            return Ok(None);
        }
        let spans = groups.iter().map(|group| group.partition.period.by);
        let snapshot_id = table.metadata().current_snapshot_id();
        let table = self.with_specs(table, spans.collect()).await?;
        if table.metadata().current_snapshot_id() != snapshot_id {
            return Err(LakeError::Overtaken);
        }
        let written = Written::new(&table, "compacted", &self.files);
        let (round, added) = match merged(&table, &groups, limits, &written).await {
            Ok(done) => done,
            Err(error) => return Err(written.remove_after(error).await),
        };
        let replaced: BTreeSet<String> = groups
            .iter()
            .flat_map(|group| &group.files)
            .map(|file| file.path.clone())
            .collect();
        files.retain(|(_, file)| !replaced.contains(&file.path));
        for (spec, file) in &added {
            files.extend(place::classified(&Entry::of(file, spec), spec, finest));
        }
        let has_more = !pick(files).is_empty();
        let next = match Replacement::new(&table, manifests, replaced, added, &written)
            .snapshot(Operation::Replace)
            .await
        {
            Ok(next) => next,
            Err(error) => return Err(written.remove_after(error).await),
        };
        self.publish(updates, &next, Some(epoch), &written).await?;
        Ok(Some(Compacted { has_more, ..round }))
    }
}

/// The new files of all groups, and what they are.
async fn merged(
    table: &Table,
    groups: &[Group],
    limits: &CompactionLimits,
    written: &Written,
) -> Result<(Compacted, Vec<(PartitionSpecRef, DataFile)>), LakeError> {
    let (mut round, mut added) = (Compacted::default(), Vec::new());
    for group in groups {
        let (spec, partition) = group.partition.in_table(table.metadata())?;
        let rewrite = Rewrite::open(table, &group.files, limits, written).await?;
        let order = rewrite.merged().await?;
        let rewritten = rewrite.write(&order, spec, partition, group.grade).await?;
        round.decoded_bytes_peak = rewritten
            .iter()
            .map(|one| one.decoded_bytes_peak)
            .fold(round.decoded_bytes_peak, usize::max);
        let files: Vec<DataFile> = rewritten.into_iter().map(|one| one.file).collect();
        round.files_before += group.files.len();
        round.bytes_before += group.bytes();
        round.files_after += files.len();
        round.bytes_after += files.iter().map(DataFile::file_size_in_bytes).sum::<u64>();
        round.rows += same_rows(group, &files)?;
        added.extend(files.into_iter().map(|file| (spec.clone(), file)));
    }
    Ok((round, added))
}

/// Checks the new files' row count against the manifests, so that a merge never loses rows.
fn same_rows(group: &Group, files: &[DataFile]) -> Result<u64, LakeError> {
    let (before, after) = (
        group.rows(),
        files.iter().map(DataFile::record_count).sum::<u64>(),
    );
    if before == after {
        return Ok(after);
    }
    let first = group.files.first().map_or("", |file| file.path.as_str());
    Err(LakeError::NotCompactable(format!(
        "{after} rows were read of {before} in {} files, {first} first",
        group.files.len()
    )))
}
