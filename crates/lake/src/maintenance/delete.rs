//! Copy-on-write deletion and retention: files are dropped, or rewritten without the matching rows.
//!
//! Only files that match in part are decoded fully. A rewritten file keeps its partition and grade.
//! Replaced files are deleted when their snapshots expire ([`erasure`]).

mod delete_filter;
mod links;
mod rows;
mod stored;
mod sweep;

use std::collections::BTreeSet;
use std::time::Instant;

use iceberg::spec::{DataFile, Operation};
use serde::{Deserialize, Serialize};
use watershed_supervision::boxed;

use crate::maintenance::compact::files::{Written, grade_of};
use crate::maintenance::compact::live::{self, LiveFile};
use crate::maintenance::compact::merge::{Merger, Task};
use crate::maintenance::compact::replace::Replacement;
use crate::maintenance::marks::Mark;
use crate::read::manifests::spec_of;
use crate::table::{erasure, fence};
use crate::{EventTable, Lake, LakeError, Pinned, Round};

pub use delete_filter::DeleteFilter;
pub(crate) use rows::matching_rows;
pub(crate) use sweep::Sweep;

use sweep::Budget;

/// The name of the marks of deletions.
const DELETION: &str = "deletion";

/// The result of a round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deleted {
    /// Rows that are gone.
    pub rows: u64,
    /// Files that were taken away: dropped, or replaced.
    pub files_before: usize,
    /// Files that were written in their place.
    pub files_after: usize,
    /// Bytes of the files that were taken away.
    pub bytes_before: u64,
    /// Bytes of the files in their place.
    pub bytes_after: u64,
}

impl Deleted {
    fn of(task: &Task, file: Option<&DataFile>) -> Self {
        Self {
            rows: task.rows_deleted,
            files_before: 1,
            files_after: file.iter().len(),
            bytes_before: task.bytes(),
            bytes_after: file.map_or(0, DataFile::file_size_in_bytes),
        }
    }

    /// The total in the marks of one deletion.
    fn marked(marks: &[Mark]) -> Self {
        let totals = marks.iter().filter_map(|mark| mark.deleted);
        totals.max_by_key(|total| total.rows).unwrap_or_default()
    }

    /// The result of both.
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            rows: self.rows + other.rows,
            files_before: self.files_before + other.files_before,
            files_after: self.files_after + other.files_after,
            bytes_before: self.bytes_before + other.bytes_before,
            bytes_after: self.bytes_after + other.bytes_after,
        }
    }
}

impl Lake {
    /// The total that a stored deletion has removed on all nodes. Each commit records it, and the marks
    /// of later deletions displace it.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn deleted_by(&self, id: &str) -> Result<Deleted, LakeError> {
        let of_table = |pinned: &Pinned| Deleted::marked(&Mark::read(&pinned.table, DELETION, id));
        let tables = self.pin_all().await?;
        Ok((tables.iter().map(of_table)).fold(Deleted::default(), Deleted::and))
    }
}

impl EventTable {
    /// Runs a round of [`crate::Lake::delete_in`] in this table.
    pub(crate) async fn delete(
        &self,
        round: &Round<'_>,
        filter: &DeleteFilter,
        id: Option<&str>,
        sweep: &mut Sweep,
    ) -> Result<Option<Deleted>, LakeError> {
        self.updates()?;
        let pinned = Pinned::current(self.load_complete().await?, &self.files)?;
        let table = &pinned.table;
        fence(table, round.epoch)?;
        let (job, erased) = match filter {
            DeleteFilter::Tenant { ns, .. } => (DELETION, Some(ns.as_str())),
            DeleteFilter::Older { .. } => ("retention", None),
        };
        let mark = filter.mark(id);
        let marks =
            (mark.as_ref()).map_or_else(Vec::new, |mark| Mark::read(table, job, &mark.rule));
        sweep.list(&pinned, filter, &marks).await?;
        let written = &Written::new(table, "compacted", &self.files);
        let (mut done, mut replaced, mut added) = (Deleted::default(), BTreeSet::new(), Vec::new());
        for (task, file) in Box::pin(rewrite_next(&pinned, round, filter, sweep, written)).await? {
            done = done.and(Deleted::of(&task, file.as_ref()));
            sweep
                .examined
                .extend(file.iter().map(|file| (file.file_path().to_owned(), None)));
            added.extend(file.map(|file| (task.spec, file)));
            replaced.extend(task.files.into_iter().map(|file| file.path));
        }
        let left = sweep
            .open()
            .filter(|(_, entry)| !replaced.contains(&entry.file.path));
        let left = Vec::from_iter(left.map(|(_, entry)| entry.sequence));
        sweep.files_left = left.len();
        let sequence = left
            .iter()
            .min()
            .map_or(pinned.sequence(), |first| first - 1);
        let deleted = erased.map(|_| Deleted::marked(&marks).and(done));
        // A deletion that has reached its end needs a mark only for its total.
        let mark = mark.filter(|_| erased.is_none() || !left.is_empty() || done.rows > 0);
        let mark = mark
            .map(|mark| {
                Mark {
                    sequence,
                    deleted,
                    ..mark
                }
                .property(table, job)
            })
            .transpose()?;
        let changed = sweep
            .manifests
            .values()
            .filter(|of| of.has_stale_bounds || live::lists_any(&of.files, &replaced));
        let manifests = Vec::from_iter(changed.map(|of| of.manifest.clone()));
        let needs_snapshot = match erased {
            Some(tenant) if replaced.is_empty() && left.is_empty() => {
                !manifests.is_empty() || erasure::has_remains(table, tenant).await?
            }
            _ => !replaced.is_empty(),
        };
        // The new files come after this round's mark.
        let is_unrecorded = std::mem::replace(&mut sweep.is_unrecorded, !added.is_empty());
        if needs_snapshot {
            let operation = if added.is_empty() {
                Operation::Delete
            } else {
                Operation::Overwrite
            };
            let replacement = Replacement {
                table,
                written,
                operation,
                manifests,
                replaced,
                added,
                erased,
                mark,
            };
            Box::pin(replacement.commit(self, round)).await?;
        } else if let Some(mark) = mark.filter(|_| is_unrecorded) {
            round.in_turn(self.store_mark(table, mark)).await?;
        }
        Ok((done.files_before > 0 || !left.is_empty()).then_some(done))
    }
}

/// Finds the next files with rows to delete, and returns those that are done, each with its successor.
async fn rewrite_next(
    pinned: &Pinned,
    round: &Round<'_>,
    filter: &DeleteFilter,
    sweep: &mut Sweep,
    written: &Written,
) -> Result<Vec<(Task, Option<DataFile>)>, LakeError> {
    let (table, limits, nodes) = (&pinned.table, round.limits, round.workers.available());
    let budget = Budget {
        hits: limits.files_max.saturating_mul(nodes.len()),
        bytes: limits.bytes_max.saturating_mul(nodes.len() as u64),
        end: Instant::now() + round.deadline / 6,
    };
    let (mut done, mut tasks) = (Vec::new(), Vec::new());
    for hit in sweep.search(pinned, filter, budget).await? {
        let task = Task {
            files: vec![LiveFile::of(&hit.entry)],
            spec: spec_of(table, &hit.manifest)?.clone(),
            grade: grade_of(&hit.entry.file.path),
            rows_deleted: hit.rows,
            newest_us: sweep::newest_us(&hit.entry),
            partition: hit.entry.partition_values,
        };
        if task.rows_deleted == task.rows() {
            done.push((task, None));
        } else {
            tasks.push(task);
        }
    }
    watershed_supervision::fail_point!("lake::after_search");
    let merger = Merger {
        table,
        limits,
        written,
        filter: Some(filter),
    };
    match round
        .workers
        .merge(&merger, tasks, &nodes, round.deadline)
        .await
    {
        Ok(merged) => done.extend(merged.files),
        Err(error) if done.is_empty() => return Err(error),
        Err(error) => tracing::debug!(%error, "files wait for the next round"),
    }
    Ok(done)
}
