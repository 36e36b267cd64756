//! Looks words up in the index of a file, with one round of requests.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::words::condition::{Word, WordCondition};
use crate::words::directory::{Directory, Group, Stored, verified};
use crate::words::{Blocks, members};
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
        let footer = self.scan_footer(&file.path, file.size).await?;
        let Some(directory) = Directory::of(&footer) else {
            return Ok(None);
        };
        let is_known = |word: &Word| !word.is_unicode || directory.unicode == char::UNICODE_VERSION;
        let mut ranges = Vec::new();
        for word in condition.words().into_iter().filter(is_known) {
            let groups = directory.groups.iter().enumerate();
            let groups = groups.filter(|(at, _)| wanted(*at));
            let all = groups.flat_map(|(_, of)| segments(of, word));
            ranges.extend(all.filter_map(|segment| segment.bucket(word.hash)));
        }
        ranges.retain(|range| range.end <= file.size);
        ranges.sort_unstable_by_key(|range| range.start);
        ranges.dedup();
        if ranges.is_empty() {
            return Ok(None);
        }
        let reader = self.reader(&file.path, file.size)?;
        let read = reader.read(&ranges).await?;
        let buckets: BTreeMap<u64, &[u8]> = (ranges.iter().zip(&read))
            .filter_map(|(range, bytes)| Some((range.start, verified(range.start, bytes)?)))
            .collect();
        let stored = footer.file_metadata().schema_descr().columns();
        let blocks_of = |group: &Group, word: Word| {
            if stored.iter().all(|leaf| leaf.name() != word.column.name()) {
                return Some(0);
            }
            segments(group, word).next().filter(|_| is_known(&word))?;
            segments(group, word).try_fold(0, |blocks, segment| {
                let bucket = buckets.get(&segment.bucket(word.hash)?.start)?;
                Some(blocks | segment.coding.find(bucket, word.hash)?)
            })
        };
        let groups = directory.groups.iter().enumerate().map(|(at, group)| {
            let blocks =
                condition.blocks(&mut |word| blocks_of(group, word).unwrap_or(Blocks::MAX));
            rows_of(
                if wanted(at) { blocks } else { 0 },
                directory.block_rows,
                group.rows,
            )
        });
        Ok(Some(groups.collect()))
    }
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
