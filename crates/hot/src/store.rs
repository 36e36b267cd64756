//! A shard file with its writer thread and a pool of read connections.

use std::path::Path;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

use bytes::Bytes;
use parking_lot::{Mutex, RecursiveRwLock};
use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode};
use watershed_schema::proto::BatchHeader;
use watershed_schema::{LogRecord, Lsn, Seq, Term};

use crate::file::Files;
use crate::space::Space;
use crate::writer::{Base, Done, Queue, Write};
use crate::{Damage, End, HotError, Outline, check, meta, outline, reader, writer};

/// "WSHD": marks the file as ours.
const APPLICATION_ID: i32 = 0x5753_4844;
const VERSION: i32 = 3;
/// Of a new file; those of earlier releases have 16 KiB. A small commit writes one to six pages.
const PAGE_BYTES: u32 = 4 << 10;
/// A write-ahead log that has grown beyond this is cut back when it is reused.
const WAL_BYTES_MAX: u32 = 32 << 20;

/// Heads have their own table: a lookup reads all of them (1.4 MB for a million events), and next to its
/// payload each would cost a page or two.
const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS log (
        lsn INTEGER PRIMARY KEY, term INTEGER NOT NULL, kind INTEGER NOT NULL, crc INTEGER NOT NULL, payload BLOB NOT NULL);
    CREATE TABLE IF NOT EXISTS heads (
        lsn INTEGER PRIMARY KEY, first_seq INTEGER NOT NULL, rows INTEGER NOT NULL, min_ts INTEGER NOT NULL,
        max_ts INTEGER NOT NULL, types INTEGER NOT NULL, head BLOB NOT NULL);
    CREATE TABLE IF NOT EXISTS meta (key TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;";

/// Options of a store.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Bytes that may wait for the disk.
    pub queue_bytes_max: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            queue_bytes_max: 64 * 1024 * 1024,
        }
    }
}

/// The extent and size of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stats {
    /// First event still here.
    pub first_seq: Seq,
    /// The next event's number.
    pub next_seq: Seq,
    /// Bytes of the file and its write-ahead log.
    pub bytes: u64,
}

/// One shard replica on disk. Cheap to clone; the last clone closes the file.
#[derive(Clone)]
pub struct Store {
    inner: Arc<Inner>,
}

struct Inner {
    files: Files,
    queue: Arc<Queue>,
    readers: Mutex<Vec<Connection>>,
    writer: Mutex<Option<JoinHandle<()>>>,
    /// Each use of the files holds it for reading.
    is_open: RecursiveRwLock<bool>,
}

impl Store {
    /// Opens or creates the file.
    ///
    /// # Errors
    /// [`HotError::Damaged`], [`HotError::Foreign`] if it has another format version, or a SQLite error.
    pub fn open(path: &Path, options: Options) -> Result<Self, HotError> {
        let (connection, end) = connect(path).map_err(|error| error.in_file(path))?;
        let queue = Arc::new(Queue::new(options.queue_bytes_max));
        let files = Files::of(path);
        let space = Space::new(&connection, files.clone());
        let of_thread = Arc::clone(&queue);
        let writer = std::thread::Builder::new()
            .name("hot-writer".to_owned())
            .spawn(move || {
                let write = || writer::run(connection, space, end, &of_thread);
                watershed_supervision::essential_thread("log-writer", write);
            })
            .map_err(|error| HotError::Sqlite(error.to_string()))?;
        let writer = Mutex::new(Some(writer));
        Ok(Self {
            inner: Arc::new(Inner {
                files,
                queue,
                readers: Mutex::default(),
                writer,
                is_open: RecursiveRwLock::new(true),
            }),
        })
    }

    /// Appends entries; `done` is called when they are durable. Calls are carried out in order.
    pub fn append(&self, records: Vec<LogRecord>, done: Done) {
        self.inner.queue.push(Write::Append(records), done);
    }

    /// Saves most small commits a page from now on. No release up to 0.1.3 may open the file afterwards.
    pub fn defer_heads(&self) {
        self.inner.queue.defer_heads();
    }

    /// Removes entries from `lsn` on, which conflict with a new leader's.
    pub fn truncate_from(&self, lsn: Lsn, done: Done) {
        self.inner.queue.push(Write::TruncateFrom(lsn), done);
    }

    /// Keeps a value beside the log, in order with the appends.
    pub fn put_meta(&self, key: &str, value: Bytes, done: Done) {
        self.inner
            .queue
            .push(Write::PutMeta(key.to_owned(), value), done);
    }

    /// Removes entries up to and including `lsn`; returns when that is durable.
    ///
    /// # Errors
    /// When the write fails.
    pub fn purge_upto_inclusive(&self, lsn: Lsn) -> Result<(), HotError> {
        let (sender, receiver) = mpsc::sync_channel(1);
        self.purge(lsn, Box::new(move |result| drop(sender.send(result))));
        receiver.recv().map_err(|_gone| HotError::Closed)?
    }

    /// Like [`Store::purge_upto_inclusive`], without waiting. Later writes may be done first, and the
    /// oldest entries go first.
    pub fn purge(&self, lsn: Lsn, done: Done) {
        self.inner.queue.push(Write::PurgeUpto(lsn), done);
    }

    /// Removes all remains of the entries up to and including `lsn` from the files, as soon as they
    /// are purged. The request is not durable; repeating one that was carried out costs nothing.
    pub fn scrub(&self, lsn: Lsn) {
        self.inner.queue.push(Write::Scrub(lsn), Box::new(drop));
    }

    /// Has `remove` called before each scrub ends, to delete other copies of the entries.
    pub fn on_scrub(&self, remove: impl Fn() -> std::io::Result<()> + Send + Sync + 'static) {
        self.inner.files.on_scrub.get_or_init(|| Box::new(remove));
    }

    /// The first damage that a read or a write has met.
    #[must_use]
    pub fn damage(&self) -> Option<&Damage> {
        self.inner.files.damage.get()
    }

    /// Checks the whole file. Returns the number of its first entry, if it has one.
    ///
    /// # Errors
    /// [`HotError::Damaged`].
    pub fn verify(&self) -> Result<Option<Lsn>, HotError> {
        self.read(check::everything)
    }

    /// Closes the files for all clones, so that they can be moved. Waits for queued writes and running reads.
    pub fn close(&self) {
        *self.inner.is_open.write() = false;
        self.inner.join_writer();
        self.readers().clear();
    }

    /// Free space on its disk.
    #[must_use]
    pub fn available_bytes(&self) -> u64 {
        self.inner.files.available_bytes()
    }

    /// Installs a snapshot in one transaction: removes entries up to and including `base.lsn`, continues
    /// numbering at `base.next_seq` and stores `values`. Later entries stay if their numbers fit; otherwise
    /// the result is [`HotError::Invalid`].
    pub fn install(&self, base: Base, values: Vec<(String, Bytes)>, done: Done) {
        self.inner.queue.push(Write::Install(base, values), done);
    }

    /// The sequence number of the first event after the entry `lsn`, which is stored or was the last one
    /// purged.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn next_seq_after(&self, lsn: Lsn) -> Result<Seq, HotError> {
        self.read(|connection| reader::next_seq_after(connection, lsn))
    }

    /// A value kept beside the log.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn meta(&self, key: &str) -> Result<Option<Bytes>, HotError> {
        self.read(|connection| meta::get(connection, key))
    }

    /// Entries `[from, to)`, up to `bytes_max` of payload, at least one.
    ///
    /// # Errors
    /// [`HotError::Damaged`] for a wrong checksum.
    pub fn records(
        &self,
        from: Lsn,
        to_exclusive: Lsn,
        bytes_max: usize,
    ) -> Result<Vec<LogRecord>, HotError> {
        self.read(|connection| reader::records(connection, from, to_exclusive, bytes_max))
    }

    /// Some consecutive appends from the entry `from` on, whose events are all before `end`.
    ///
    /// # Errors
    /// [`HotError::Damaged`] for a wrong checksum.
    pub fn outlines(&self, from: Lsn, end: Seq) -> Result<Vec<Outline>, HotError> {
        self.read(|connection| outline::outlines(connection, from, end))
    }

    /// The exclusive end and the term of some appends of one term with which `[from, to)` begins.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn run_of_appends(&self, from: Lsn, to: Lsn) -> Result<Option<(Lsn, Term)>, HotError> {
        self.read(|connection| outline::run_of_appends(connection, from, to))
    }

    /// Position of the last entry.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn last(&self) -> Result<Option<(Lsn, Term)>, HotError> {
        self.read(reader::last)
    }

    /// Batches of the log that may match.
    ///
    /// # Errors
    /// [`HotError::Trimmed`] when `from_seq` is no longer here, [`HotError::Damaged`] for a wrong checksum.
    pub fn scan(&self, request: &crate::ScanRequest) -> Result<crate::ScanPage, HotError> {
        self.read(|connection| reader::scan(connection, request))
    }

    /// Headers of batches that may match, with the number of their first event; no payload is read.
    ///
    /// # Errors
    /// [`HotError::Trimmed`] when `from_seq` is no longer here, [`HotError::Damaged`] for a wrong checksum.
    pub fn heads(&self, request: &crate::ScanRequest) -> Result<Vec<(Seq, BatchHeader)>, HotError> {
        self.read(|connection| reader::heads(connection, request))
    }

    /// The extent and size of the store.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn stats(&self) -> Result<Stats, HotError> {
        let (first_seq, next_seq) = self.read(|connection| {
            Ok((
                reader::first_seq(connection)?,
                reader::next_seq(connection)?,
            ))
        })?;
        Ok(Stats {
            first_seq,
            next_seq,
            bytes: self.bytes(),
        })
    }

    /// The size of the file and its write-ahead log.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.inner.files.main_bytes() + self.inner.files.wal_bytes()
    }

    /// Checks that the store's path still leads to the files that it has open.
    ///
    /// # Errors
    /// [`HotError::Gone`].
    pub fn check_files(&self) -> Result<(), HotError> {
        let is_open = self.inner.is_open.read();
        if *is_open {
            self.inner.files.check()
        } else {
            Ok(())
        }
    }

    fn read<T>(
        &self,
        with: impl FnOnce(&Connection) -> Result<T, HotError>,
    ) -> Result<T, HotError> {
        let (is_open, files) = (self.inner.is_open.read(), &self.inner.files);
        if !*is_open {
            return Err(HotError::Closed);
        }
        let pooled = self.readers().pop();
        let connection = pooled.map_or_else(|| reader::open(&files.main), Ok);
        let connection = connection.map_err(|error| files.noted(error))?;
        // One snapshot for all statements: a purge between two of them would hide events.
        let result = connection
            .unchecked_transaction()
            .map_err(HotError::from)
            .and_then(|snapshot| with(&snapshot));
        self.readers().push(connection);
        result.map_err(|error| files.noted(error))
    }

    fn readers(&self) -> parking_lot::MutexGuard<'_, Vec<Connection>> {
        self.inner.readers.lock()
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.join_writer();
    }
}

impl Inner {
    fn join_writer(&self) {
        self.queue.close();
        let writer = self.writer.lock().take();
        if writer.is_some_and(|writer| {
            writer.thread().id() != std::thread::current().id() && writer.join().is_err()
        }) {
            tracing::error!("the writer thread of a shard panicked");
        }
    }
}

/// Whether the database is empty; an error if it is neither empty nor a shard file.
pub(crate) fn is_new(connection: &Connection) -> Result<bool, HotError> {
    let number = |name| connection.pragma_query_value(None, name, |row| row.get::<_, i32>(0));
    let foreign = |error: rusqlite::Error| match error.sqlite_error_code() {
        // A full disk says nothing about the file.
        Some(ErrorCode::SystemIoFailure | ErrorCode::DiskFull) => {
            HotError::Sqlite(format!("{error}; check the disk and its free space first"))
        }
        Some(ErrorCode::Unknown) => HotError::damage(error.to_string()),
        _ => error.into(),
    };
    let (id, version) = (
        number("application_id").map_err(foreign)?,
        number("user_version").map_err(foreign)?,
    );
    let tables: i64 = connection
        .query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0))
        .map_err(foreign)?;
    let new = (id, version, tables) == (0, 0, 0);
    if !new && id != APPLICATION_ID {
        return Err(HotError::damage(format!(
            "its application id is {id:#x}, expected {APPLICATION_ID:#x}"
        )));
    }
    if !new && version != VERSION {
        return Err(HotError::Foreign(format!(
            "its version is {version}, expected {VERSION}"
        )));
    }
    Ok(new)
}

/// Opens a file that is not damaged at its end, and leaves one that is as it was.
fn connect(path: &Path) -> Result<(Connection, End), HotError> {
    if !path.exists() {
        crate::forget_end(path)?;
    } else if let Some(wal) = check::before_opening(path)? {
        // A killed process may have left a commit that is not synced. No later one may precede it on the disk.
        wal.file.sync_all()?;
    }
    let connection = Connection::open(path)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    let is_new = is_new(&connection)?;
    let end = check::end(&connection, path, is_new)?;
    prepare(&connection, is_new)?;
    Ok((connection, end))
}

/// Writes nothing to an existing file, so that it opens on a full disk.
fn prepare(connection: &Connection, is_new: bool) -> Result<(), HotError> {
    if is_new {
        connection.pragma_update(None, "page_size", PAGE_BYTES)?;
        connection.pragma_update(None, "auto_vacuum", "INCREMENTAL")?;
    }
    connection.pragma_update(None, "journal_mode", "WAL")?;
    connection.pragma_update(None, "synchronous", "FULL")?;
    // On macOS, a plain fsync leaves the data in the drive's cache.
    connection.pragma_update(None, "fullfsync", "ON")?;
    // Zeroes deleted rows in pages that are written anyway.
    connection.pragma_update(None, "secure_delete", "FAST")?;
    connection.pragma_update(None, "journal_size_limit", WAL_BYTES_MAX)?;
    if is_new {
        let transaction = connection.unchecked_transaction()?;
        transaction.execute_batch(TABLES)?;
        transaction.pragma_update(None, "application_id", APPLICATION_ID)?;
        transaction.pragma_update(None, "user_version", VERSION)?;
        transaction.commit()?;
    }
    Ok(())
}
