//! Copy-on-write deletion and retention: files are dropped, or rewritten without the matching rows.
//!
//! Statistics decide first, then the few columns of the filter; only files that match in part are
//! decoded fully. A rewritten file keeps its partition and grade. Replaced files are deleted when their
//! snapshots expire ([`erasure`]).

mod delete_filter;
mod rewrite;

use std::collections::BTreeSet;

use iceberg::spec::{DataFile, Operation, PartitionSpecRef, Struct};
use iceberg::table::Table;
use watershed_schema::Epoch;

use crate::maintenance::compact::files::Written;
use crate::maintenance::compact::live::{self, Listed, LiveFile};
use crate::maintenance::compact::replace::Replacement;
use crate::read::manifests::spec_of;
use crate::table::{erasure, fence};
use crate::{CompactionLimits, EventTable, LakeError};

pub use delete_filter::DeleteFilter;

use delete_filter::Verdict;

/// The result of a round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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

/// A file with rows that go.
struct Hit {
    file: LiveFile,
    spec: PartitionSpecRef,
    partition: Struct,
    /// The filter as it applies to this file.
    filter: DeleteFilter,
    /// Rows that go.
    rows: u64,
}

impl EventTable {
    /// Takes these rows away, as far as the limits go; `None` when there are none. Called again until then, all are gone
    /// that were in the lake when it began.
    ///
    /// # Errors
    /// As [`EventTable::compact`].
    pub async fn delete(
        &self,
        delete_filter: &DeleteFilter,
        limits: &CompactionLimits,
        epoch: Epoch,
    ) -> Result<Option<Deleted>, LakeError> {
        let updates = self.updates()?;
        let table = self.load_complete().await?;
        fence(&table, epoch)?;
        let manifests = live::rewritable(&table, &self.files).await?;
        let hits = hits(&table, &manifests, delete_filter, limits).await?;
        let tenant = match delete_filter {
            DeleteFilter::Tenant { ns, .. } => Some(ns.as_str()),
            DeleteFilter::Older { .. } => None,
        };
        let is_needed = match tenant {
            Some(tenant) if hits.is_empty() => erasure::has_remains(&table, tenant).await?,
            _ => !hits.is_empty(),
        };
        if !is_needed {
            return Ok(None);
        }
        let written = Written::new(&table, "compacted", &self.files);
        let (round, added) = match rewritten(&table, &hits, limits, &written).await {
            Ok(done) => done,
            Err(error) => return Err(written.remove_after(error).await),
        };
        let operation = if added.is_empty() {
            Operation::Delete
        } else {
            Operation::Overwrite
        };
        let taken: BTreeSet<String> = hits.into_iter().map(|hit| hit.file.path).collect();
        let next = match Replacement::new(&table, manifests, taken, added, &written)
            .erasing(tenant)
            .snapshot(operation)
            .await
        {
            Ok(next) => next,
            Err(error) => return Err(written.remove_after(error).await),
        };
        self.publish(updates, &next, Some(epoch), &written).await?;
        Ok((round.files_before > 0).then_some(round))
    }
}

/// Files with rows that go, as many as a round may touch.
async fn hits(
    table: &Table,
    manifests: &[Listed],
    delete_filter: &DeleteFilter,
    limits: &CompactionLimits,
) -> Result<Vec<Hit>, LakeError> {
    let (mut hits, mut bytes_left) = (Vec::new(), limits.bytes_max);
    for (manifest, entries) in manifests {
        let spec = spec_of(table, manifest)?;
        for entry in entries.iter() {
            let (file, statistics) = (LiveFile::of(entry), &entry.file.statistics);
            let filter = delete_filter.for_file(statistics);
            let rows = match filter.verdict(statistics) {
                Verdict::None => 0,
                Verdict::All => file.rows,
                Verdict::Some => rewrite::gone(table, &file.path, file.bytes, &filter)
                    .await?
                    .count_set_bits() as u64,
            };
            if rows == 0 {
                continue;
            }
            let is_written = rows < file.rows;
            if hits.len() >= limits.files_max
                || is_written && !hits.is_empty() && file.bytes > bytes_left
            {
                return Ok(hits);
            }
            bytes_left = bytes_left.saturating_sub(if is_written { file.bytes } else { 0 });
            hits.push(Hit {
                file,
                spec: spec.clone(),
                partition: entry.partition_values.clone(),
                filter,
                rows,
            });
        }
    }
    Ok(hits)
}

/// The files in place of those that were hit, each of the spec of the one it comes from.
async fn rewritten(
    table: &Table,
    hits: &[Hit],
    limits: &CompactionLimits,
    written: &Written,
) -> Result<(Deleted, Vec<(PartitionSpecRef, DataFile)>), LakeError> {
    let (mut round, mut added) = (Deleted::default(), Vec::new());
    for hit in hits {
        round.files_before += 1;
        round.bytes_before += hit.file.bytes;
        round.rows += hit.rows;
        if hit.rows == hit.file.rows {
            continue;
        }
        let rewritten = rewrite::without(table, hit, limits, written).await?;
        let files: Vec<DataFile> = rewritten.into_iter().map(|one| one.file).collect();
        let kept: u64 = files.iter().map(DataFile::record_count).sum();
        if kept + hit.rows != hit.file.rows {
            let (path, rows) = (&hit.file.path, hit.file.rows);
            return Err(LakeError::NotCompactable(format!(
                "{path} has {rows} rows: {} go, {kept} were kept",
                hit.rows
            )));
        }
        round.files_after += files.len();
        round.bytes_after += files.iter().map(DataFile::file_size_in_bytes).sum::<u64>();
        added.extend(files.into_iter().map(|file| (hit.spec.clone(), file)));
    }
    Ok((round, added))
}
