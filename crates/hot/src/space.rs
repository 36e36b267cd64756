//! Returns free pages to the file system, and keeps checkpoints from filling the disk.
//!
//! Under steady load new entries reuse the pages that trimming frees, and nothing happens here. When
//! more than a fifth of the file is free, it shrinks in small steps between writes. For each page,
//! SQLite may search all free ones, so gigabytes can take minutes. After many slow steps the file is
//! therefore rebuilt, or if it is too large for that, the steps are spaced. The released
//! end of the file is cut off in steps too.
//!
//! A checkpoint needs space for a second copy of the write-ahead log, and one that fails keeps the
//! space it has taken. On a nearly full disk the log is therefore kept short, and a checkpoint runs
//! only if it fits.
//!
//! Purged rows stay in free pages and in the write-ahead log. After a deletion the file is therefore
//! scrubbed: it is rebuilt, or if it is too large for that, all free pages are released. A
//! scrub ends when their space is cut off and the write-ahead log is truncated.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rusqlite::Connection;
use rusqlite::config::DbConfig;
use watershed_schema::Lsn;

use crate::file::Files;
use crate::meta::SCRUBBED;
use crate::truncate::{self, CUT_BYTES};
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
/// Appends wait for a whole rebuild, so this many slow steps come first.
const SLOW_STEPS_MAX: u32 = 500;
/// The pause after each further step, unless a deletion or a full disk waits for it.
const SLOW_STEP_PAUSE: Duration = Duration::from_millis(180);
/// A file is rebuilt in memory, and only if it holds no more than this.
const REBUILD_BYTES_MAX: u64 = 64 << 20;
/// The longest wait of a checkpoint for readers.
const READER_WAIT: Duration = Duration::from_millis(50);
const BUSY_WAIT: Duration = Duration::from_secs(5);
/// The pause after a scrub or a cut that found no space, or readers in its way.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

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
    /// When the next part of the released space is cut off.
    cut_at: Option<Instant>,
    /// The entries up to which the file is to be scrubbed once they are purged.
    scrubs: BTreeSet<Lsn>,
    /// The last of them that is in no page any more, but may be in the write-ahead log.
    released: Option<Lsn>,
    scrub_at: Instant,
}

impl Space {
    pub(crate) fn new(connection: &Connection, files: Files) -> Self {
        truncate::limit(connection);
        Self {
            files,
            is_tight: None,
            is_shrinking: false,
            step_time: STEP_TIME,
            slow_steps: 0,
            stepped_at: Instant::now(),
            cut_at: None,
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
        (self.cut_at.map(|at| at.duration_since(Instant::now())))
            .or((!self.scrubs.is_empty()).then_some(RETRY_PAUSE))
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
            (self.is_shrinking, self.cut_at) = (false, None);
            let error = self.files.noted(error);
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
            // A restart or a failure may have interrupted the cuts.
            if self.released_bytes(connection)? > 0 {
                self.cut_at.get_or_insert_with(Instant::now);
            }
        }
        if self.is_shrinking && self.stepped_at.elapsed() >= self.step_pause() {
            self.is_shrinking = self.shrink(connection)?;
            if !self.is_shrinking || self.released_bytes(connection)? + STEP_BYTES_MAX > CUT_BYTES {
                self.cut_at.get_or_insert_with(Instant::now);
            }
        }
        if self.cut_at.is_some_and(|at| at <= Instant::now()) {
            self.cut(connection)?;
        }
        let has_scrubs = !self.scrubs.is_empty() && !self.is_shrinking && self.cut_at.is_none();
        if has_scrubs && (has_purged || Instant::now() >= self.scrub_at) {
            self.scrub_at = Instant::now() + RETRY_PAUSE;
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
        if self.cut(connection)? {
            self.files.on_scrub.get().map_or(Ok(()), |call| call())?;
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

    /// The length of the file after its last page, if it can be cut in steps.
    fn released_bytes(&self, connection: &Connection) -> Result<u64, HotError> {
        if number(connection, "auto_vacuum")? == 0 {
            return Ok(0);
        }
        Ok((self.files.main_bytes()).saturating_sub(page_bytes(connection)?))
    }

    /// Cuts off some released space; `true` if none is left and the write-ahead log is empty.
    fn cut(&mut self, connection: &Connection) -> Result<bool, HotError> {
        let is_empty = self.checkpoint(connection)?;
        self.cut_at = None;
        if self.released_bytes(connection)? == 0 {
            return Ok(is_empty);
        }
        if is_empty {
            // The next checkpoint cuts the file only if a transaction has released a page.
            let transaction = connection.unchecked_transaction()?;
            connection.execute_batch(
                "INSERT INTO meta SELECT 'hot.spare', zeroblob(page_size) FROM pragma_page_size;
                DELETE FROM meta WHERE key = 'hot.spare'",
            )?;
            connection.pragma(None, "incremental_vacuum", 1, |_| Ok(()))?;
            transaction.commit()?;
        }
        self.cut_at = Some(
            Instant::now()
                + if is_empty {
                    Duration::ZERO
                } else {
                    RETRY_PAUSE
                },
        );
        Ok(false)
    }

    /// Moves the write-ahead log into the file and truncates it; `false` if space is short or readers are in the way.
    fn checkpoint(&self, connection: &Connection) -> Result<bool, HotError> {
        let bytes = page_bytes(connection)?;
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

fn page_bytes(connection: &Connection) -> rusqlite::Result<u64> {
    Ok(number(connection, "page_count")? * number(connection, "page_size")?)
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
            CREATE TABLE log (payload); CREATE TABLE meta (key PRIMARY KEY, value) WITHOUT ROWID;
            INSERT INTO log VALUES (zeroblob(80000000)), (zeroblob({kept_bytes}));
            DELETE FROM log WHERE rowid = 1"
        );
        connection.execute_batch(&statements).unwrap();
        let mut space = Space::new(&connection, Files::of(path));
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

    /// Appends a row before each step. No step cuts more than its share, and no scrub ends before the last.
    fn assert_is_cut_in_steps(connection: &Connection, space: &mut Space) {
        assert!(space.files.main_bytes() > 2 * CUT_BYTES);
        let mut rows = 1;
        while space.pause().is_some() {
            assert!(rows < 10);
            assert_eq!(meta::lsn(connection, SCRUBBED), Ok(None));
            let before = space.files.main_bytes();
            (connection.execute_batch("INSERT INTO log VALUES (randomblob(20000))")).unwrap();
            rows += 1;
            space.step(connection, false);
            assert!(space.files.main_bytes() + CUT_BYTES >= before);
        }
        assert!(space.files.main_bytes() + space.files.wal_bytes() < 2 << 20);
        let check = "SELECT *, (SELECT count(*) FROM log) FROM pragma_integrity_check";
        let found = connection.query_row(check, [], |row| row.try_into());
        assert_eq!(found, Ok(("ok".to_owned(), rows)));
    }

    #[test]
    fn file_that_shrinks_slowly_is_rebuilt_and_cut_in_steps() {
        let folder = tempfile::tempdir().unwrap();
        let (connection, mut space) = shrink_slowly(&folder.path().join("shard.db"), 1 << 20);
        assert_eq!(space.slow_steps, 0);
        assert_is_cut_in_steps(&connection, &mut space);
    }

    #[test]
    fn cuts_go_on_after_a_restart_and_a_scrub_waits_for_them() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("shard.db");
        drop(shrink_slowly(&path, 1 << 20));
        let connection = Connection::open(&path).unwrap();
        meta::put(&connection, meta::PURGED, &1_u64.to_le_bytes()).unwrap();
        let mut space = Space::new(&connection, Files::of(&path));
        space.request_scrub(Lsn(1));
        space.step(&connection, true);
        assert_is_cut_in_steps(&connection, &mut space);
        assert_eq!(meta::lsn(&connection, SCRUBBED), Ok(Some(Lsn(1))));
    }

    #[test]
    fn cuts_pause_for_a_reader() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("shard.db");
        let (connection, mut space) = shrink_slowly(&path, 1 << 20);
        let reader = Connection::open(&path).unwrap();
        reader.execute_batch("BEGIN").unwrap();
        meta::get(&reader, SCRUBBED).unwrap();
        let start = Instant::now();
        space.step(&connection, false);
        assert!(space.cut_at >= Some(start + RETRY_PAUSE));
        drop(reader);
        space.cut_at = Some(start);
        assert_is_cut_in_steps(&connection, &mut space);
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
