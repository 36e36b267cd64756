//! The trait for a replica's disk.

use std::io;

use bytes::Bytes;
use watershed_schema::{LogRecord, Lsn, Seq, Term};

/// Called once, when a write is durable or has failed.
pub type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

/// A replica's log on disk. Writes are carried out in the order of the calls.
pub trait ReplicaStore: Send + Sync + 'static {
    /// Appends entries; MUST call `done` only when they survive a power cut.
    fn append(&self, records: Vec<LogRecord>, done: Done);

    /// Removes entries from `lsn` on.
    fn truncate_from(&self, lsn: Lsn, done: Done);

    /// Stores a small value beside the log; it is durable when `done` is called.
    fn put_meta(&self, key: &str, value: Bytes, done: Done);

    /// Removes entries up to and with `lsn_inclusive`.
    ///
    /// # Errors
    /// When the disk fails.
    fn purge_upto(&self, lsn_inclusive: Lsn) -> io::Result<()>;

    /// Like [`Self::purge_upto`], but it may return first, and go on between later writes.
    ///
    /// # Errors
    /// When the disk fails. A later write may report that instead.
    fn begin_purge(&self, lsn_inclusive: Lsn) -> io::Result<()> {
        self.purge_upto(lsn_inclusive)
    }

    /// Restarts the log after a snapshot. In one step, durable when `done` is called: entries up to and including
    /// `base.lsn` are gone, the first event behind it has the number `base.next_seq`, and `values` are kept beside
    /// the log. Entries behind `base.lsn` stay; MUST fail when their numbers do not continue from `base.next_seq`.
    fn install(&self, base: Base, values: Vec<(String, Bytes)>, done: Done);

    /// Number of the first event behind the entry `lsn`, which is in the log or was the last one purged.
    ///
    /// # Errors
    /// When the disk fails.
    fn next_seq_after(&self, lsn: Lsn) -> io::Result<Seq>;

    /// Entries `[from, to)`, up to `bytes_max` of payload, at least one if there is one.
    ///
    /// # Errors
    /// When the disk fails or an entry is damaged.
    fn records(&self, from: Lsn, to_exclusive: Lsn, bytes_max: usize)
    -> io::Result<Vec<LogRecord>>;

    /// The exclusive end and the term of some appends of one term with which `[from, to)` begins, if the
    /// store knows that without reading them.
    ///
    /// # Errors
    /// When the disk fails.
    fn run_of_appends(&self, _from: Lsn, _to: Lsn) -> io::Result<Option<(Lsn, Term)>> {
        Ok(None)
    }

    /// Position of the last entry.
    ///
    /// # Errors
    /// When the disk fails.
    fn last(&self) -> io::Result<Option<(Lsn, Term)>>;

    /// A value that was kept.
    ///
    /// # Errors
    /// When the disk fails.
    fn meta(&self, key: &str) -> io::Result<Option<Bytes>>;
}

/// Where a log begins that starts with a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Base {
    /// The last entry that the snapshot holds.
    pub lsn: Lsn,
    /// Number of the first event behind it.
    pub next_seq: Seq,
}

/// A committed entry's effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The entry.
    pub lsn: Lsn,
    /// The state machine's response.
    pub answer: Bytes,
}
