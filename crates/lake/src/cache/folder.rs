//! A folder of cache files, each named by a hash. The least recently used one is evicted first.
//!
//! The folder stays within its limit and leaves a part of the disk free. Nothing is synced, and any
//! file may disappear: readers verify checksums and fall back to the lake.

mod uses;

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use twox_hash::XxHash64;

use uses::Uses;

/// The pause after a failed write; on a full disk every lookup would otherwise retry every file.
pub(super) const REST: Duration = Duration::from_secs(60);
/// The extension of a file that is being written.
pub(super) const UNFINISHED: &str = "new";

/// The place and the size of a disk cache.
#[derive(Clone, Debug)]
pub struct DiskCache {
    /// Its folder, which is created when needed.
    pub folder: PathBuf,
    /// Its limit; with 0, the files of earlier runs are removed.
    pub bytes_max: u64,
    /// It shrinks rather than leave less than this free on the disk.
    pub free_bytes_min: u64,
}

#[derive(Debug)]
pub(crate) struct Folder {
    settings: DiskCache,
    /// The label in metrics.
    kind: &'static str,
    uses: Mutex<Uses>,
    pub(super) failed: Mutex<Option<Instant>>,
}

/// The name of a data file's entry.
pub(crate) fn name(path: &str) -> u64 {
    XxHash64::oneshot(0, path.as_bytes())
}

impl Folder {
    /// Takes over the files of earlier runs. `None` if the cache is off or its folder unusable.
    pub(crate) fn open(settings: DiskCache, kind: &'static str) -> Option<Self> {
        let folder = Self {
            uses: Mutex::new(Uses::new(settings.bytes_max)),
            failed: Mutex::default(),
            settings,
            kind,
        };
        let mut found = Vec::new();
        match fs::read_dir(&folder.settings.folder) {
            Ok(files) => found.extend(files.flatten().filter_map(|file| folder.found(&file))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                folder.warn(&error);
                return None;
            }
        }
        found.sort_unstable();
        for (used, name, bytes) in found {
            folder.add(name, bytes, used);
        }
        (folder.settings.bytes_max > 0).then_some(folder)
    }

    /// A file's last use, name and size; `None` for other files.
    fn found(&self, file: &fs::DirEntry) -> Option<(SystemTime, u64, u64)> {
        let path = file.path();
        if path.extension().is_some_and(|ending| ending == UNFINISHED) {
            remove_file(&path);
        }
        let name = u64::from_str_radix(path.file_name()?.to_str()?, 16)
            .ok()
            .filter(|name| self.at(*name) == path)?;
        let found = file.metadata().ok()?;
        Some((found.modified().ok()?, name, allocated(&found)))
    }

    /// The space that an entry takes.
    pub(super) fn bytes_of(&self, name: u64) -> u64 {
        self.uses.lock().bytes_of(name)
    }

    pub(super) fn at(&self, name: u64) -> PathBuf {
        self.settings.folder.join(format!("{name:016x}"))
    }

    /// Makes space for `bytes` more of a file, and calls `write` with its path. Returns whether the
    /// file is in the cache afterwards.
    pub(super) fn write(
        &self,
        name: u64,
        bytes: u64,
        write: impl FnOnce(&Path) -> io::Result<()>,
    ) -> bool {
        let total = self.uses.lock().bytes_of(name) + bytes;
        if self.rests() || total > self.settings.bytes_max {
            return false;
        }
        let path = self.at(name);
        let written = fs::create_dir_all(&self.settings.folder).and_then(|()| {
            self.leave_space(bytes)?;
            // Evict first, so that the limit also holds during the write.
            self.add(name, total, SystemTime::now());
            write(&path)
        });
        if let Err(error) = written {
            self.remove(name);
            if self.failed.lock().replace(Instant::now()).is_none() {
                self.warn(&error);
            }
            return false;
        }
        *self.failed.lock() = None;
        // It may have been evicted meanwhile.
        let found = fs::metadata(&path);
        found.is_ok_and(|found| self.add(name, allocated(&found), SystemTime::now()))
    }

    /// Evicts files until the disk has space for `bytes` beside the part that stays free.
    fn leave_space(&self, bytes: u64) -> io::Result<()> {
        let disk = rustix::fs::statvfs(&self.settings.folder)?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let lacking = (self.settings.free_bytes_min.saturating_add(bytes)).saturating_sub(free);
        if lacking == 0 || disk.f_blocks == 0 {
            return Ok(());
        }
        let held = self.uses.lock().bytes();
        let evicted = self.uses.lock().shrink_to(held.saturating_sub(lacking));
        self.delete(&evicted);
        if held < lacking {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    /// Whether writing failed a moment ago.
    pub(crate) fn rests(&self) -> bool {
        let failed = *self.failed.lock();
        failed.is_some_and(|since| since.elapsed() < REST)
    }

    pub(super) fn has(&self, name: u64) -> bool {
        self.uses.lock().bytes_of(name) > 0
    }

    /// Records a read. The file's time keeps the order of use over a restart.
    pub(super) fn used(&self, name: u64, file: &File) {
        let now = SystemTime::now();
        if self.uses.lock().note(name, now)
            && let Err(error) = file.set_modified(now)
        {
            tracing::debug!(%error, "cannot record the use of a cache file");
        }
    }

    pub(super) fn remove(&self, name: u64) {
        self.uses.lock().remove(name);
        self.delete(&[name]);
    }

    /// Removes all other files.
    pub(super) fn retain(&self, is_kept: impl Fn(u64) -> bool) {
        let names = self.uses.lock().names();
        let others = names.into_iter().filter(|name| !is_kept(*name));
        others.for_each(|name| self.remove(name));
    }

    /// Returns whether the file fits.
    fn add(&self, name: u64, bytes: u64, used: SystemTime) -> bool {
        let evicted = self.uses.lock().add(name, bytes, used);
        self.delete(&evicted);
        !evicted.contains(&name)
    }

    fn delete(&self, names: &[u64]) {
        names.iter().for_each(|name| remove_file(&self.at(*name)));
        let bytes = self.uses.lock().bytes();
        metrics::gauge!("watershed_lake_cache_disk_bytes", "kind" => self.kind).set(bytes as f64);
    }

    fn warn(&self, error: &io::Error) {
        let folder = self.settings.folder.display();
        tracing::warn!(%folder, %error, "cannot use the disk cache: queries read from the lake");
    }
}

/// Files may have holes.
fn allocated(file: &fs::Metadata) -> u64 {
    file.len().min(file.blocks() * 512)
}

pub(super) fn remove_file(path: &Path) {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::debug!(path = %path.display(), %error, "cannot remove a cache file");
        }
        _ => {}
    }
}
