//! The cached contents of data files in buckets, in blocks of 64 KiB, in memory and on disk.
//!
//! A data file has one sparse cache file, with a checksum before each block. A hole or a damaged block
//! is a miss. `docs/internals/decisions/lake-cache.md` says why this is not a library.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use bytes::Bytes;
use tokio::task::spawn_blocking;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::folder::{self, Folder};
use super::kept::{self, EvictionPolicy, Kept};

/// The default size on disk.
pub const DATA_CACHE_BYTES_DEFAULT: usize = 8 << 30;

pub(crate) const BLOCK_BYTES: usize = 64 << 10;
/// About what a bucket transfers in the time of one round trip. Only reads up to this size are kept in memory.
pub(crate) const SMALL_BYTES: usize = 2 << 20;
const CHECKSUM_BYTES: usize = size_of::<u64>();
const SLOT_BYTES: u64 = (CHECKSUM_BYTES + BLOCK_BYTES) as u64;

/// Two hashes of a data file's path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FileId {
    name: u64,
    seed: u64,
}

impl FileId {
    pub(crate) fn of(path: &str) -> Self {
        Self {
            name: folder::name(path),
            seed: xxh3_64(path.as_bytes()),
        }
    }

    /// Includes the file and the block's number, so that a misplaced block is detected too.
    fn checksum(self, number: u64, block: &[u8]) -> [u8; CHECKSUM_BYTES] {
        xxh3_64_with_seed(block, self.seed.wrapping_add(number)).to_le_bytes()
    }
}

/// Clones share the cache.
#[derive(Clone, Debug)]
pub(crate) struct Blocks {
    memory: Kept<(FileId, u64), Bytes>,
    pub(crate) disk: Option<Arc<Folder>>,
}

impl Blocks {
    pub(super) fn new(memory_bytes: u64) -> Self {
        Self {
            memory: kept::new(memory_bytes, EvictionPolicy::lru(), |_, block: &Bytes| {
                super::weight("", block.len())
            }),
            disk: None,
        }
    }

    /// Whether a small file that is fetched now is likely to be there for the next read.
    pub(crate) fn has_space(&self) -> bool {
        self.disk.as_ref().is_some_and(|disk| !disk.rests())
            || self.memory.bytes_max() > 2 * SMALL_BYTES as u64
    }

    /// Whether all of a file is likely to be cached.
    pub(crate) fn has_all(&self, file: FileId, size: u64) -> bool {
        self.disk
            .as_ref()
            .is_some_and(|disk| disk.bytes_of(file.name) >= size)
            || (0..size.div_ceil(BLOCK_BYTES as u64))
                .all(|number| self.memory.contains_key(&(file, number)))
    }

    /// Those of the blocks that are cached, of a file with `size` bytes.
    pub(crate) async fn get(
        &self,
        file: FileId,
        size: u64,
        numbers: &BTreeSet<u64>,
    ) -> BTreeMap<u64, Bytes> {
        let (mut found, mut missing) = (BTreeMap::new(), Vec::new());
        for &number in numbers {
            let bytes = usize::try_from(size - number * BLOCK_BYTES as u64).unwrap_or(usize::MAX);
            let bytes = bytes.min(BLOCK_BYTES);
            match self.memory.get(&(file, number)).await {
                Some(block) if block.len() == bytes => drop(found.insert(number, block)),
                _ => missing.push((number, bytes)),
            }
        }
        let disk = self.disk.clone();
        if let Some(disk) = disk.filter(|disk| !missing.is_empty() && disk.has(file.name)) {
            let read = spawn_blocking(move || read(&disk, file, &missing)).await;
            let read = read.unwrap_or_default();
            if read.len() * BLOCK_BYTES <= SMALL_BYTES {
                for (number, block) in &read {
                    self.memory.insert((file, *number), block.clone()).await;
                }
            }
            found.extend(read);
        }
        super::count("data", found.len(), numbers.len() - found.len());
        found
    }

    /// Caches consecutive blocks. Only the last one of a file may be shorter.
    pub(crate) async fn keep(&self, file: FileId, first: u64, blocks: Bytes) {
        if blocks.len() <= SMALL_BYTES || self.disk.is_none() {
            for (number, block) in (first..).zip(blocks.chunks(BLOCK_BYTES)) {
                let block = Bytes::copy_from_slice(block);
                self.memory.insert((file, number), block).await;
            }
        }
        if let Some(disk) = self.disk.clone().filter(|disk| !disk.rests()) {
            // A write that is cancelled leaves misses.
            drop(spawn_blocking(move || write(&disk, file, first, &blocks)).await);
        }
    }

    /// Removes from memory the blocks of files whose entry's name is not kept.
    pub(super) async fn retain(&self, is_kept: impl Fn(u64) -> bool + Sync) {
        let keys = self.memory.keys();
        for key in keys.iter().filter(|key| !is_kept(key.0.name)) {
            self.memory.invalidate(key).await;
        }
    }
}

/// Reads blocks, given by number and length.
fn read(disk: &Folder, id: FileId, blocks: &[(u64, usize)]) -> Vec<(u64, Bytes)> {
    let Ok(file) = File::open(disk.at(id.name)) else {
        return Vec::new();
    };
    disk.used(id.name, &file);
    let block = |&(number, bytes): &(u64, usize)| {
        let mut slot = vec![0; CHECKSUM_BYTES + bytes];
        file.read_exact_at(&mut slot, number * SLOT_BYTES).ok()?;
        let (checksum, block) = slot.split_at(CHECKSUM_BYTES);
        let is_intact = checksum == id.checksum(number, block);
        is_intact.then(|| (number, Bytes::from(slot).slice(CHECKSUM_BYTES..)))
    };
    blocks.iter().filter_map(block).collect()
}

fn write(disk: &Folder, id: FileId, first: u64, blocks: &[u8]) {
    disk.write(id.name, blocks.len() as u64, |path| {
        let mut options = OpenOptions::new();
        let file = options
            .create(true)
            .truncate(false)
            .write(true)
            .open(path)?;
        for (number, block) in (first..).zip(blocks.chunks(BLOCK_BYTES)) {
            let slot = [&id.checksum(number, block), block].concat();
            file.write_all_at(&slot, number * SLOT_BYTES)?;
        }
        Ok(())
    });
}

/// Caches a file while it is written.
pub(crate) struct Filling {
    blocks: Blocks,
    file: FileId,
    /// The number of the block that `pending` starts with.
    next: u64,
    pending: Vec<u8>,
}

impl Filling {
    pub(crate) fn new(blocks: Blocks, path: &str) -> Self {
        Self {
            blocks,
            file: FileId::of(path),
            next: 0,
            pending: Vec::new(),
        }
    }

    pub(crate) async fn push(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (some, rest) = bytes.split_at(bytes.len().min(SMALL_BYTES - self.pending.len()));
            self.pending.extend_from_slice(some);
            if self.pending.len() == SMALL_BYTES {
                self.flush().await;
            }
            bytes = rest;
        }
    }

    /// Caches what is pending. Nothing may be pushed after a short block.
    pub(crate) async fn flush(&mut self) {
        let blocks = Bytes::from(std::mem::take(&mut self.pending));
        let first = self.next;
        self.next += (blocks.len() / BLOCK_BYTES) as u64;
        if !blocks.is_empty() {
            self.blocks.keep(self.file, first, blocks).await;
        }
    }
}
