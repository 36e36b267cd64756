//! Merges the small files of one commit into one per partition. Busy shards stage their own files,
//! each with a small one for every rare event type.
//!
//! Files that cannot be merged are committed as they are.

use std::collections::BTreeSet;

use iceberg::spec::{DataFile, PartitionSpec};
use iceberg::table::Table;

use super::files::Written;
use super::merge::{Merger, Task};
use super::pick::{self, Group};
use super::{CompactionLimits, place};
use crate::Partitioning;
use crate::format::encoding::Grade;
use crate::manifest_entry::Entry;
use crate::storage::Files;

/// Longer files are left to compaction: a file set that was closed because it was full is longer.
const SMALL_BYTES: u64 = 512 << 10;
/// Less than a round of compaction may do: a commit waits for it.
const LIMITS: CompactionLimits = CompactionLimits {
    target_bytes: 16 << 20,
    files_max: 256,
    bytes_max: 64 << 20,
    decoded_bytes_max: 16 << 20,
    threads: 1,
};

/// The files to commit.
#[derive(Debug)]
pub(crate) struct Joined {
    pub(crate) files: Vec<DataFile>,
    /// The inputs of merged files, which can be deleted after the commit.
    pub(crate) replaced: BTreeSet<String>,
}

/// Joins files that are listed under one spec, the table's default. Files of different periods stay
/// apart, however long that spec's span is.
pub(crate) async fn joined(
    table: &Table,
    mut files: Vec<DataFile>,
    finest: Partitioning,
    stored: &Files,
) -> Joined {
    let groups = groups(table.metadata().default_partition_spec(), &files, finest);
    let written = Written::new(table, "joined", stored);
    let mut added = Vec::new();
    let merger = Merger {
        table,
        limits: &LIMITS,
        written: &written,
        filter: None,
    };
    for group in &groups {
        let merging = async { merger.run(&Task::of(table, group)?).await };
        match merging.await {
            Ok(done) => added.extend(done.map(|done| done.file)),
            Err(error) => {
                let error = written.remove_after(error).await;
                tracing::warn!(%error, "small files are not joined, they are committed as they are");
                return Joined {
                    files,
                    replaced: BTreeSet::new(),
                };
            }
        }
    }
    let replaced = paths(&groups);
    files.retain(|file| !replaced.contains(file.file_path()));
    files.extend(added);
    Joined { files, replaced }
}

fn groups(spec: &PartitionSpec, files: &[DataFile], finest: Partitioning) -> Vec<Group> {
    let small = files
        .iter()
        .filter(|file| file.file_size_in_bytes() < SMALL_BYTES)
        .filter_map(|file| place::classified(&Entry::of(file, spec), spec, finest));
    // At the beginning of time no period is closed, so no file moves or must be settled.
    let partitions = place::placed(small.collect(), finest, LIMITS.target_bytes, i64::MIN);
    let listed = |mut group: Group| {
        let period = &mut group.partition.period;
        *period = period.within(Partitioning::of_spec(spec)?)?;
        group.grade = Grade::Fresh;
        Some(group)
    };
    let groups = pick::round(partitions, &LIMITS, 1);
    groups.into_iter().filter_map(listed).collect()
}

fn paths(groups: &[Group]) -> BTreeSet<String> {
    groups
        .iter()
        .flat_map(|group| &group.files)
        .map(|file| file.path.clone())
        .collect()
}
