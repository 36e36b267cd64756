//! The SQLite connection and schema. Blocking calls run off the async threads.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use iceberg::{Error, ErrorKind, Result};
use parking_lot::Mutex;
use rusqlite::{Connection, ErrorCode, OptionalExtension, Params, Row};

const BUSY: Duration = Duration::from_secs(10);
const BUSY_AGAIN: Duration = Duration::from_millis(10);

/// A checkpoint after each commit keeps the main file current even if its write-ahead log is lost.
const LAYOUT: &str = "
PRAGMA synchronous = FULL;
PRAGMA fullfsync = ON;
PRAGMA wal_autocheckpoint = 1;
CREATE TABLE IF NOT EXISTS iceberg_tables (
    catalog_name VARCHAR(255) NOT NULL,
    table_namespace VARCHAR(255) NOT NULL,
    table_name VARCHAR(255) NOT NULL,
    metadata_location VARCHAR(1000),
    previous_metadata_location VARCHAR(1000),
    iceberg_type VARCHAR(5),
    PRIMARY KEY (catalog_name, table_namespace, table_name));
CREATE TABLE IF NOT EXISTS iceberg_namespace_properties (
    catalog_name VARCHAR(255) NOT NULL,
    namespace VARCHAR(255) NOT NULL,
    property_key VARCHAR(255) NOT NULL,
    property_value VARCHAR(1000) NOT NULL,
    PRIMARY KEY (catalog_name, namespace, property_key));";

/// A check that runs before each use of the catalog file, for example that it is still mounted.
pub type Guard = Arc<dyn Fn() -> std::io::Result<()> + Send + Sync>;

/// The connection to the file, shared by all clones.
#[derive(Clone, Default)]
pub(crate) struct Db {
    connection: Arc<Mutex<Option<Connection>>>,
    pub(crate) guard: Option<Guard>,
}

impl std::fmt::Debug for Db {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Db").finish_non_exhaustive()
    }
}

impl Db {
    /// Opens or creates the file, replacing any earlier connection.
    pub(crate) async fn connect(&self, path: &Path) -> Result<()> {
        let (path, shared) = (path.to_owned(), Arc::clone(&self.connection));
        off_thread(move || {
            let mut shared = shared.lock();
            *shared = None;
            let connection = Connection::open(path).map_err(|e| broken(&e))?;
            connection.busy_timeout(BUSY).map_err(|e| broken(&e))?;
            refuse_foreign(&connection)?;
            begin_wal(&connection)?;
            connection.execute_batch(LAYOUT).map_err(|e| broken(&e))?;
            *shared = Some(connection);
            Ok(())
        })
        .await
    }

    /// Runs `work` in one immediate transaction; an error rolls it back.
    pub(crate) async fn write<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Connection) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.read(|connection| {
            let behavior = rusqlite::TransactionBehavior::Immediate;
            let transaction = rusqlite::Transaction::new_unchecked(connection, behavior)
                .map_err(|e| broken(&e))?;
            let done = work(&transaction)?;
            transaction.commit().map_err(|e| broken(&e))?;
            Ok(done)
        })
        .await
    }

    /// Runs a query.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Connection) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let db = self.clone();
        off_thread(move || {
            let refused = |reason: String| Error::new(ErrorKind::PreconditionFailed, reason);
            if let Some(guard) = &db.guard {
                guard().map_err(|error| refused(error.to_string()))?;
            }
            match &*db.connection.lock() {
                Some(connection) => work(connection),
                None => Err(refused("the catalog file is not open".to_owned())),
            }
        })
        .await
    }
}

/// Nodes that share a new file may open it at the same moment. SQLite does not wait for the others here, whatever its busy
/// timeout: <https://sqlite.org/c3ref/busy_handler.html>.
fn begin_wal(connection: &Connection) -> Result<()> {
    let switch = || connection.pragma_update(None, "journal_mode", "WAL");
    repeated(ErrorCode::DatabaseBusy, switch)
}

/// Waits out an error that another process causes, and for which SQLite calls no busy handler.
pub(crate) fn repeated<T>(code: ErrorCode, work: impl Fn() -> rusqlite::Result<T>) -> Result<T> {
    let end = Instant::now() + BUSY;
    loop {
        match work() {
            Err(error) if error.sqlite_error_code() == Some(code) && Instant::now() < end => {
                std::thread::sleep(BUSY_AGAIN);
            }
            done => return done.map_err(|e| broken(&e)),
        }
    }
}

/// Refuses another program's database. One of our two tables is enough: its creator may have crashed before
/// the second.
pub(crate) fn refuse_foreign(connection: &Connection) -> Result<()> {
    let sql = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*'";
    let tables: Vec<String> = all(connection, sql, [], |row| row.get(0))?;
    let ours = |name: &String| {
        matches!(
            name.as_str(),
            "iceberg_tables" | "iceberg_namespace_properties"
        )
    };
    if tables.is_empty() || tables.iter().any(ours) {
        return Ok(());
    }
    Err(Error::new(
        ErrorKind::DataInvalid,
        format!(
            "catalog file: is another database, with tables {}",
            tables.join(", ")
        ),
    ))
}

async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|e| Error::new(ErrorKind::Unexpected, "catalog thread died").with_source(e))?
}

/// Rows changed.
pub(crate) fn execute(db: &Connection, sql: &str, params: impl Params) -> Result<usize> {
    db.execute(sql, params).map_err(|e| broken(&e))
}

/// The first row, if any.
pub(crate) fn first<T>(
    db: &Connection,
    sql: &str,
    params: impl Params,
    read: impl FnOnce(&Row<'_>) -> rusqlite::Result<T>,
) -> Result<Option<T>> {
    db.query_row(sql, params, read)
        .optional()
        .map_err(|e| broken(&e))
}

/// All rows.
pub(crate) fn all<T>(
    db: &Connection,
    sql: &str,
    params: impl Params,
    read: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
) -> Result<Vec<T>> {
    let mut statement = db.prepare(sql).map_err(|e| broken(&e))?;
    let rows = statement.query_map(params, read).map_err(|e| broken(&e))?;
    rows.collect::<rusqlite::Result<Vec<T>>>()
        .map_err(|e| broken(&e))
}

pub(crate) fn broken(error: &rusqlite::Error) -> Error {
    let advice = match error.sqlite_error_code() {
        Some(ErrorCode::DatabaseCorrupt) => {
            ": move it away, and start once with the setting adopt_lake=true"
        }
        _ => "",
    };
    let message = format!("catalog file: {error}{advice}");
    Error::new(ErrorKind::Unexpected, message)
}
