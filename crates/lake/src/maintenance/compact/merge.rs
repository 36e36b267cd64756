//! The unit of all rewriting: some files become one, perhaps without the rows of a filter.

use std::time::Instant;

use futures::{FutureExt as _, StreamExt as _, stream};
use iceberg::spec::{DataFile, PartitionSpecRef, Struct};
use iceberg::table::Table;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::CompactionLimits;
use super::files::Written;
use super::live::LiveFile;
use super::pick::Group;
use super::rewrite::{Rewrite, Rewritten};
use crate::format::encoding::Grade;
use crate::maintenance::delete::matching_rows;
use crate::{DeleteFilter, LakeError};

/// Small tasks mostly wait for the store, so this many run at a time.
const CONCURRENT_TASKS: usize = 16;
/// Opening a file costs about as much as merging this many bytes.
const FILE_COST_BYTES: u64 = 64 << 10;

/// Files that become one.
#[derive(Clone, Debug)]
pub(crate) struct Task {
    /// With a filter, a single one.
    pub(crate) files: Vec<LiveFile>,
    pub(crate) spec: PartitionSpecRef,
    pub(crate) partition: Struct,
    pub(crate) grade: Grade,
    pub(crate) rows_deleted: u64,
    /// For [`DeleteFilter::for_file`].
    pub(crate) newest_us: Option<i64>,
}

impl Task {
    pub(super) fn of(table: &Table, group: &Group) -> Result<Self, LakeError> {
        let (spec, partition) = group.partition.in_table(table.metadata())?;
        Ok(Self {
            files: group.files.clone(),
            spec: spec.clone(),
            partition,
            grade: group.grade,
            rows_deleted: 0,
            newest_us: None,
        })
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    pub(crate) fn rows(&self) -> u64 {
        self.files.iter().map(|file| file.rows).sum()
    }

    pub(super) fn cost_bytes(&self) -> u64 {
        self.bytes() + self.files.len() as u64 * FILE_COST_BYTES
    }

    /// Compares the new file with the manifests, so that no other row is ever lost.
    pub(super) fn check_rows(&self, file: Option<&DataFile>) -> Result<(), LakeError> {
        let before = self.rows().saturating_sub(self.rows_deleted);
        let after = file.map_or(0, DataFile::record_count);
        if before == after {
            return Ok(());
        }
        let first = self.files.first().map_or("", |file| file.path.as_str());
        Err(LakeError::NotCompactable(format!(
            "{after} rows were read of {before} in {} files, {first} first",
            self.files.len()
        )))
    }
}

/// The context of a round's tasks.
pub(crate) struct Merger<'a> {
    pub(crate) table: &'a Table,
    pub(crate) limits: &'a CompactionLimits,
    pub(crate) written: &'a Written,
    pub(crate) filter: Option<&'a DeleteFilter>,
}

impl Merger<'_> {
    /// Files without rows, which other engines may write, become none.
    pub(super) async fn run(&self, task: &Task) -> Result<Option<Rewritten>, LakeError> {
        let mut rewrite = Rewrite::open(self.table, &task.files, self.limits, self.written).await?;
        let gone = match (self.filter, task.files.as_slice()) {
            (Some(filter), [file]) => {
                let filter = filter.for_file(task.newest_us);
                let found = matching_rows(self.table, self.written.files(), file, &filter).await?;
                found.cleared.iter().for_each(|rows| rewrite.clear(rows));
                Some(found.gone)
            }
            _ => None,
        };
        let slices = rewrite.slices(gone).await?;
        let done = rewrite
            .write(slices, &task.spec, task.partition.clone(), task.grade)
            .await?;
        task.check_rows(done.as_ref().map(|done| &done.file))?;
        Ok(done)
    }

    /// Runs the first task, and the others that can start before `end`. Returns those that succeeded
    /// by their index, and the first error.
    pub(super) async fn run_until(
        &self,
        tasks: &[Task],
        end: Instant,
    ) -> (Vec<(usize, Option<Rewritten>)>, Option<LakeError>) {
        let bytes_max = u32::try_from(self.limits.decoded_bytes_max / 8)
            .unwrap_or(u32::MAX)
            .max(1);
        let (space, failure) = (Semaphore::new(bytes_max as usize), Mutex::new(None));
        let one = |at: usize| {
            let (task, space, failure) = (&tasks[at], &space, &failure);
            async move {
                let bytes = u32::try_from(task.cost_bytes()).unwrap_or(u32::MAX);
                let _space = space.acquire_many(bytes.min(bytes_max)).await;
                if at > 0 && Instant::now() >= end {
                    return None;
                }
                match self.run(task).await {
                    Ok(done) => {
                        metrics::counter!("watershed_compaction_bytes_merged_total")
                            .increment(task.bytes());
                        Some((at, done))
                    }
                    Err(error) => {
                        failure.lock().get_or_insert(error);
                        None
                    }
                }
            }
            .boxed()
        };
        let done = stream::iter(0..tasks.len())
            .map(one)
            .buffer_unordered(CONCURRENT_TASKS);
        let done: Vec<_> = done.collect().await;
        (done.into_iter().flatten().collect(), failure.into_inner())
    }
}
