//! The checksums of a data file, which cover every byte of it.
//!
//! They are between the page index and the footer, where other Parquet readers do not look:
//!
//! ```text
//! body | CRC-32 of each 8 KiB of the body | CRC-32 of that table and of the end | "WSC1" | end
//! ```
//!
//! The end is the footer with its length and `PAR1`. The request for the footer so brings the
//! checksums, too. `docs/internals/decisions/checksums.md` has the reasons.

use std::ops::Range;

use crc32fast::Hasher;

/// Ends the footer's `created_by`, so that a file whose checksums were overwritten does not pass for an older one.
pub(crate) const WRITER_MARK: &str = "+crc";
/// It divides the blocks in which buckets are read, so a check needs no further byte from there.
pub(crate) const BLOCK_BYTES: u64 = 8 << 10;

const MAGIC: &[u8] = b"WSC1";
const CRC_BYTES: u64 = 4;
/// The checksum of the end, and the magic.
const TRAILER_BYTES: u64 = 8;
/// The footer's length, and `PAR1`.
const LAST_BYTES: usize = 8;

/// The most bytes that checksums add to a file of this size.
pub(crate) fn bytes_max(size: u64) -> u64 {
    size.div_ceil(BLOCK_BYTES) * CRC_BYTES + TRAILER_BYTES
}

/// Computes the checksums of a file while it is written.
#[derive(Default)]
pub(crate) struct Writer {
    table: Vec<u8>,
    block: Hasher,
    filled: u64,
}

impl Writer {
    /// Takes the next bytes before the footer.
    pub(crate) fn add(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (some, rest) = bytes.split_at(bytes.len().min(index(BLOCK_BYTES - self.filled)));
            self.block.update(some);
            self.filled += some.len() as u64;
            if self.filled == BLOCK_BYTES {
                self.close_block();
            }
            bytes = rest;
        }
    }

    fn close_block(&mut self) {
        let crc = std::mem::take(&mut self.block).finalize();
        self.table.extend(crc.to_le_bytes());
        self.filled = 0;
    }

    /// Inserts the checksums into the rest of the file, which has the whole footer.
    pub(crate) fn finish(mut self, rest: &mut Vec<u8>) {
        let end = end_bytes(rest).expect("invariant: Parquet's writer has closed the file");
        let footer = rest.len() - index(end);
        self.add(&rest[..footer]);
        if self.filled > 0 {
            self.close_block();
        }
        let crc = crc_of_end(&self.table, &rest[footer..]);
        let section = [&self.table, &crc.to_le_bytes()[..], MAGIC].concat();
        rest.reserve_exact(section.len());
        rest.splice(footer..footer, section);
    }
}

/// The verified checksums of a file.
#[derive(Debug)]
pub(crate) struct Checksums {
    size: u64,
    body_bytes: u64,
    blocks: Box<[u32]>,
    /// Of all bytes after the body, which count as one block.
    rest: u32,
}

/// The result of looking at the last bytes of a file.
pub(crate) enum Found {
    /// Another engine or a release before 0.1.5 wrote it.
    Nothing,
    Checksums(Checksums),
    /// The footer and the checksums are complete from this offset on.
    NeedsFrom(u64),
}

impl Checksums {
    /// Finds the checksums in the `tail` of a file of this size. The error describes the damage.
    pub(crate) fn find(tail: &[u8], size: u64) -> Result<Found, &'static str> {
        let from = size - tail.len() as u64;
        let end = end_bytes(tail).ok_or("it does not end like a Parquet file")?;
        let footer = size.checked_sub(end);
        let trailer = footer.and_then(|footer| footer.checked_sub(TRAILER_BYTES));
        let is_marked = is_marked(tail);
        let absent = || match is_marked {
            true => Err("its checksums are not found"),
            false => Ok(Found::Nothing),
        };
        let Some(trailer) = trailer else {
            return absent();
        };
        let count = trailer.div_ceil(BLOCK_BYTES + CRC_BYTES);
        let body_bytes = trailer.saturating_sub(count * CRC_BYTES);
        if trailer < from {
            return Ok(Found::NeedsFrom(body_bytes));
        }
        let (stored, after) = tail[index(trailer - from)..].split_at(index(CRC_BYTES));
        let Some(end) = after.strip_prefix(MAGIC) else {
            return absent();
        };
        if body_bytes < from {
            return Ok(Found::NeedsFrom(body_bytes));
        }
        let table = &tail[index(body_bytes - from)..index(trailer - from)];
        if stored != crc_of_end(table, end).to_le_bytes() {
            return Err("the checksum of its footer is wrong");
        }
        let blocks = table.as_chunks().0.iter().copied();
        Ok(Found::Checksums(Self {
            size,
            body_bytes,
            blocks: blocks.map(u32::from_le_bytes).collect(),
            rest: crc32fast::hash(&tail[index(body_bytes - from)..]),
        }))
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        self.size
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.blocks)
    }

    /// The whole blocks that contain a range within the file.
    pub(crate) fn blocks_around(&self, range: &Range<u64>) -> Range<u64> {
        let start = match range.start < self.body_bytes {
            true => range.start - range.start % BLOCK_BYTES,
            false => self.body_bytes,
        };
        let end = match range.end <= self.body_bytes {
            true => range.end.next_multiple_of(BLOCK_BYTES).min(self.body_bytes),
            false => self.size,
        };
        start..end
    }

    /// Checks whole blocks that were read from this offset.
    pub(crate) fn verify(&self, from: u64, bytes: &[u8]) -> Result<(), WrongChecksum> {
        let (body, rest) = bytes.split_at(bytes.len().min(index(self.body_bytes - from)));
        for (number, block) in (from / BLOCK_BYTES..).zip(body.chunks(index(BLOCK_BYTES))) {
            if self.blocks.get(index(number)) != Some(&crc32fast::hash(block)) {
                return Err(WrongChecksum(number * BLOCK_BYTES));
            }
        }
        if !rest.is_empty() && crc32fast::hash(rest) != self.rest {
            return Err(WrongChecksum(self.body_bytes));
        }
        Ok(())
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the checksum of the block at byte {0} is wrong")]
pub(crate) struct WrongChecksum(u64);

/// An offset within bytes that are in memory.
pub(crate) fn index(offset: u64) -> usize {
    usize::try_from(offset).unwrap_or(usize::MAX)
}

/// The length of the footer and of all after it.
fn end_bytes(tail: &[u8]) -> Option<u64> {
    let (_, length) = tail.strip_suffix(b"PAR1")?.split_last_chunk()?;
    Some(u64::from(u32::from_le_bytes(*length)) + LAST_BYTES as u64)
}

fn crc_of_end(table: &[u8], end: &[u8]) -> u32 {
    let mut crc = Hasher::new();
    crc.update(table);
    crc.update(end);
    crc.finalize()
}

/// Reads the footer backwards, because parsing damaged Thrift can ask for any amount of memory, and
/// a search would also find the values of events. Only the list of column orders follows `created_by`.
fn is_marked(tail: &[u8]) -> bool {
    const LIST_HEADER_BYTES_MAX: usize = 4;
    let mut rest = &tail[..tail.len().saturating_sub(LAST_BYTES + 1)];
    while let [before @ .., field, 0, 0] = rest
        && field & 0x0f == 0x0c
    {
        rest = before;
    }
    (2..=LIST_HEADER_BYTES_MAX)
        .any(|header| rest[..rest.len().saturating_sub(header)].ends_with(WRITER_MARK.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Random bytes in the frame of a Parquet file, and the same with checksums.
    fn file(random: &mut fastrand::Rng, body: usize) -> (Vec<u8>, Vec<u8>) {
        let mut plain = vec![0; body + 40];
        random.fill(&mut plain);
        plain.extend(b"+crc\x19\x1c\x1c\0\0\0");
        plain.extend([&50u32.to_le_bytes()[..], b"PAR1"].concat());
        let (mut writer, sent) = (Writer::default(), random.usize(..=body));
        let mut rest = plain[sent..].to_vec();
        plain[..sent]
            .chunks(5_000)
            .for_each(|part| writer.add(part));
        writer.finish(&mut rest);
        let whole = [&plain[..sent], &rest].concat();
        (plain, whole)
    }

    fn is_intact(file: &[u8], mut tail_bytes: usize) -> bool {
        loop {
            match Checksums::find(&file[file.len() - tail_bytes..], file.len() as u64) {
                Ok(Found::NeedsFrom(from)) => tail_bytes = file.len() - index(from),
                Ok(Found::Checksums(found)) => return found.verify(0, file).is_ok(),
                Ok(Found::Nothing) => panic!("it passes for a file without checksums"),
                Err(_) => return false,
            }
        }
    }

    #[test]
    fn every_changed_bit_is_found_at_any_length() {
        let (mut random, block) = (fastrand::Rng::with_seed(1), index(BLOCK_BYTES));
        for body in [4, block - 1, block, block + 1, 3 * block + 77] {
            let (plain, whole) = file(&mut random, body);
            assert!(whole.len() - plain.len() <= index(bytes_max(whole.len() as u64)));
            assert!(is_intact(&whole, 20) && is_intact(&whole, whole.len()));
            let places = Vec::from_iter((0..20).map(|_| random.usize(..body)));
            for place in places.into_iter().chain(body - 1..whole.len()) {
                let mut changed = whole.clone();
                changed[place] ^= 1 << random.u8(..8);
                assert!(!is_intact(&changed, 20), "byte {place} of {body}");
            }
        }
    }

    #[test]
    fn any_range_is_verified_by_its_own_blocks() {
        let mut random = fastrand::Rng::with_seed(2);
        let (_, whole) = file(&mut random, 30_000);
        let size = whole.len() as u64;
        let Ok(Found::Checksums(found)) = Checksums::find(&whole, size) else {
            panic!("no checksums");
        };
        for _ in 0..200 {
            let start = size - random.u64(1..=size).min(random.u64(1..4) * 10_000);
            let range = start..random.u64(start + 1..=size);
            let around = found.blocks_around(&range);
            let mut read = whole[index(around.start)..index(around.end)].to_vec();
            found.verify(around.start, &read).unwrap();
            read[index(random.u64(range) - around.start)] ^= 1;
            found.verify(around.start, &read).unwrap_err();
        }
    }
}
