//! Keeps enough disk space for the work that frees disk space: elections, archiving and trimming.
//!
//! The file `reserve` holds that space against other programs. When less than half its size is free,
//! the lake's cache is deleted. If that is not enough, appends are refused and half of the file is
//! released. The other half is for the next start, in case something else takes the first.
//! Appends resume once the file can be allocated again.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use rustix::fs::FallocateFlags;
use watershed_hot::available_bytes;

/// The reserve takes at most this fraction of a disk.
const DISK_FRACTION: u64 = 8;
const CACHE_MARGIN_BYTES: u64 = 1 << 30;
/// The pages that even the smallest append adds to the write-ahead log.
const APPEND_OVERHEAD_BYTES: u64 = 96 << 10;

fn disk_bytes(folder: &Path) -> u64 {
    rustix::fs::statvfs(folder).map_or(0, |disk| disk.f_blocks.saturating_mul(disk.f_frsize))
}

/// The disk of a data folder. The default has no reserve and is never low.
#[derive(Debug, Default)]
pub struct DiskSpace {
    folder: PathBuf,
    reserve_bytes: u64,
    is_low: AtomicBool,
    /// Bytes that appends may take before free space is measured again.
    credit: AtomicU64,
    resizing: Mutex<()>,
}

impl DiskSpace {
    /// Name of the reserve in the data folder.
    pub const RESERVE_FILE: &str = "reserve";

    /// Name of the lake's cache in the data folder.
    pub const CACHE_FOLDER: &str = "lake-cache";

    /// The space that caches leave free, so that they shrink long before the disk is low.
    #[must_use]
    pub fn free_of_caches(folder: &Path, reserve_bytes: u64) -> u64 {
        let part = disk_bytes(folder) / DISK_FRACTION;
        2 * reserve_bytes.min(part) + CACHE_MARGIN_BYTES.min(part)
    }

    /// Allocates a reserve of up to `reserve_bytes`, or releases it if the disk is full.
    #[must_use]
    pub fn open(folder: &Path, reserve_bytes: u64) -> Self {
        let space = Self {
            folder: folder.to_owned(),
            reserve_bytes: reserve_bytes.min(disk_bytes(folder) / DISK_FRACTION),
            ..Self::default()
        };
        if space.available_bytes() < Self::free_of_caches(folder, reserve_bytes) / 2 {
            space.delete_cache();
        }
        if space.has_recovered() {
            space.resize(space.reserve_bytes);
        } else {
            let is_exhausted = space.available_bytes() < space.reserve_bytes / 2;
            space.release(if is_exhausted {
                0
            } else {
                space.reserve_bytes / 2
            });
        }
        space
    }

    /// Whether appends are refused for lack of space.
    #[must_use]
    pub fn is_low(&self) -> bool {
        self.is_low.load(Ordering::Acquire)
    }

    pub(crate) fn available_bytes(&self) -> u64 {
        available_bytes(&self.folder)
    }

    /// Measures free space and releases or restores the reserve.
    pub fn refresh(&self) {
        if self.reserve_bytes == 0 {
            return;
        }
        let _one_at_a_time = self.resizing.lock();
        if self.is_low() || self.available_bytes() <= self.reserve_bytes / 2 {
            self.delete_cache();
        }
        if self.is_low() && self.has_recovered() {
            self.resize(self.reserve_bytes);
            self.is_low.store(false, Ordering::Release);
            tracing::info!("the disk has free space again, writes are accepted");
        }
        let credit = self
            .available_bytes()
            .saturating_sub(self.reserve_bytes / 2);
        self.credit.store(credit, Ordering::Release);
        if credit == 0 && !self.is_low() {
            self.release(self.reserve_bytes / 2);
        }
    }

    /// Whether an append of this size may be written.
    pub(crate) fn admit(&self, bytes: usize) -> bool {
        // Once in the write-ahead log and once in the main file.
        let cost = 2 * bytes as u64 + APPEND_OVERHEAD_BYTES;
        let spend = |credit: u64| credit.checked_sub(cost);
        if !self.is_low()
            && self
                .credit
                .try_update(Ordering::AcqRel, Ordering::Acquire, spend)
                .is_err()
        {
            self.refresh();
        }
        !self.is_low()
    }

    /// Its content can be read from the lake again.
    fn delete_cache(&self) {
        if let Err(error) = std::fs::remove_dir_all(self.folder.join(Self::CACHE_FOLDER))
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::debug!(%error, "cannot delete the lake's cache");
        }
    }

    fn has_recovered(&self) -> bool {
        self.available_bytes().saturating_add(self.held_bytes()) >= self.reserve_bytes / 4 * 7
    }

    /// A copy of the file may be sparse.
    fn held_bytes(&self) -> u64 {
        self.folder
            .join(Self::RESERVE_FILE)
            .metadata()
            .map_or(0, |file| file.len().min(file.blocks() * 512))
    }

    fn release(&self, keep_bytes: u64) {
        self.is_low.store(true, Ordering::Release);
        self.resize(keep_bytes.min(self.held_bytes()));
        tracing::warn!(
            data_dir = %self.folder.display(),
            free_bytes = self.available_bytes(),
            "the disk is full: writes are refused while archiving and trimming free space"
        );
    }

    fn resize(&self, bytes: u64) {
        let path = self.folder.join(Self::RESERVE_FILE);
        let allocate = |file: File| -> io::Result<()> {
            file.set_len(bytes)?;
            if bytes > self.held_bytes() {
                rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, bytes)?;
            }
            // ext4 reuses freed blocks only after its journal is committed.
            file.sync_all()
        };
        let file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path);
        if let Err(error) = file.and_then(allocate) {
            tracing::warn!(file = %path.display(), %error, "cannot allocate the disk reserve");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_is_deleted_only_when_appends_would_be_refused() {
        let dir = tempfile::tempdir().unwrap();
        let cache = dir.path().join(DiskSpace::CACHE_FOLDER);
        std::fs::create_dir_all(cache.join("data")).unwrap();
        for (reserve_bytes, stays) in [(1, true), (u64::MAX / 2, false)] {
            let space = DiskSpace {
                folder: dir.path().to_owned(),
                reserve_bytes,
                ..DiskSpace::default()
            };
            assert_eq!((space.admit(1), cache.exists()), (stays, stays));
        }
    }
}
