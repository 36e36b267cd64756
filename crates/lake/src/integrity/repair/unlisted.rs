//! Finds the data files that lost metadata has listed.
//!
//! A table's folder also has files that must not come back: staged ones, those that were replaced or
//! deleted, and the remains of failed attempts. Staged files are above the watermark. Of files that
//! share a row, a listed one wins, then the last rewrite, then those that leave out no row. A file that
//! a deletion has dropped whole shares no row, so the rest is compared with the numbers of rows and bytes
//! that the metadata records. A file is left out if that does not settle whether it has deleted rows.

use std::cmp::{Reverse, max_by_key};
use std::collections::BTreeSet;
use std::sync::Arc;

use iceberg::spec::{DataFile, PartitionSpec, PartitionSpecRef, Struct, TableMetadata};
use watershed_schema::{Column, Epoch, Seq};

use super::history::list_folder;
use super::plan::Plan;
use super::rivals::losers;
use super::row_set::{Holders, RowSet, positions_in, ranges_of};
use crate::format::paths::FileName;
use crate::integrity::{archived_below, watermark_at};
use crate::maintenance::compact::files::{Name, SETTLED};
use crate::manifest_entry::Entry;
use crate::partitioning::{Partition, Partitioning, Period};
use crate::read::columns::each_batch;
use crate::statistics::positions::{COLUMNS, Positions};
use crate::table::erasure;
use crate::write::data_file::ParquetFile;
use crate::{LakeError, Pinned, Watermark};

/// The steps of the search for files that add up to a surplus.
const STEPS_MAX: usize = 1 << 20;
/// The rank of a file that is no rewrite, in [`age_of`].
const STAGED: u8 = 0;

/// The facts about the files that are looked for.
#[derive(Debug, Default)]
pub(super) struct Wanted {
    pub(super) rows: Option<u64>,
    pub(super) bytes: Option<u64>,
    /// The files of other snapshots that may be among them.
    pub(super) known: BTreeSet<String>,
    /// Whether a deletion may have dropped some of these.
    pub(super) doubts_known: bool,
    /// Files that were removed.
    pub(super) excluded: BTreeSet<String>,
}

struct Candidate {
    spec: PartitionSpecRef,
    file: DataFile,
    entry: Entry,
}

pub(super) struct Search<'a> {
    plan: &'a Plan,
    pinned: &'a Pinned,
    wanted: &'a Wanted,
}

impl<'a> Search<'a> {
    pub(super) fn new(plan: &'a Plan, wanted: &'a Wanted) -> Self {
        Self {
            plan,
            pinned: &plan.pinned,
            wanted,
        }
    }

    pub(super) async fn run(self) -> Result<Vec<(PartitionSpecRef, DataFile)>, LakeError> {
        let mut candidates = self.candidates().await?;
        candidates.sort_by_cached_key(|one| Reverse(age_of(one.file.file_path())));
        let ranges = Vec::from_iter(candidates.iter().flat_map(|one| ranges_of(&one.entry)));
        let (mut taken, mut free) = (RowSet::default(), Vec::new());
        (taken.add_files(self.pinned, &self.plan.kept, &ranges)).await?;
        let mut holders = Holders::default();
        for candidate in candidates {
            let file = &candidate.entry.file;
            let positions = positions_in(self.pinned, &file.path, file.size).await?;
            if positions.iter().any(|one| taken.contains(*one)) {
                continue;
            }
            match age_of(&file.path) {
                (STAGED, ..) => holders.add(free.len(), &positions),
                _ => positions.into_iter().for_each(|one| taken.insert(one)),
            }
            free.push(candidate);
        }
        let [by_age, by_rows] = losers(&holders.groups()).map(|losers| {
            let distinct = (0..free.len()).filter(|at| !losers.contains(at));
            self.without_deleted(distinct.map(|at| &free[at]).collect())
        });
        // More rows are not always better: an abandoned file may have some that were deleted since.
        let found = max_by_key(by_rows, by_age, |files| {
            let rows: u64 = files.iter().map(|one| one.entry.file.rows).sum();
            (Some(rows) == self.wanted.rows, rows)
        });
        let listed = |one: &Candidate| (Arc::clone(&one.spec), one.file.clone());
        Ok(found.into_iter().map(listed).collect())
    }

    async fn candidates(&self) -> Result<Vec<Candidate>, LakeError> {
        let (pinned, wanted) = (self.pinned, self.wanted);
        let (known, mut candidates) = (self.plan.history.files(), Vec::new());
        let listed = self.plan.kept.iter().map(|entry| entry.file.path.as_str());
        let listed = BTreeSet::from_iter(listed.chain(self.plan.lost_files()));
        let folder = format!("{}/data", pinned.location());
        for (path, file) in list_folder(&pinned.files, pinned.table.file_io(), &folder).await? {
            if !path.ends_with(".parquet")
                || listed.contains(path.as_str())
                || wanted.excluded.contains(&path)
                || known.contains(path.as_str()) && !wanted.known.contains(&path)
            {
                continue;
            }
            match Box::pin(describe(pinned, &path, file.size)).await {
                Err(LakeError::Damaged(_)) => pinned.files.damaged().forget(&path),
                described => candidates.extend(described?.filter(|one| {
                    let mut ranges = ranges_of(&one.entry).into_iter();
                    ranges.all(|(shard, of)| of.end <= archived_below(&pinned.watermark, shard))
                })),
            }
        }
        Ok(candidates)
    }

    fn without_deleted<'c>(&self, candidates: Vec<&'c Candidate>) -> Vec<&'c Candidate> {
        let (table, wanted) = (self.pinned.table.metadata(), self.wanted);
        let rows: u64 = candidates.iter().map(|one| one.entry.file.rows).sum();
        let bytes: u64 = candidates.iter().map(|one| one.entry.file.size).sum();
        if Some(rows) == wanted.rows {
            return candidates;
        }
        let untouched_from = after_deletions(table);
        let is_untouched = |one: &&Candidate| {
            let ranges = ranges_of(&one.entry);
            untouched_from.as_ref().is_some_and(|from| {
                let is_later = |(shard, of): &(_, std::ops::Range<_>)| {
                    of.start >= archived_below(from, *shard)
                };
                !ranges.is_empty() && ranges.iter().all(is_later)
            })
        };
        let (mut found, mut doubted): (Vec<_>, Vec<_>) =
            candidates.into_iter().partition(is_untouched);
        // Retention drops the oldest.
        doubted.sort_by_key(|one| one.entry.file.statistics.times_us().map(|(_, last)| last));
        let sizes = Vec::from_iter(doubted.iter().map(|one| {
            let file = &one.entry.file;
            (file.rows, wanted.bytes.map_or(0, |_| file.size))
        }));
        let surplus = (wanted.rows.and_then(|wanted| rows.checked_sub(wanted))).zip(
            wanted
                .bytes
                .map_or(Some(0), |wanted| bytes.checked_sub(wanted)),
        );
        let dropped = surplus.and_then(|surplus| adding_up_to(&sizes, surplus));
        // The files of expired snapshots are gone when the record of a deletion is. Other lost
        // metadata may have listed a file that a deletion has dropped.
        let doubts_others = erasure::recorded(table).next().is_some()
            || self.plan.history.bad.len() > 1
                && table.snapshots().any(|one| erasure::removes_rows(one));
        for (at, one) in doubted.into_iter().enumerate() {
            let is_left_out = match &dropped {
                Some(dropped) => dropped.contains(&at),
                None if wanted.known.contains(&one.entry.file.path) => wanted.doubts_known,
                None => doubts_others || ranges_of(&one.entry).is_empty(),
            };
            found.extend((!is_left_out).then_some(one));
        }
        found
    }
}

/// The positions from which no deletion has seen the rows, if they are known.
fn after_deletions(table: &TableMetadata) -> Option<Watermark> {
    let deletions = table.snapshots().filter(|one| erasure::removes_rows(one));
    let last = deletions.max_by_key(|one| one.sequence_number());
    watermark_at(last.or_else(|| table.snapshots().min_by_key(|one| one.sequence_number()))?)
}

/// The places of the only files whose rows and bytes add up to `sum`. Finding none, several, or no end
/// all give `None`. Bytes hardly add up by chance, so with them the first files need no rival.
fn adding_up_to(sizes: &[(u64, u64)], sum: (u64, u64)) -> Option<Vec<usize>> {
    let less = |left: (u64, u64), at: usize| {
        (left.0.checked_sub(sizes[at].0)).zip(left.1.checked_sub(sizes[at].1))
    };
    let (mut chosen, mut lefts, mut next) = (Vec::new(), vec![sum], 0);
    let (mut found, mut steps) = (None, 0);
    while steps < STEPS_MAX {
        steps += 1;
        let left = *lefts.last()?;
        if left != (0, 0) && next < sizes.len() {
            if let Some(left) = less(left, next) {
                chosen.push(next);
                lefts.push(left);
            }
            next += 1;
            continue;
        }
        if left == (0, 0) {
            let is_first = sum.1 > 0 && chosen.iter().copied().eq(0..chosen.len());
            match found.replace(chosen.clone()) {
                Some(_) => return None,
                None if is_first => return found,
                None => {}
            }
        }
        let Some(last) = chosen.pop() else {
            return found;
        };
        lefts.pop();
        next = last + 1;
    }
    None
}

/// Orders files that share rows. A rewrite comes after what it has read, and its name has a UUID of version 7.
/// A range is staged again in a later epoch, or with the rows that have arrived since.
fn age_of(path: &str) -> (u8, Option<(Epoch, Seq)>, String) {
    let name = Name::of(path);
    let rank = match name.kind {
        SETTLED | "compacted" => 2,
        "joined" => 1,
        _ => STAGED,
    };
    let staged = FileName::of(path).map(|it| (it.epoch, it.to_seq));
    (rank, staged, name.rest.to_owned())
}

/// The entry of an intact file; `None` if it fits no partition of ours.
async fn describe(pinned: &Pinned, path: &str, bytes: u64) -> Result<Option<Candidate>, LakeError> {
    pinned.verify(path, bytes).await?;
    let (table, (_, footer)) = (
        pinned.table.metadata(),
        pinned.open_uncached(path, bytes).await?,
    );
    let mut positions = Positions::default();
    each_batch(
        &pinned.table,
        &pinned.files,
        (path, bytes),
        &COLUMNS,
        |rows| positions.add_rows(rows),
    )
    .await?;
    let parquet = |footer, positions| ParquetFile {
        path: path.to_owned(),
        bytes,
        footer,
        nans: Default::default(),
        positions,
    };
    let none = PartitionSpec::unpartition_spec();
    let bare = parquet(footer.clone(), Positions::default());
    let bare = Entry::of(&bare.into_data_file(table, &none, Struct::empty())?, &none);
    let statistics = &bare.file.statistics;
    let partition = |by: Partitioning| {
        let (first, last) = statistics.times_us()?;
        let partition = Partition {
            period: Period::containing(first, last, by)?,
            event_type: statistics.only_value(Column::EventType)?.to_owned(),
        };
        partition.in_table(table).ok()
    };
    let Some((spec, values)) = Partitioning::ALL.into_iter().find_map(partition) else {
        return Ok(None);
    };
    let file = parquet(footer, positions).into_data_file(table, spec, values)?;
    Ok(Some(Candidate {
        entry: Entry::of(&file, spec),
        spec: Arc::clone(spec),
        file,
    }))
}

#[cfg(test)]
mod tests {
    use super::adding_up_to;

    #[test]
    fn surplus_is_explained_only_without_a_rival() {
        let sizes = [(5, 100), (5, 103), (7, 150), (12, 253)];
        assert_eq!(adding_up_to(&sizes, (5, 103)), Some(vec![1]));
        assert_eq!(adding_up_to(&sizes, (10, 203)), Some(vec![0, 1]));
        assert_eq!(adding_up_to(&sizes, (12, 253)), None, "two ways");
        assert_eq!(adding_up_to(&sizes, (6, 100)), None, "no way");
        assert_eq!(adding_up_to(&[(5, 0), (5, 0)], (5, 0)), None);
        let many = Vec::from_iter((0..256).map(|at| (10, 1_000 + at)));
        assert_eq!(adding_up_to(&many, (20, 2_001)), Some(vec![0, 1]));
        assert_eq!(adding_up_to(&many, (1_000, 112_345)), None);
    }
}
