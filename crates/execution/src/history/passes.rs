//! Chooses the files that are read in one pass, and those that are read at once.

use watershed_lake::FileOfView;
use watershed_schema::Seq;

/// The files that are read at once, and the bytes of all but the first.
const WAVE_FILES: usize = 16;
const WAVE_BYTES: u64 = 4 << 20;

/// The end of a pass from `from` on, over files in the order of their starts; `None` if it reads all.
///
/// A pass is short, so that events and tokens flow. But the files that reach beyond its end are read
/// again, so it goes on for some time while those are most of its bytes.
pub(super) fn end(files: &[&FileOfView], from: Seq) -> Option<Seq> {
    let begun = files.partition_point(|file| file.of_shard.from <= from);
    let least = WAVE_FILES.max(2 * begun);
    let wastes_little = |&count: &usize| {
        let (read, end) = (files[..count].iter(), files[count].of_shard.from);
        let again = read.clone().filter(|file| file.of_shard.to > end);
        2 * bytes(again) <= bytes(read)
    };
    let mut counts = (least..files.len().min(4 * least)).step_by(least / WAVE_FILES);
    let count = counts.find(wastes_little).unwrap_or(4 * least);
    Some(files.get(count)?.of_shard.from)
}

/// Takes the next files that are read at once. Their rows start before `to`.
pub(super) fn wave<'a, 'b>(files: &mut &'a [&'b FileOfView], to: Seq) -> &'a [&'b FileOfView] {
    let fits =
        |&at: &usize| files[at].of_shard.from < to && bytes(files[1..=at].iter()) <= WAVE_BYTES;
    let count = (0..files.len().min(WAVE_FILES)).take_while(fits).count();
    files.split_off(..count).unwrap_or_default()
}

pub(super) fn bytes<'a, 'b: 'a>(files: impl Iterator<Item = &'a &'b FileOfView>) -> u64 {
    files.map(|file| file.of_shard.file.size).sum()
}
