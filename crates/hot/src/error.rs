//! Errors of the store.

use watershed_schema::{Lsn, Seq};

/// An operating error of the store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HotError {
    /// The transaction was rolled back for lack of space; the store remains usable.
    #[error("the disk is full")]
    DiskFull,
    /// The write queue is full; the write was not accepted.
    #[error("{waiting} bytes wait for the disk, limit {limit}")]
    Busy {
        /// Bytes in the queue.
        waiting: usize,
        /// [`crate::Options::queue_bytes_max`].
        limit: usize,
    },
    /// An earlier write failed: what is on disk is unknown, so nothing more is written.
    #[error("an earlier write failed, the store accepts no more writes: {0}")]
    Poisoned(String),
    /// An entry has a wrong checksum.
    #[error("checksum of entry {lsn} is wrong")]
    Corrupt {
        /// The entry.
        lsn: Lsn,
    },
    /// The requested events were trimmed.
    #[error("events below {first} are trimmed")]
    Trimmed {
        /// The first event that is still stored.
        first: Seq,
    },
    /// The file belongs to another program or format version.
    #[error("not a shard file of this version: {0}")]
    Foreign(String),
    /// An entry that cannot be stored.
    #[error("entry {lsn}: {reason}")]
    Invalid {
        /// The entry.
        lsn: Lsn,
        /// The defect.
        reason: String,
    },
    /// The path no longer leads to the open file.
    #[error("{} was deleted, moved or replaced while it was in use", .0.display())]
    Gone(std::path::PathBuf),
    /// The writer thread is gone.
    #[error("the store is closed")]
    Closed,
    /// Any other SQLite error.
    #[error("sqlite: {0}")]
    Sqlite(String),
}

impl From<rusqlite::Error> for HotError {
    fn from(error: rusqlite::Error) -> Self {
        match error.sqlite_error_code() {
            Some(rusqlite::ErrorCode::DiskFull) => Self::DiskFull,
            _ => Self::Sqlite(error.to_string()),
        }
    }
}

impl HotError {
    /// Whether the same call may work later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::DiskFull | Self::Busy { .. })
    }
}
