//! Errors of the store.

use std::io;
use std::path::{Path, PathBuf};

use rusqlite::ErrorCode;
use watershed_schema::{Lsn, Seq};

/// A file does not hold what was written to it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} is damaged: {reason}", file.display())]
pub struct Damage {
    /// The database or its write-ahead log.
    pub file: PathBuf,
    /// The observation.
    pub reason: String,
}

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
    /// A checksum or the structure of a file is wrong.
    #[error(transparent)]
    Damaged(Damage),
    /// The requested events were trimmed.
    #[error("events below {first} are trimmed")]
    Trimmed {
        /// The first event that is still stored.
        first: Seq,
    },
    /// The file has another format version.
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
    Gone(PathBuf),
    /// The writer thread is gone.
    #[error("the store is closed")]
    Closed,
    /// An error of a file that is not accessed through SQLite.
    #[error("{0}")]
    File(String),
    /// Any other SQLite error.
    #[error("sqlite: {0}")]
    Sqlite(String),
}

impl From<rusqlite::Error> for HotError {
    fn from(error: rusqlite::Error) -> Self {
        use rusqlite::Error::{
            FromSqlConversionFailure, IntegralValueOutOfRange, InvalidColumnType, SqliteFailure,
        };
        let is_damage = match &error {
            SqliteFailure(cause, _) if cause.code == ErrorCode::DiskFull => return Self::DiskFull,
            SqliteFailure(cause, _) => {
                matches!(
                    cause.code,
                    ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase
                ) || cause.extended_code.get() == rusqlite::ffi::SQLITE_IOERR_SHORT_READ
            }
            FromSqlConversionFailure(..) | IntegralValueOutOfRange(..) | InvalidColumnType(..) => {
                true
            }
            _ => false,
        };
        if is_damage {
            Self::damage(error.to_string())
        } else {
            Self::Sqlite(error.to_string())
        }
    }
}

impl From<io::Error> for HotError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::StorageFull => Self::DiskFull,
            _ => Self::File(error.to_string()),
        }
    }
}

impl HotError {
    /// Damage whose file is named by [`Self::in_file`] before it leaves this crate.
    pub(crate) fn damage(reason: impl Into<String>) -> Self {
        Self::Damaged(Damage {
            file: PathBuf::new(),
            reason: reason.into(),
        })
    }

    pub(crate) fn wrong_checksum(lsn: Lsn) -> Self {
        Self::damage(format!("the checksum of entry {lsn} is wrong"))
    }

    /// Names the file of damage that has none yet.
    pub(crate) fn in_file(mut self, path: &Path) -> Self {
        if let Self::Damaged(damage) = &mut self
            && damage.file.as_os_str().is_empty()
        {
            path.clone_into(&mut damage.file);
        }
        self
    }

    /// Whether the same call may work later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::DiskFull | Self::Busy { .. })
    }
}
