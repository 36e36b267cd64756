//! The range of `_seq` that each shard has in a file of several shards.
//!
//! The bounds of such a file reach from the quietest shard's position to the busiest one's, so they
//! rule out almost nothing. `docs/internals/lake.md` describes how a manifest entry holds the ranges.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use arrow::error::ArrowError;
use iceberg::spec::DataFile;
use watershed_schema::{Column, Seq, ShardId};

/// The key of the start of shard 0. No column has such an id, and Iceberg reserves only higher ones.
const FIRST_KEY: i32 = 1 << 30;

/// The columns that [`Positions::add`] reads.
pub(crate) const COLUMNS: [Column; 2] = [Column::Shard, Column::Sequence];

/// Collects the ranges of a file.
#[derive(Debug, Default)]
pub(crate) struct Positions(BTreeMap<u16, Range<u64>>);

impl Positions {
    pub(crate) fn add_rows(&mut self, rows: &RecordBatch) -> Result<(), ArrowError> {
        match COLUMNS.map(|column| rows.column_by_name(column.name())) {
            [Some(shards), Some(seqs)] => self.add(shards, seqs),
            _ => Ok(()),
        }
    }

    /// Rows without a position, which other engines write, are in no stream.
    pub(crate) fn add(&mut self, shards: &ArrayRef, seqs: &ArrayRef) -> Result<(), ArrowError> {
        let both = [
            cast(shards, &DataType::Int64)?,
            cast(seqs, &DataType::Int64)?,
        ];
        let [shards, seqs] = both.each_ref().map(|all| all.as_primitive::<Int64Type>());
        for (shard, seq) in shards.iter().zip(seqs) {
            if let Some(Ok(shard)) = shard.map(u16::try_from)
                && let Some(Ok(seq)) = seq.filter(|seq| *seq < i64::MAX).map(u64::try_from)
            {
                let range = self.0.entry(shard).or_insert(seq..seq);
                *range = range.start.min(seq)..range.end.max(seq + 1);
            }
        }
        Ok(())
    }

    /// The pairs for a manifest entry. There is always one range, which tells that the file was read.
    pub(crate) fn into_counts(mut self) -> impl Iterator<Item = (i32, u64)> {
        if self.0.is_empty() {
            self.0.insert(0, 0..0);
        }
        self.0.into_iter().flat_map(|(shard, range)| {
            let key = FIRST_KEY + 2 * i32::from(shard);
            [(key, range.start), (key + 1, range.end)]
        })
    }
}

/// The ranges in a manifest entry, by shard. An entry without any proves nothing.
pub(crate) fn of(file: &DataFile) -> Box<[(ShardId, Range<Seq>)]> {
    let counts: &HashMap<i32, u64> = file.nan_value_counts();
    let range = |(&key, &start): (&i32, &u64)| {
        let offset = key.checked_sub(FIRST_KEY).filter(|at| at % 2 == 0)?;
        let shard = ShardId(u16::try_from(offset / 2).ok()?);
        let end = counts.get(&(key + 1)).copied().unwrap_or(u64::MAX);
        Some((shard, Seq(start)..Seq(end)))
    };
    let mut ranges = Box::from_iter(counts.iter().filter_map(range));
    ranges.sort_unstable_by_key(|(shard, _)| *shard);
    ranges
}
