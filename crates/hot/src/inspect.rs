//! Reads a shard file without changing anything on disk, also while a node has it open.

use std::path::Path;

use bytes::Bytes;
use prost::Message as _;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags, OptionalExtension as _};
use watershed_schema::proto::Archived;
use watershed_schema::{EntryKind, Lsn, Seq};

use crate::{HotError, check, meta, reader, store, wal};

/// The state of a shard file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The sequence number of the next event.
    pub next_seq: Seq,
    /// The position below which events were committed to a lake.
    pub archived: Seq,
}

/// Summarises a shard file; `None` if it is missing or has never held an entry.
///
/// # Errors
/// When the file is damaged or is not a shard file.
pub fn inspect(path: &Path) -> Result<Option<Summary>, HotError> {
    summary(path).map_err(|error| error.in_file(path))
}

fn summary(path: &Path) -> Result<Option<Summary>, HotError> {
    let Some(connection) = open(path)? else {
        return Ok(None);
    };
    if reader::last(&connection)?.is_none() && meta::get(&connection, meta::FIRST_SEQ)?.is_none() {
        return Ok(None);
    }
    let last = "SELECT payload FROM heads CROSS JOIN log USING (lsn)
                WHERE rows = 0 AND kind = ?1 ORDER BY heads.lsn DESC LIMIT 1";
    let last: Option<Vec<u8>> = connection
        .query_row(last, [EntryKind::Archived as u8], |row| row.get(0))
        .optional()?;
    let last = last
        .and_then(|payload| Archived::decode(&*payload).ok())
        .unwrap_or_default();
    Ok(Some(Summary {
        next_seq: reader::next_seq(&connection)?,
        archived: reader::first_seq(&connection)?.max(Seq(last.to_seq_exclusive)),
    }))
}

/// Checks all of a log that no node has open. Returns the number of its first entry, if it has one.
///
/// # Errors
/// When the file is damaged or is not a shard file.
pub fn verify(path: &Path) -> Result<Option<Lsn>, HotError> {
    if !path.exists() {
        return Ok(None);
    }
    let verify = || {
        check::before_opening(path)?;
        let connection = open_untouched(path)?;
        let is_new = store::is_new(&connection)?;
        check::end(&connection, path, is_new)?;
        if is_new {
            return Ok(None);
        }
        check::everything(&connection)
    };
    verify().map_err(|error| error.in_file(path))
}

/// Reads a value that is kept beside the log.
///
/// # Errors
/// When the file is damaged or is not a shard file.
pub fn read_meta(path: &Path, key: &str) -> Result<Option<Bytes>, HotError> {
    let read = || open(path)?.map_or(Ok(None), |connection| meta::get(&connection, key));
    read().map_err(|error| error.in_file(path))
}

fn open(path: &Path) -> Result<Option<Connection>, HotError> {
    match std::fs::metadata(path) {
        Ok(file) if file.len() == 0 => return Ok(None),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        _ => {}
    }
    let connection = open_untouched(path)?;
    Ok((!store::is_new(&connection)?).then_some(connection))
}

/// Opens a database without creating or changing any file, which a plain read-only connection does
/// in WAL mode: <https://sqlite.org/wal.html#read_only_databases>.
fn open_untouched(path: &Path) -> rusqlite::Result<Connection> {
    let name = path.to_string_lossy();
    let bytes = |suffix| std::fs::metadata(format!("{name}{suffix}")).map_or(0, |file| file.len());
    // With `readonly_shm` and a log that is only a header, SQLite retries for ten seconds and fails.
    let has_frames = bytes("-wal") > wal::HEADER_BYTES as u64;
    let (parameter, locking) = match (has_frames, bytes("-shm") > 0) {
        (false, _) => ("immutable=1", "NORMAL"),
        (true, true) => ("readonly_shm=1", "NORMAL"),
        (true, false) => ("vfs=unix-none", "EXCLUSIVE"),
    };
    let escaped: String = name.bytes().map(|byte| format!("%{byte:02X}")).collect();
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
    let connection = Connection::open_with_flags(format!("file:{escaped}?{parameter}"), flags)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    connection.pragma_update(None, "locking_mode", locking)?;
    Ok(connection)
}
