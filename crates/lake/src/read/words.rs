//! Looks words up in the index of a file, with one round of requests.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::format::attached::verified;
use crate::words::condition::{Spelling, Word, WordCondition};
use crate::words::directory::{Directory, Group, Stored};
use crate::words::{Blocks, WORDS_VERSION, members};
use crate::{FileToRead, FoundRows, LakeError, Pinned, schema};

impl Pinned {
    /// The rows of a file that may meet the condition; `None` if it has no usable index. Only the
    /// row groups that are `wanted` have any.
    ///
    /// # Errors
    /// When the file cannot be read or is no Parquet.
    pub async fn rows_with_words(
        &self,
        file: &FileToRead,
        condition: &WordCondition,
        wanted: impl Fn(usize) -> bool + Sync,
    ) -> Result<Option<FoundRows>, LakeError> {
        let reader = self.reader(&file.path, file.size)?;
        let footer = (self.scan_footer_by(&file.path, file.size, Some(&reader))).await?;
        let Some(directory) = Directory::of(&footer) else {
            return Ok(None);
        };
        let mut words = condition.words();
        words.retain(|word| match word.spelling {
            _ if word.is_shown && directory.words < WORDS_VERSION => false,
            Spelling::Ascii => true,
            Spelling::Unicode => directory.unicode == char::UNICODE_VERSION,
            Spelling::Folded => directory.is_folded,
        });
        let by_column = || words.chunk_by(|a, b| a.column == b.column);
        let mut ranges = Vec::new();
        for words in by_column() {
            let groups = directory.groups.iter().enumerate();
            let groups = groups.filter(|(at, _)| wanted(*at));
            for segment in groups.flat_map(|(_, of)| segments(of, words[0])) {
                ranges.extend(
                    by_bucket(segment, words).filter_map(|some| segment.bucket(some[0].hash)),
                );
            }
        }
        ranges.retain(|range| range.end <= file.size);
        ranges.sort_unstable_by_key(|range| range.start);
        ranges.dedup();
        if ranges.is_empty() {
            return Ok(None);
        }
        let read = reader.read(&ranges).await?;
        let buckets: BTreeMap<u64, &[u8]> = (ranges.iter().zip(&read))
            .filter_map(|(range, bytes)| Some((range.start, verified(range.start, bytes)?)))
            .collect();
        let stored = footer.file_metadata().schema_descr().columns();
        let stored = BTreeSet::from_iter(stored.iter().map(|leaf| leaf.name()));
        let groups = directory.groups.iter().enumerate().map(|(at, group)| {
            if !wanted(at) {
                return Vec::new();
            }
            let found = Vec::from_iter(by_column().flat_map(|words| {
                blocks_of(group, words, &buckets).unwrap_or_else(|| vec![Blocks::MAX; words.len()])
            }));
            let mut of = |word: Word| match words.binary_search(&word) {
                _ if !stored.contains(word.column.name()) => 0,
                at => at.map_or(Blocks::MAX, |at| found[at]),
            };
            rows_of(condition.blocks(&mut of), directory.block_rows, group.rows)
        });
        Ok(Some(groups.collect()))
    }
}

/// The blocks of each of these sorted words of one column; `None` if its index is absent or damaged.
fn blocks_of(group: &Group, words: &[Word], buckets: &BTreeMap<u64, &[u8]>) -> Option<Vec<Blocks>> {
    segments(group, words[0]).next()?;
    let mut all = vec![0; words.len()];
    for segment in segments(group, words[0]) {
        let mut sets = all.iter_mut();
        for some in by_bucket(segment, words) {
            let hashes = Vec::from_iter(some.iter().map(|word| word.hash));
            let bucket = buckets.get(&segment.bucket(hashes[0])?.start)?;
            for blocks in segment.coding.find(bucket, &hashes)? {
                *sets.next()? |= blocks;
            }
        }
    }
    Some(all)
}

fn by_bucket<'a>(segment: &Stored, words: &'a [Word]) -> impl Iterator<Item = &'a [Word]> {
    words.chunk_by(|a, b| segment.coding.bucket(a.hash) == segment.coding.bucket(b.hash))
}

fn segments(group: &Group, word: Word) -> impl Iterator<Item = &Stored> {
    let id = schema::id(word.column);
    group.segments.iter().filter(move |of| of.field_id == id)
}

/// Adjacent blocks become one range.
fn rows_of(blocks: Blocks, block_rows: usize, rows: usize) -> Vec<Range<usize>> {
    let start = |block: u32| block_rows.saturating_mul(block as usize).min(rows);
    let firsts = members(blocks & !(blocks << 1));
    let lasts = members(blocks & !(blocks >> 1));
    let ranges = (firsts.zip(lasts)).map(|(first, last)| start(first)..start(last + 1));
    ranges.filter(|range| !range.is_empty()).collect()
}
