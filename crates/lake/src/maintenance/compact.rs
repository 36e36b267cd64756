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
mod merge;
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
mod workers;

use std::collections::BTreeSet;
use std::thread;

use iceberg::spec::Operation;
use watershed_schema::Epoch;

use crate::manifest_entry::Entry;
use crate::read::manifests::spec_of;
use crate::table::fence;
use crate::{EventTable, LakeError};

pub(crate) use join::{Joined, joined};
pub use workers::{Mergers, Workers};

use files::Written;
use replace::Replacement;
use workers::{Merged, Round};

/// The limits of one compaction round, for each node that merges.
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
    fn of(merged: &Merged) -> Self {
        let mut round = Self {
            decoded_bytes_peak: merged.decoded_bytes_peak,
            ..Self::default()
        };
        for (group, file) in &merged.files {
            round.files_before += group.files.len();
            round.bytes_before += group.bytes();
            round.rows += group.rows();
            if let Some(file) = file {
                round.files_after += 1;
                round.bytes_after += file.file_size_in_bytes();
            }
        }
        round
    }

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
        self.compact_on(&Workers::default(), limits, epoch).await
    }

    /// The same, with the merges spread over `workers`.
    pub(crate) async fn compact_on(
        &self,
        workers: &Workers,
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
        let nodes = workers.available();
        let pick = |files| {
            let partitions = place::placed(files, coarsest, limits.target_bytes, now_us);
            pick::round(partitions, limits, nodes.len())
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
        let round = Round {
            of: self,
            table: &table,
            limits,
            written: &written,
        };
        let merged = match workers.merge(&round, groups, &nodes).await {
            Ok(merged) => merged,
            Err(error) => return Err(written.remove_after(error).await),
        };
        let round = Compacted::of(&merged);
        let (mut replaced, mut added) = (BTreeSet::new(), Vec::new());
        for (group, file) in merged.files {
            let (spec, _) = group.partition.in_table(table.metadata())?;
            added.extend(file.map(|file| (spec.clone(), file)));
            replaced.extend(group.files.into_iter().map(|file| file.path));
        }
        if replaced.is_empty() {
            // The nodes that failed are left out of the next round.
            return Ok(Some(Compacted {
                has_more: true,
                ..round
            }));
        }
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
