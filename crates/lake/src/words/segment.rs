//! A segment: the words of some consecutive rows of one column, each with its blocks.
//!
//! A word is stored as its key, which is its hash scaled to at least 128 times the number of words. An
//! absent word therefore meets a key at most once in 128 probes. The sorted keys are cut into buckets,
//! of which a probe reads one.

use serde::{Deserialize, Serialize};

use super::bits::{BitReader, BitWriter};
use super::{Blocks, members};

/// A pair is a hash whose lowest bits are replaced by a block.
pub(super) const BLOCK_MASK: u64 = Blocks::BITS as u64 - 1;
/// The mean distance of two keys is at least two to this power.
const GAP_BITS: u32 = 7;
/// A bucket has up to about 2048 words.
const BUCKET_BITS: u32 = GAP_BITS + 11;
/// The least scale, at a bit each. A column with few words has the same in all blocks and files, so a
/// word that met one of their keys would skip nothing.
const WORDS_MIN: usize = 512;

/// The parameters of a segment's codes.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Coding {
    words: u32,
    first_block: u8,
    blocks: u8,
}

/// An encoded segment.
pub(crate) struct Segment {
    pub(super) coding: Coding,
    pub(super) buckets: Vec<Vec<u8>>,
}

impl Segment {
    /// Even without pairs it has a bucket, whose checksum ties it to the file. False matches are
    /// `spread` times as rare, for `spread - 1` more bits a word.
    pub(super) fn of(pairs: &mut [u64], spread: usize) -> Self {
        let block = |pair: Option<&u64>| pair.map_or(0, |pair| (pair & BLOCK_MASK) as u8);
        let (first_block, last_block) = (block(pairs.first()), block(pairs.last()));
        pairs.sort_unstable();
        let words = pairs
            .chunk_by(|a, b| a ^ b <= BLOCK_MASK)
            .count()
            .max(WORDS_MIN);
        let coding = Coding {
            words: u32::try_from(words * spread).expect("invariant: segments are short"),
            first_block,
            blocks: last_block - first_block + 1,
        };
        let mut rest = &*pairs;
        let buckets = (0..=coding.bucket(u64::MAX)).map(|number| {
            let length = rest.partition_point(|pair| coding.bucket(*pair) == number);
            let (inside, after) = rest.split_at(length);
            rest = after;
            coding.encode(inside)
        });
        Self {
            coding,
            buckets: buckets.collect(),
        }
    }
}

impl Coding {
    /// The number of the bucket that a hash belongs in.
    pub(crate) fn bucket(self, hash: u64) -> usize {
        usize::try_from(self.key(hash) >> BUCKET_BITS).unwrap_or(usize::MAX)
    }

    /// The blocks of each of these sorted hashes according to their bucket; `None` if that is malformed.
    pub(crate) fn find(self, bucket: &[u8], hashes: &[u64]) -> Option<Vec<Blocks>> {
        let mut wanted = hashes
            .iter()
            .map(|hash| self.key_in_bucket(*hash))
            .peekable();
        let (mut bits, mut key, mut found) = (BitReader::new(bucket), 0, Vec::new());
        let single = [GAP_BITS, self.low_bits(1)];
        for _ in 1..bits.gamma()? {
            // Most words are in one block.
            if let Some(gap) = bits.skip_single(single, wanted.peek()?.saturating_sub(key)) {
                key += gap;
                continue;
            }
            key += bits.rice(GAP_BITS)?;
            let (count, mut next) = (bits.gamma()?, u64::from(self.first_block));
            let (low_bits, mut blocks) = (self.low_bits(count), 0);
            let is_reached = wanted.peek().is_some_and(|wanted| *wanted <= key);
            for _ in 0..count {
                next += bits.rice(low_bits)?;
                if is_reached {
                    blocks |= Blocks::checked_shl(1, next.try_into().ok()?)?;
                }
                next += 1;
            }
            if !is_reached {
                continue;
            }
            while let Some(reached) = wanted.next_if(|wanted| *wanted <= key) {
                found.push(if reached == key { blocks } else { 0 });
            }
            if wanted.peek().is_none() {
                break;
            }
        }
        found.resize(hashes.len(), 0);
        Some(found)
    }

    /// The number of keys plus one; then for each its distance from the last, the number of its
    /// blocks, and the gap before each of them.
    fn encode(self, pairs: &[u64]) -> Vec<u8> {
        let keys = || pairs.chunk_by(|a, b| self.key(*a) == self.key(*b));
        let (mut bits, mut last) = (BitWriter::default(), 0);
        bits.gamma(keys().count() as u64 + 1);
        for pairs in keys() {
            let key = self.key_in_bucket(pairs[0]);
            bits.rice(key - last, GAP_BITS);
            last = key;
            let blocks: Blocks = (pairs.iter()).fold(0, |set, pair| set | 1 << (pair & BLOCK_MASK));
            let count = u64::from(blocks.count_ones());
            let mut next = u64::from(self.first_block);
            bits.gamma(count);
            let low_bits = self.low_bits(count);
            for block in members(blocks).map(u64::from) {
                bits.rice(block - next, low_bits);
                next = block + 1;
            }
        }
        bits.finish()
    }

    fn key(self, hash: u64) -> u64 {
        let keys = u128::from(self.words) << GAP_BITS;
        ((u128::from(hash & !BLOCK_MASK) * keys) >> 64) as u64
    }

    fn key_in_bucket(self, hash: u64) -> u64 {
        self.key(hash) & ((1 << BUCKET_BITS) - 1)
    }

    /// The Rice parameter for the gaps between so many blocks.
    fn low_bits(self, count: u64) -> u32 {
        let blocks = u64::from(self.blocks);
        // Most words are in one block, and a division takes longer than the rest of their decoding.
        let mean = if count == 1 {
            blocks / 2
        } else {
            blocks / (count + 1)
        };
        mean.max(1).ilog2()
    }
}
