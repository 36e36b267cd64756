//! The files behind a store, as the file system sees them.
//!
//! SQLite keeps writing to a file that was deleted or replaced. Such writes are lost at the next
//! start, so the writer compares inodes before it reports a commit.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crate::{Damage, HotError};

/// A database file and its write-ahead log.
#[derive(Clone)]
pub(crate) struct Files {
    pub(crate) main: PathBuf,
    wal: PathBuf,
    opened: [Option<(u64, u64)>; 2],
    /// The first damage that a read or a write has met.
    pub(crate) damage: Arc<OnceLock<Damage>>,
    /// See [`crate::Store::on_scrub`].
    pub(crate) on_scrub: Arc<OnceLock<OnScrub>>,
}

type OnScrub = Box<dyn Fn() -> std::io::Result<()> + Send + Sync>;

impl Files {
    /// Records the files of an open database.
    pub(crate) fn of(main: &Path) -> Self {
        let wal = wal_of(main);
        Self {
            opened: [inode(main), inode(&wal)],
            main: main.to_owned(),
            wal,
            damage: Arc::default(),
            on_scrub: Arc::default(),
        }
    }

    /// Names the file in an error that is damage, and remembers it.
    pub(crate) fn noted(&self, error: HotError) -> HotError {
        let error = error.in_file(&self.main);
        if let HotError::Damaged(damage) = &error {
            self.damage.get_or_init(|| damage.clone());
        }
        error
    }

    /// Fails unless the paths still lead to the files that were opened.
    pub(crate) fn check(&self) -> Result<(), HotError> {
        for (path, opened) in [&self.main, &self.wal].into_iter().zip(self.opened) {
            if opened.is_some() && inode(path) != opened {
                return Err(HotError::Gone(path.clone()));
            }
        }
        Ok(())
    }

    pub(crate) fn main_bytes(&self) -> u64 {
        self.main.metadata().map_or(0, |file| file.len())
    }

    pub(crate) fn wal_bytes(&self) -> u64 {
        self.wal.metadata().map_or(0, |file| file.len())
    }

    pub(crate) fn available_bytes(&self) -> u64 {
        available_bytes(&self.main)
    }
}

pub(crate) fn with_suffix(file: &Path, suffix: &str) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

pub(crate) fn wal_of(main: &Path) -> PathBuf {
    with_suffix(main, "-wal")
}

/// Free space on the disk of `path`; unlimited if the file system does not report its size.
#[must_use]
pub fn available_bytes(path: &Path) -> u64 {
    let disk = rustix::fs::statvfs(path)
        .ok()
        .filter(|disk| disk.f_blocks > 0);
    disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// The device and inode that `path` leads to, if it exists.
#[must_use]
pub fn inode(path: &Path) -> Option<(u64, u64)> {
    path.metadata().ok().map(|file| (file.dev(), file.ino()))
}
