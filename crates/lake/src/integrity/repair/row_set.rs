//! Sets of rows by their positions, with a bit for each. Two files that share a position have the same event.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use watershed_schema::{Column, DeletedRows, Seq, ShardId};

use super::rivals::Groups;
use crate::manifest_entry::Entry;
use crate::read::by_seq::range_of;
use crate::read::columns::{each_batch, numbers_of};
use crate::statistics::positions::COLUMNS;
use crate::{LakeError, Pinned};

const WORDS: usize = 16;
const CHUNK_BITS: u64 = 64 * WORDS as u64;

#[derive(Default)]
pub(super) struct RowSet(HashMap<u64, [u64; WORDS]>);

impl RowSet {
    fn place(position: u64) -> (u64, usize, u64) {
        let word = usize::try_from(position % CHUNK_BITS / 64).unwrap_or_default();
        (position / CHUNK_BITS, word, 1 << (position % 64))
    }

    pub(super) fn insert(&mut self, position: u64) {
        let (chunk, word, bit) = Self::place(position);
        self.0.entry(chunk).or_default()[word] |= bit;
    }

    pub(super) fn contains(&self, position: u64) -> bool {
        let (chunk, word, bit) = Self::place(position);
        self.0.get(&chunk).is_some_and(|of| of[word] & bit != 0)
    }

    /// Adds the rows of those files that may have a position in these ranges.
    pub(super) async fn add_files(
        &mut self,
        pinned: &Pinned,
        files: &[Entry],
        ranges: &Ranges,
    ) -> Result<(), LakeError> {
        for entry in files.iter().filter(|entry| entry.is_parquet) {
            let overlaps = |(shard, wanted): &(ShardId, Range<Seq>)| {
                range_of(entry, *shard)
                    .is_some_and(|it| it.start < wanted.end && wanted.start < it.end)
            };
            if ranges.iter().any(overlaps) {
                let positions = positions_in(pinned, &entry.file.path, entry.file.size).await?;
                positions.into_iter().for_each(|one| self.insert(one));
            }
        }
        Ok(())
    }
}

/// The rows of numbered files, which are added in ascending order.
#[derive(Default)]
pub(super) struct Holders(BTreeMap<u64, Vec<(usize, [u64; WORDS])>>);

impl Holders {
    pub(super) fn add(&mut self, file: usize, positions: &[u64]) {
        for (chunk, word, bit) in positions.iter().copied().map(RowSet::place) {
            let files = self.0.entry(chunk).or_default();
            let (_, words) = match files.last_mut() {
                Some(last) if last.0 == file => last,
                _ => files.push_mut((file, [0; WORDS])),
            };
            words[word] |= bit;
        }
    }

    pub(super) fn groups(&self) -> Groups {
        let mut groups = Groups::new();
        for files in self.0.values() {
            groups.extend((0..CHUNK_BITS).map(RowSet::place).map(|(_, word, bit)| {
                let having = files.iter().filter(|(_, words)| words[word] & bit != 0);
                having.map(|(file, _)| *file).collect()
            }));
        }
        groups
    }
}

/// Ranges of shards.
pub(super) type Ranges = [(ShardId, Range<Seq>)];

/// The ranges that the statistics of a file prove; none for rows of another engine.
pub(super) fn ranges_of(entry: &Entry) -> Vec<(ShardId, Range<Seq>)> {
    let statistics = &entry.file.statistics;
    let shards = statistics
        .range(Column::Sequence)
        .and(statistics.range(Column::Shard));
    let (first, last) = shards.unwrap_or((1, 0));
    let shards = (0..watershed_schema::limits::SHARDS_MAX).map(ShardId);
    let shards = shards.filter(|shard| (first..=last).contains(&shard.0.into()));
    let ranges = shards.filter_map(|shard| Some((shard, range_of(entry, shard)?)));
    ranges.collect()
}

pub(super) async fn positions_in(
    pinned: &Pinned,
    path: &str,
    bytes: u64,
) -> Result<Vec<u64>, LakeError> {
    let mut positions = Vec::new();
    each_batch(
        &pinned.table,
        &pinned.files,
        (path, bytes),
        &COLUMNS,
        |rows| {
            let [shards, seqs] = COLUMNS.map(|column| numbers_of(rows, column));
            for (shard, seq) in shards?.iter().zip(&seqs?) {
                positions.extend(
                    shard
                        .zip(seq)
                        .map(|(shard, seq)| DeletedRows::position(shard, seq)),
                );
            }
            Ok(())
        },
    )
    .await?;
    Ok(positions)
}
