//! Returns free pages to the file system, and keeps checkpoints from filling the disk.
//!
//! Under steady load new entries reuse the pages that trimming frees, and nothing happens here. When
//! more than a fifth of the file is free, it shrinks in small steps between writes. For each page,
//! SQLite may search all free ones, so gigabytes can take minutes. After many slow steps the file is
//! therefore rebuilt, or if it is too large for that, the steps are spaced.
//!
//! A checkpoint needs space for a second copy of the write-ahead log, and one that fails keeps the
//! space it has taken. On a nearly full disk the log is therefore kept short, and a checkpoint runs
//! only if it fits.
//!
//! Purged rows stay in free pages and in the write-ahead log. After a deletion the file is therefore
//! scrubbed: it is rebuilt, or if it is too large for that, all free pages are released. A
//! checkpoint then truncates the write-ahead log.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rusqlite::Connection;
use rusqlite::config::DbConfig;
use watershed_schema::Lsn;

use crate::file::Files;
use crate::{HotError, meta};

/// A disk with less free space is nearly full.
const TIGHT_BYTES: u64 = 256 << 20;
/// The length at which the write-ahead log is emptied on a nearly full disk.
const TIGHT_WAL_BYTES: u64 = 128 << 10;
/// The length at which it is emptied otherwise.
const CHECKPOINT_BYTES: u64 = 16 << 20;
/// The space released in one step, which an append may have to wait for.
const STEP_BYTES_MAX: u64 = 2 << 20;
/// Its time. A step that takes all of it is slow.
const STEP_TIME: Duration = Duration::from_millis(20);
/// A rebuild cuts the whole file at once, which appends wait for, so this many slow steps come first.
const SLOW_STEPS_MAX: u32 = 500;
/// The pause after each further step, unless a deletion or a full disk waits for it.
const SLOW_STEP_PAUSE: Duration = Duration::from_millis(180);
/// The released space at which the file is cut, which takes the file system a time in proportion.
const CUT_BYTES: u64 = 64 << 20;
/// A file is rebuilt in memory, and only if it holds no more than this.
const REBUILD_BYTES_MAX: u64 = 64 << 20;
/// The longest wait of a checkpoint for readers.
const READER_WAIT: Duration = Duration::from_millis(50);
const BUSY_WAIT: Duration = Duration::from_secs(5);
/// The pause after a scrub that found no space, or readers in its way.
const SCRUB_RETRY: Duration = Duration::from_secs(1);
/// Name in `meta` of the last entry of which nothing remains.
const SCRUBBED: &str = "hot.scrubbed";

/// Space management of one file, run by its writer thread.
pub(crate) struct Space {
    pub(crate) files: Files,
    /// `None` before the first step.
    is_tight: Option<bool>,
    is_shrinking: bool,
    step_time: Duration,
    /// Since the file began to shrink.
    slow_steps: u32,
    stepped_at: Instant,
    /// The entries up to which the file is to be scrubbed once they are purged.
    scrubs: BTreeSet<Lsn>,
    /// The last of them that is in no page any more, but may be in the write-ahead log.
    released: Option<Lsn>,
    scrub_at: Instant,
}

impl Space {
    pub(crate) fn new(files: Files) -> Self {
        Self {
            files,
            is_tight: None,
            is_shrinking: false,
            step_time: STEP_TIME,
            slow_steps: 0,
            stepped_at: Instant::now(),
            scrubs: BTreeSet::new(),
            released: None,
            scrub_at: Instant::now(),
        }
    }

    /// The time after which [`Space::step`] has more to do without another write.
    pub(crate) fn pause(&self) -> Option<Duration> {
        if self.is_shrinking {
            return Some(self.step_pause());
        }
        (!self.scrubs.is_empty()).then_some(SCRUB_RETRY)
    }

    fn step_pause(&self) -> Duration {
        let is_urgent = self.is_tight == Some(true) || !self.scrubs.is_empty();
        if is_urgent || self.slow_steps <= SLOW_STEPS_MAX {
            return Duration::ZERO;
        }
        SLOW_STEP_PAUSE
    }

    pub(crate) fn request_scrub(&mut self, lsn: Lsn) {
        self.scrubs.insert(lsn);
    }

    /// Does a bounded amount of work. A failure changes no data; the next purge tries again.
    pub(crate) fn step(&mut self, connection: &Connection, has_purged: bool) {
        if let Err(error) = self.try_step(connection, has_purged) {
            self.is_shrinking = false;
            if error != HotError::DiskFull {
                tracing::warn!(file = %self.files.main.display(), %error, "cannot shrink the file");
            }
        }
        if !self.is_shrinking {
            self.slow_steps = 0;
        }
    }

    fn try_step(&mut self, connection: &Connection, has_purged: bool) -> Result<(), HotError> {
        let is_tight = self.files.available_bytes() < TIGHT_BYTES;
        if Some(is_tight) != self.is_tight {
            let bytes = if is_tight { 0 } else { CHECKPOINT_BYTES };
            let pages = bytes / number(connection, "page_size")?;
            connection.pragma_update(None, "wal_autocheckpoint", pages.cast_signed())?;
            connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, is_tight)?;
            self.is_tight = Some(is_tight);
        }
        if is_tight && self.files.wal_bytes() > TIGHT_WAL_BYTES {
            self.checkpoint(connection)?;
        }
        if has_purged {
            if !is_tight {
                // Files of earlier releases have it. It costs each append a page.
                connection.execute_batch("DROP INDEX IF EXISTS heads_first_seq")?;
            }
            let free = number(connection, "freelist_count")?;
            self.is_shrinking |= is_tight || free > number(connection, "page_count")? / 5;
        }
        if self.is_shrinking && self.stepped_at.elapsed() >= self.step_pause() {
            self.is_shrinking = self.shrink(connection)?;
            let bytes = number(connection, "page_count")? * number(connection, "page_size")?;
            if !self.is_shrinking || self.files.main_bytes() > bytes + CUT_BYTES {
                self.checkpoint(connection)?;
            }
        }
        let has_scrubs = !self.scrubs.is_empty() && !self.is_shrinking;
        if has_scrubs && (has_purged || Instant::now() >= self.scrub_at) {
            self.scrub_at = Instant::now() + SCRUB_RETRY;
            self.scrub(connection)?;
        }
        Ok(())
    }

    /// Advances the scrub of entries that are purged by now.
    fn scrub(&mut self, connection: &Connection) -> Result<(), HotError> {
        let done = meta::lsn(connection, SCRUBBED)?;
        self.scrubs.retain(|lsn| Some(*lsn) > done);
        let last = meta::lsn(connection, meta::PURGED)?;
        let Some(&purged) = self.scrubs.iter().rfind(|lsn| Some(**lsn) <= last) else {
            return Ok(());
        };
        if self.released != Some(purged) {
            if !self.rebuild(connection)? && number(connection, "freelist_count")? > 0 {
                self.is_shrinking = self.shrink(connection)?;
                if number(connection, "freelist_count")? > 0 {
                    return Ok(());
                }
            }
            self.released = Some(purged);
        }
        if self.checkpoint(connection)? {
            meta::put(connection, SCRUBBED, &purged.0.to_le_bytes())?;
            self.scrubs.retain(|lsn| *lsn > purged);
        }
        Ok(())
    }

    /// Writes the file again without anything that was deleted; `false` if it is too large for that.
    fn rebuild(&self, connection: &Connection) -> Result<bool, HotError> {
        let pages = number(connection, "page_count")? - number(connection, "freelist_count")?;
        let bytes_max = REBUILD_BYTES_MAX.min(self.files.available_bytes() / 2);
        let fits = pages * number(connection, "page_size")? <= bytes_max;
        if fits {
            connection.execute_batch(
                "PRAGMA temp_store = MEMORY; PRAGMA auto_vacuum = INCREMENTAL; VACUUM",
            )?;
        }
        Ok(fits)
    }

    /// Releases some free pages; returns whether more are left.
    fn shrink(&mut self, connection: &Connection) -> Result<bool, HotError> {
        let free = number(connection, "freelist_count")?;
        if free == 0 {
            return Ok(false);
        }
        let available = self.files.available_bytes();
        if number(connection, "auto_vacuum")? == 0 {
            self.rebuild(connection)?;
            return Ok(false);
        }
        if self.slow_steps >= SLOW_STEPS_MAX && self.rebuild(connection)? {
            return Ok(false);
        }
        // Pages that are moved pass through the write-ahead log.
        let pages = ((available / 8).min(STEP_BYTES_MAX) / number(connection, "page_size")?).max(1);
        let (transaction, end) = (
            connection.unchecked_transaction()?,
            Instant::now() + self.step_time,
        );
        {
            let mut statement =
                connection.prepare(&format!("PRAGMA incremental_vacuum({pages})"))?;
            let mut released = statement.query([])?;
            while released.next()?.is_some() && Instant::now() < end {}
        }
        self.stepped_at = Instant::now();
        self.slow_steps += u32::from(self.stepped_at >= end);
        transaction.commit()?;
        Ok((1..free).contains(&number(connection, "freelist_count")?))
    }

    /// Moves the write-ahead log into the file and truncates both; `false` if space is short or readers are in the way.
    fn checkpoint(&self, connection: &Connection) -> Result<bool, HotError> {
        let bytes = number(connection, "page_count")? * number(connection, "page_size")?;
        if bytes.saturating_sub(self.files.main_bytes()) > self.files.available_bytes() {
            return Ok(false);
        }
        connection.busy_timeout(READER_WAIT)?;
        let is_busy = connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| {
            row.get::<_, bool>(0)
        });
        connection.busy_timeout(BUSY_WAIT)?;
        Ok(!is_busy?)
    }
}

fn number(connection: &Connection, pragma: &str) -> rusqlite::Result<u64> {
    connection.pragma_query_value(None, pragma, |row| row.get(0).map(i64::cast_unsigned))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Deletes the first of two rows, and takes one step more than may be slow. Each releases one page.
    fn shrink_slowly(path: &std::path::Path, kept_bytes: u64) -> (Connection, Space) {
        let connection = Connection::open(path).unwrap();
        let statements = format!(
            "PRAGMA auto_vacuum = INCREMENTAL; PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;
            CREATE TABLE log (payload);
            INSERT INTO log VALUES (zeroblob(30000000)), (zeroblob({kept_bytes}));
            DELETE FROM log WHERE rowid = 1"
        );
        connection.execute_batch(&statements).unwrap();
        let mut space = Space::new(Files::of(path));
        space.step_time = Duration::ZERO;
        space.step(&connection, true);
        for _ in 0..SLOW_STEPS_MAX {
            assert_eq!(space.pause(), Some(Duration::ZERO));
            space.step(&connection, false);
        }
        let kept = connection.query_row("SELECT length(payload) FROM log", [], |row| row.get(0));
        assert_eq!(kept, Ok(kept_bytes.cast_signed()));
        (connection, space)
    }

    #[test]
    fn file_that_shrinks_slowly_is_rebuilt() {
        let folder = tempfile::tempdir().unwrap();
        let (_connection, space) = shrink_slowly(&folder.path().join("shard.db"), 1 << 20);
        assert_eq!((space.pause(), space.slow_steps), (None, 0));
        assert!(space.files.main_bytes() + space.files.wal_bytes() < 2 << 20);
    }

    #[test]
    fn slow_steps_of_a_large_file_are_spaced_unless_a_deletion_waits() {
        let folder = tempfile::tempdir().unwrap();
        let (connection, mut space) =
            shrink_slowly(&folder.path().join("shard.db"), REBUILD_BYTES_MAX);
        assert_eq!(space.pause(), Some(SLOW_STEP_PAUSE));
        let free = || number(&connection, "freelist_count").unwrap();
        let before = free();
        space.stepped_at -= SLOW_STEP_PAUSE;
        space.step(&connection, false);
        assert_eq!(free(), before - 1);

        // A write during the pause.
        space.stepped_at += Duration::from_secs(3_600);
        space.step(&connection, false);
        assert_eq!(free(), before - 1);
        space.request_scrub(Lsn(1));
        space.step(&connection, false);
        assert_eq!((free(), space.pause()), (before - 2, Some(Duration::ZERO)));
    }
}
