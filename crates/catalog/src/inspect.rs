//! Lists the tables of a catalog file without changing anything on disk.

use std::collections::BTreeMap;
use std::path::Path;

use iceberg::Result;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode, OpenFlags};

use crate::db::{all, first, refuse_foreign, repeated};

/// With `readonly_shm` and a log of this size, SQLite retries for ten seconds and fails.
const WAL_HEADER_BYTES: u64 = 32;

/// Returns the current metadata location of each table in a namespace, by table name. A missing or
/// empty file has no tables.
///
/// # Errors
/// When the file is damaged or is not a catalog.
pub fn inspect(path: &Path, catalog: &str, namespace: &str) -> Result<BTreeMap<String, String>> {
    match std::fs::metadata(path) {
        Ok(file) if file.len() == 0 => return Ok(BTreeMap::new()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(BTreeMap::new()),
        _ => {}
    }
    // While another node changes the index of the WAL, a reader that cannot write to it is refused.
    let db = repeated(ErrorCode::ReadOnly, || {
        let db = open_untouched(path)?;
        db.execute_batch("BEGIN")?;
        db.query_row("SELECT count(*) FROM sqlite_schema", [], |_| Ok(()))?;
        Ok(db)
    })?;
    refuse_foreign(&db)?;
    let exists = "SELECT 1 FROM sqlite_schema WHERE name = 'iceberg_tables'";
    if first(&db, exists, [], |_| Ok(()))?.is_none() {
        return Ok(BTreeMap::new());
    }
    let sql = "SELECT table_name, metadata_location FROM iceberg_tables
               WHERE catalog_name = ?1 AND table_namespace = ?2 AND metadata_location IS NOT NULL";
    let tables = all(&db, sql, [catalog, namespace], |row| {
        Ok((row.get(0)?, row.get(1)?))
    })?;
    Ok(tables.into_iter().collect())
}

/// Opens a database without creating or changing any file, which a plain read-only connection does
/// in WAL mode: <https://sqlite.org/wal.html#read_only_databases>.
fn open_untouched(path: &Path) -> rusqlite::Result<Connection> {
    let name = path.to_string_lossy();
    let bytes = |suffix| std::fs::metadata(format!("{name}{suffix}")).map_or(0, |file| file.len());
    let (parameter, locking) = match (bytes("-wal") > WAL_HEADER_BYTES, bytes("-shm") > 0) {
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
