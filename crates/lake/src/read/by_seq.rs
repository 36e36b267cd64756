//! The files of one shard by sequence number, for reading its history in order.

use std::iter::successors;
use std::ops::Range;

use iceberg::spec::DataContentType;
use watershed_schema::{Column, Seq, ShardId, TenantId};
use watershed_supervision::boxed;

use super::columns::{each_batch, numbers_of};
use super::time_travel::watermark;
use super::{FileFilter, FileToRead, Pinned};
use crate::manifest_entry::Entry;
use crate::{Lake, LakeError};

/// Which rows: a tenant's of one shard, `[from, to)`, not before a time.
#[derive(Clone, Debug)]
pub struct ShardRows {
    /// Owner.
    pub tenant: TenantId,
    /// The shard.
    pub shard: ShardId,
    /// First row.
    pub from: Seq,
    /// Behind the last.
    pub to: Seq,
    /// Only at or after, microseconds since 1970.
    pub from_us: Option<i64>,
}

/// A file that may hold some of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileOfShard {
    /// The file.
    pub file: FileToRead,
    /// None of its rows of the shard has a lower number.
    pub from: Seq,
    /// All of them have a lower number.
    pub to: Seq,
}

impl Pinned {
    /// Files that may contain these rows, sorted by their lowest sequence number. No data file is
    /// opened.
    ///
    /// # Errors
    /// When manifests cannot be read.
    #[boxed]
    pub async fn files_of_shard(&self, wanted: &ShardRows) -> Result<Vec<FileOfShard>, LakeError> {
        self.files_after(None, wanted).await
    }

    /// The same among the files that were added after the snapshot with this sequence number.
    pub(super) async fn files_after(
        &self,
        sequence: Option<i64>,
        wanted: &ShardRows,
    ) -> Result<Vec<FileOfShard>, LakeError> {
        let filter = FileFilter {
            from_us: wanted.from_us,
            tenant: Some(wanted.tenant.as_str().to_owned()),
            ..FileFilter::default()
        };
        let matching = |entry: &Entry| {
            let Range { start, end } = range_of(entry, wanted.shard)?;
            (start < wanted.to && wanted.from < end).then(|| FileOfShard {
                file: entry.file.clone(),
                from: start,
                to: end,
            })
        };
        let mut files = self.select_after(sequence, &filter, matching).await?;
        files.sort_by(|a, b| (a.from, &a.file.path).cmp(&(b.from, &b.file.path)));
        Ok(files)
    }

    /// The sequence number of the last snapshot of the shared table that has none of these rows, unless
    /// it has expired. In a tenant's own table, a replayed dead letter may be above the watermark.
    pub(super) fn last_without(&self, wanted: &ShardRows) -> Option<i64> {
        let by_id = |id: Option<i64>| self.table.metadata().snapshot_by_id(id?);
        let ancestors = successors(by_id(self.snapshot_id), |it| by_id(it.parent_snapshot_id()));
        let mut ancestors = ancestors.take(self.table.metadata().snapshots().len());
        let found = ancestors.find(|snapshot| {
            // That of another engine has no watermark, and one of format 1 no number.
            let below = watermark(snapshot).unwrap_or_default();
            !below.is_empty()
                && below
                    .get(&wanted.shard)
                    .is_none_or(|end| *end <= wanted.from)
        });
        Some(found?.sequence_number()).filter(|sequence| *sequence > 0)
    }
}

impl Lake {
    /// Passes the sequence number of each of these rows to `take`, and may pass those of the shard's other rows.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    pub async fn each_seq(
        &self,
        wanted: &ShardRows,
        mut take: impl FnMut(Seq),
    ) -> Result<(), LakeError> {
        let (shard, columns) = (i64::from(wanted.shard.0), [Column::Shard, Column::Sequence]);
        for pinned in self.pin_all().await? {
            for FileOfShard { file, .. } in pinned.files_of_shard(wanted).await? {
                let place = (file.path.as_str(), file.size);
                each_batch(&pinned.table, &pinned.files, place, &columns, |batch| {
                    let [shards, seqs] = columns.map(|column| numbers_of(batch, column));
                    for (of, seq) in shards?.iter().zip(&seqs?) {
                        if let Some(seq) = seq.filter(|_| of == Some(shard)) {
                            take(number(seq));
                        }
                    }
                    Ok(())
                })
                .await?;
            }
        }
        Ok(())
    }
}

/// The positions that a shard may have in a file.
pub(crate) fn range_of(entry: &Entry, shard: ShardId) -> Option<Range<Seq>> {
    let statistics = &entry.file.statistics;
    let has_shard = |(first, last)| (first..=last).contains(&i64::from(shard.0));
    if entry.content != DataContentType::Data
        || !statistics.range(Column::Shard).is_none_or(has_shard)
    {
        return None;
    }
    if !entry.positions.is_empty() {
        let found = entry.positions.iter().find(|(of, _)| *of == shard);
        return found.map(|(_, range)| range.clone());
    }
    let (first, last) = statistics.range(Column::Sequence).unwrap_or((1, i64::MAX));
    Some(number(first)..Seq(number(last).0 + 1))
}

fn number(seq: i64) -> Seq {
    Seq(u64::try_from(seq).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use iceberg::spec::{DataFileBuilder, DataFileFormat, Datum, PartitionSpec};

    use super::*;
    use crate::schema::id;

    #[test]
    fn bounds_decide_and_a_file_without_bounds_may_hold_anything() {
        let mut file = DataFileBuilder::default();
        file.file_path("a".to_owned())
            .file_format(DataFileFormat::Parquet);
        file.content(DataContentType::Data)
            .record_count(10)
            .file_size_in_bytes(100);
        let ranges = |file: &DataFileBuilder| {
            let entry = Entry::of(&file.build().unwrap(), &PartitionSpec::unpartition_spec());
            [1, 2, 4, 5]
                .map(|shard| range_of(&entry, ShardId(shard)).map(|it| (it.start.0, it.end.0)))
        };
        assert_eq!(ranges(&file), [Some((1, 1 << 63)); 4]);
        let bounds = |shard: i32, seq: i64| {
            [
                (id(Column::Shard), Datum::int(shard)),
                (id(Column::Sequence), Datum::long(seq)),
            ]
        };
        file.lower_bounds(bounds(2, 10).into())
            .upper_bounds(bounds(4, 19).into());
        assert_eq!(ranges(&file), [None, Some((10, 20)), Some((10, 20)), None]);
        file.nan_value_counts([((1 << 30) + 8, 12), ((1 << 30) + 9, 14)].into());
        assert_eq!(ranges(&file), [None, None, Some((12, 14)), None]);
        assert_eq!(
            ranges(file.content(DataContentType::PositionDeletes)),
            [None; 4]
        );
    }
}
