//! Returns free pages to the file system, and keeps checkpoints from filling the disk.
//!
//! Under steady load new entries reuse the pages that trimming frees, and nothing happens here. When
//! more than a fifth of the file is free, it shrinks in small steps between writes.
//!
//! A checkpoint needs space for a second copy of the write-ahead log, and one that fails keeps the
//! space it has taken. On a nearly full disk the log is therefore kept short, and a checkpoint runs
//! only if it fits.

use std::time::Duration;

use rusqlite::Connection;
use rusqlite::config::DbConfig;

use crate::HotError;
use crate::file::{Files, PAGE_BYTES};

/// A disk with less free space is nearly full.
const TIGHT_BYTES: u64 = 256 << 20;
/// The length at which the write-ahead log is emptied on a nearly full disk.
const TIGHT_WAL_BYTES: u64 = 128 << 10;
/// SQLite's default.
const CHECKPOINT_PAGES: u32 = 1_000;
/// Pages released in one step, which an append may have to wait for.
const STEP_PAGES_MAX: u64 = 128;
/// A file without `auto_vacuum` is rebuilt once, in memory, when it holds no more than this.
const REBUILD_BYTES_MAX: u64 = 64 << 20;
/// The longest wait of a checkpoint for readers.
const READER_WAIT: Duration = Duration::from_millis(50);
const BUSY_WAIT: Duration = Duration::from_secs(5);

/// Space management of one file, run by its writer thread.
pub(crate) struct Space {
    pub(crate) files: Files,
    is_tight: bool,
    is_shrinking: bool,
}

impl Space {
    pub(crate) fn new(files: Files) -> Self {
        Self {
            files,
            is_tight: false,
            is_shrinking: false,
        }
    }

    /// Whether [`Space::step`] has more to do without another write.
    pub(crate) fn is_shrinking(&self) -> bool {
        self.is_shrinking
    }

    /// Does a bounded amount of work. A failure changes no data; the next purge tries again.
    pub(crate) fn step(&mut self, connection: &Connection, has_purged: bool) {
        if let Err(error) = self.try_step(connection, has_purged) {
            self.is_shrinking = false;
            if error != HotError::DiskFull {
                tracing::warn!(file = %self.files.main.display(), %error, "cannot shrink the file");
            }
        }
    }

    fn try_step(&mut self, connection: &Connection, has_purged: bool) -> Result<(), HotError> {
        let is_tight = self.files.available_bytes() < TIGHT_BYTES;
        if is_tight != self.is_tight {
            let pages = if is_tight { 0 } else { CHECKPOINT_PAGES };
            connection.pragma_update(None, "wal_autocheckpoint", pages)?;
            connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, is_tight)?;
            self.is_tight = is_tight;
        }
        if is_tight && self.files.wal_bytes() > TIGHT_WAL_BYTES {
            self.checkpoint(connection)?;
        }
        if has_purged {
            let free = number(connection, "freelist_count")?;
            self.is_shrinking |= is_tight || free > number(connection, "page_count")? / 5;
        }
        if self.is_shrinking {
            self.is_shrinking = self.shrink(connection)?;
            if !self.is_shrinking {
                self.checkpoint(connection)?;
            }
        }
        Ok(())
    }

    /// Releases some free pages; returns whether more are left.
    fn shrink(&self, connection: &Connection) -> Result<bool, HotError> {
        let free = number(connection, "freelist_count")?;
        if free == 0 {
            return Ok(false);
        }
        let available = self.files.available_bytes();
        if number(connection, "auto_vacuum")? == 0 {
            let used = (number(connection, "page_count")? - free) * u64::from(PAGE_BYTES);
            if used <= REBUILD_BYTES_MAX.min(available / 2) {
                connection.execute_batch(
                    "PRAGMA temp_store = MEMORY; PRAGMA auto_vacuum = INCREMENTAL; VACUUM",
                )?;
            }
            return Ok(false);
        }
        // Pages that are moved pass through the write-ahead log.
        let pages = (available / u64::from(PAGE_BYTES) / 8).clamp(1, STEP_PAGES_MAX);
        let mut statement = connection.prepare(&format!("PRAGMA incremental_vacuum({pages})"))?;
        let mut released = statement.query([])?;
        while released.next()?.is_some() {}
        Ok(free > pages)
    }

    /// Moves the write-ahead log into the file and truncates both, if there is space for that.
    fn checkpoint(&self, connection: &Connection) -> Result<(), HotError> {
        let bytes = number(connection, "page_count")? * u64::from(PAGE_BYTES);
        if bytes.saturating_sub(self.files.main_bytes()) > self.files.available_bytes() {
            return Ok(());
        }
        connection.busy_timeout(READER_WAIT)?;
        let done = connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()));
        connection.busy_timeout(BUSY_WAIT)?;
        Ok(done?)
    }
}

fn number(connection: &Connection, pragma: &str) -> rusqlite::Result<u64> {
    connection.pragma_query_value(None, pragma, |row| row.get(0).map(i64::cast_unsigned))
}
