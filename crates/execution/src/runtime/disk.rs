//! The disk space of queries that spill.
//!
//! Spill files have no name. Nothing else can open them, and the kernel removes them when they are
//! closed, also by a crash.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use datafusion::common::{DataFusionError, Result};

use crate::QueryError;

/// A file is synced whenever it has grown by this much. The kernel would otherwise write hundreds of
/// megabytes at once, and the acknowledgements of events would wait behind them.
const SYNC_BYTES: u64 = 1 << 20;

/// The place and the limits of the spill files of all queries.
#[derive(Clone, Debug)]
pub struct SpillSettings {
    /// An existing folder.
    pub folder: PathBuf,
    /// The size of all files together.
    pub bytes_max: u64,
    /// Nothing is written if less would be free. Below half of it, queries give up their files.
    pub free_bytes_min: u64,
}

/// The use of the disk by queries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpillUsage {
    /// The size of the files that exist.
    pub used_bytes: u64,
    /// All bytes that were written.
    pub written_bytes: u64,
}

#[derive(Debug)]
pub struct Disk {
    settings: SpillSettings,
    used_bytes: AtomicU64,
    written_bytes: AtomicU64,
}

#[derive(Debug)]
pub(crate) struct SpillFile {
    disk: Arc<Disk>,
    file: File,
    bytes: AtomicU64,
}

fn refused(message: String) -> DataFusionError {
    DataFusionError::External(Box::new(QueryError::Disk(message)))
}

fn failed(error: impl std::fmt::Display) -> DataFusionError {
    refused(format!("its spill file failed: {error}"))
}

impl Disk {
    pub fn new(settings: SpillSettings) -> Self {
        Self {
            settings,
            used_bytes: AtomicU64::new(0),
            written_bytes: AtomicU64::new(0),
        }
    }

    pub fn usage(&self) -> SpillUsage {
        SpillUsage {
            used_bytes: self.used_bytes.load(Relaxed),
            written_bytes: self.written_bytes.load(Relaxed),
        }
    }

    pub(super) fn create(self: &Arc<Self>) -> Result<Arc<SpillFile>> {
        Ok(Arc::new(SpillFile {
            file: tempfile::tempfile_in(&self.settings.folder).map_err(failed)?,
            disk: Arc::clone(self),
            bytes: AtomicU64::new(0),
        }))
    }
}

impl SpillFile {
    /// Returns the place of the data.
    pub(crate) fn append(&self, data: &[u8]) -> Result<Range<u64>> {
        let (bytes, settings) = (data.len() as u64, &self.disk.settings);
        self.require_free(settings.free_bytes_min.saturating_add(bytes))?;
        let start = self.bytes.fetch_add(bytes, Relaxed);
        if self.disk.used_bytes.fetch_add(bytes, Relaxed) + bytes > settings.bytes_max {
            return Err(refused(format!(
                "spill files may have {} bytes (setting query_disk)",
                settings.bytes_max
            )));
        }
        self.file.write_all_at(data, start).map_err(failed)?;
        if (start + bytes) / SYNC_BYTES > start / SYNC_BYTES {
            self.file.sync_data().map_err(failed)?;
        }
        self.disk.written_bytes.fetch_add(bytes, Relaxed);
        Ok(start..start + bytes)
    }

    pub(crate) fn read(&self, place: Range<u64>) -> Result<Vec<u8>> {
        self.require_free(self.disk.settings.free_bytes_min / 2)?;
        let mut data = vec![0; usize::try_from(place.end - place.start).map_err(failed)?];
        self.file
            .read_exact_at(&mut data, place.start)
            .map_err(failed)?;
        Ok(data)
    }

    fn require_free(&self, bytes: u64) -> Result<()> {
        let disk = rustix::fs::fstatvfs(&self.file).map_err(failed)?;
        // Some file systems report no size.
        if disk.f_blocks > 0 && disk.f_bavail.saturating_mul(disk.f_frsize) < bytes {
            return Err(refused(format!(
                "the last {} bytes of the disk are kept for events",
                self.disk.settings.free_bytes_min
            )));
        }
        Ok(())
    }
}

impl Drop for SpillFile {
    fn drop(&mut self) {
        self.disk
            .used_bytes
            .fetch_sub(*self.bytes.get_mut(), Relaxed);
    }
}
