//! The table of small values beside the log.

use bytes::Bytes;
use rusqlite::{Connection, OptionalExtension as _, params};
use watershed_schema::Lsn;

use crate::HotError;

/// Name in `meta` of the first number that is still here.
pub(crate) const FIRST_SEQ: &str = "hot.first_seq";
/// Name in `meta` of the last entry that was purged. Earlier releases did not keep it.
pub(crate) const PURGED: &str = "hot.purged";
/// Name in `meta` of the last entry of which nothing remains.
pub(crate) const SCRUBBED: &str = "hot.scrubbed";

pub(crate) fn get(connection: &Connection, key: &str) -> Result<Option<Bytes>, HotError> {
    let value = connection
        .prepare_cached("SELECT value FROM meta WHERE key = ?1")?
        .query_row([key], |row| row.get::<_, Vec<u8>>(0));
    Ok(value.optional()?.map(Bytes::from))
}

/// An entry's number that is kept in `meta`.
pub(crate) fn lsn(connection: &Connection, key: &str) -> Result<Option<Lsn>, HotError> {
    let kept = get(connection, key)?;
    Ok(kept.and_then(|bytes| Some(Lsn(u64::from_le_bytes(*bytes.first_chunk()?)))))
}

pub(crate) fn put(connection: &Connection, key: &str, value: &[u8]) -> Result<(), HotError> {
    let mut statement =
        connection.prepare_cached("INSERT OR REPLACE INTO meta (key, value) VALUES (?1, ?2)")?;
    statement.execute(params![key, value])?;
    Ok(())
}
