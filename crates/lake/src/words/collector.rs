//! Builds the segments of one column of a row group from its values.

use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::{DataType, FieldRef};
use watershed_schema::{Column, Kind};

use super::segment::{BLOCK_MASK, Segment};
use super::{COLUMNS, KEYS, tokens};
use crate::schema;

/// A segment ends after so many pairs of a word and a block, which take 8 MiB.
const PAIRS_MAX: usize = 1 << 20;
/// The table of recent pairs has two to this power, and fits into a processor's cache.
const RECENT_BITS: u32 = 14;
/// Free text probes all plain texts for one word, so their false matches add up.
const TEXT_SPREAD: usize = 4;

/// The decision which columns of a file are indexed.
#[derive(Clone, Copy)]
pub(crate) struct Indexing {
    pub(crate) block_rows: usize,
    /// For a file without a Bloom filter on `id`.
    pub(crate) has_ids: bool,
}

pub(crate) struct Collector {
    is_id: bool,
    is_key: bool,
    /// The column, if its words are indexed.
    worded: Option<Column>,
    block_rows: usize,
    rows: usize,
    pairs: Pairs,
}

struct Pairs {
    spread: usize,
    open: Vec<u64>,
    /// By their highest bits. Most repetitions are found here, and the others when sorting.
    recent: Vec<u64>,
    closed: Vec<Segment>,
}

impl Indexing {
    /// `None` for a column that is not indexed.
    pub(crate) fn collector(self, (id, field): &(i32, FieldRef)) -> Option<Collector> {
        let column = schema::column(*id).filter(|_| field.data_type() == &DataType::Utf8View)?;
        let is_id = column == Column::Id && self.has_ids;
        let (is_key, has_words) = (KEYS.contains(&column), COLUMNS.contains(&column));
        (is_id || is_key || has_words).then(|| {
            let mut recent = vec![0; 1 << RECENT_BITS];
            // No place may start with a pair that belongs there.
            recent[0] = u64::MAX;
            Collector {
                is_id,
                is_key,
                worded: has_words.then_some(column),
                block_rows: self.block_rows,
                rows: 0,
                pairs: Pairs {
                    spread: if has_words && column.kind() == Kind::Text {
                        TEXT_SPREAD
                    } else {
                        1
                    },
                    open: Vec::new(),
                    recent,
                    closed: Vec::new(),
                },
            }
        })
    }
}

impl Collector {
    /// Adds the next rows.
    pub(crate) fn add(&mut self, values: &ArrayRef) {
        let mut last = None;
        for (text, row) in values.as_string_view().iter().zip(self.rows..) {
            let Some(text) = text else { continue };
            let block = (row / self.block_rows) as u64;
            let before = last.replace((block, text));
            let before = before.and_then(|(other, text)| (other == block).then_some(text));
            if before == Some(text) {
                continue;
            }
            let mut found = |hash: u64| self.pairs.add(hash & !BLOCK_MASK | block);
            if self.is_id {
                found(tokens::of_id(text));
            }
            if self.is_key {
                tokens::of_key(text).into_iter().for_each(&mut found);
            }
            if let Some(column) = self.worded {
                tokens::of_row(text, before.unwrap_or_default(), &mut found);
                tokens::as_shown(column, text, &mut found);
            }
        }
        self.rows += values.len();
    }

    /// At least one segment.
    pub(crate) fn finish(mut self) -> Vec<Segment> {
        self.pairs.close();
        self.pairs.closed
    }
}

impl Pairs {
    #[inline]
    fn add(&mut self, pair: u64) {
        let recent = &mut self.recent[(pair >> (64 - RECENT_BITS)) as usize];
        if *recent != pair {
            *recent = pair;
            if self.open.len() == PAIRS_MAX {
                self.close();
            }
            self.open.push(pair);
        }
    }

    #[cold]
    fn close(&mut self) {
        self.closed.push(Segment::of(&mut self.open, self.spread));
        self.open.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_keep_every_pair_and_few_others() {
        let field = arrow::datatypes::Field::new("", DataType::Utf8View, true);
        let indexing = Indexing {
            block_rows: 1,
            has_ids: true,
        };
        let column = (schema::id(Column::Id), field.into());
        let mut collector = indexing.collector(&column).unwrap();
        let (mut random, mut samples) = (fastrand::Rng::with_seed(1), Vec::new());
        for block in 0..128 {
            let hashes = Vec::from_iter((0..8_300).map(|_| random.u64(..)));
            // The extremes are in all blocks.
            for hash in hashes.iter().chain(&[0, u64::MAX]) {
                collector.pairs.add(hash & !BLOCK_MASK | block);
            }
            samples.extend([hashes[0], hashes[8_299], 0, u64::MAX].map(|hash| (hash, block)));
        }
        let segments = collector.finish();
        let find = |hash: u64| {
            let of = |Segment { coding, buckets }: &Segment| {
                coding.find(&buckets[coding.bucket(hash)], &[hash]).unwrap()[0]
            };
            segments.iter().map(of).fold(0, |all, blocks| all | blocks)
        };
        assert_eq!(segments.len(), 2);
        assert!(samples.iter().all(|(hash, at)| find(*hash) >> at & 1 == 1));
        let wrong = (0..500).filter(|_| find(random.u64(..)) != 0).count();
        assert!(wrong < 20, "{wrong}");
        let buckets = segments.iter().flat_map(|segment| &segment.buckets);
        let bytes: usize = buckets.map(Vec::len).sum();
        assert!(bytes < 128 * 8_300 * 9 / 4, "{bytes}");
    }
}
