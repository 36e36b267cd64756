//! Looks for damage: in the files before SQLite opens them, and in all that an open one holds.

use std::path::Path;

use rusqlite::{Connection, ErrorCode};
use watershed_schema::Lsn;

use crate::file::wal_of;
use crate::wal::Wal;
use crate::{End, HotError, ScanRequest, reader};

/// Bytes of entries that [`everything`] holds in memory.
const STEP_BYTES: usize = 4 << 20;

/// Fails if SQLite would silently drop commits. Returns the write-ahead log, if there is one.
pub(crate) fn before_opening(path: &Path) -> Result<Option<Wal>, HotError> {
    let wal = Wal::open(&wal_of(path))?;
    if let Some(reason) = wal.as_ref().map(Wal::damage).transpose()?.flatten() {
        return Err(HotError::damage(reason).in_file(&wal_of(path)));
    }
    // SQLite would delete the write-ahead log. It writes the first page before it creates one.
    let has_held = wal.is_some() || End::noted(path).is_some_and(|end| end != End::EMPTY);
    if has_held && path.metadata().is_ok_and(|file| file.len() == 0) {
        return Err(HotError::damage("it is empty, but had entries").in_file(path));
    }
    Ok(wal)
}

/// The end of the log, unless the file lacks a table, a column or its last entries.
pub(crate) fn end(connection: &Connection, path: &Path, is_new: bool) -> Result<End, HotError> {
    const COLUMNS: &str = "SELECT log.lsn, term, kind, crc, payload, heads.lsn, first_seq, rows,
        min_ts, max_ts, types, head, key, value FROM log, heads, meta";
    if is_new {
        return End::EMPTY.check(path).map(|()| End::EMPTY);
    }
    if let Err(error) = connection.prepare(COLUMNS) {
        return Err(match error.sqlite_error_code() {
            None | Some(ErrorCode::Unknown) => HotError::damage("a table or column is missing"),
            Some(_) => error.into(),
        });
    }
    let end = End::of(connection)?;
    end.check(path).map(|()| end)
}

/// Checks the pages, every entry and every head. Returns the first entry's number.
pub(crate) fn everything(connection: &Connection) -> Result<Option<Lsn>, HotError> {
    let pages: String = connection.query_row("PRAGMA quick_check(1)", [], |row| row.get(0))?;
    if pages != "ok" {
        return Err(HotError::damage(pages.lines().last().unwrap_or_default()));
    }
    let (mut first, mut next) = (None, Lsn(0));
    loop {
        let records = reader::records(connection, next, reader::END, STEP_BYTES)?;
        if records.is_empty() {
            break;
        }
        for record in records {
            if *first.get_or_insert(record.lsn) != record.lsn && record.lsn != next {
                return Err(HotError::damage(format!("entry {next} is missing")));
            }
            next = Lsn(record.lsn.0 + 1);
        }
    }
    let all = ScanRequest::from(reader::first_seq(connection)?);
    reader::appends(connection, &all, |_| Ok(true))?;
    Ok(first)
}
