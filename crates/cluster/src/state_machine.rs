//! The trait for the state that a group replicates.

use std::io;

use bytes::Bytes;
use watershed_schema::{EntryKind, Lsn};

/// The state built from committed entries. MUST be deterministic: every replica applies the same entries in the same order.
pub trait StateMachine: Send + Sync + 'static {
    /// Applies a committed entry and returns the response to its proposer.
    ///
    /// # Errors
    /// When this release cannot apply the entry; the replica stops.
    fn apply(&mut self, lsn: Lsn, kind: EntryKind, payload: &Bytes) -> io::Result<Bytes>;

    /// Applies some of the committed entries `[from, last)` without their payloads, and returns the entry
    /// that [`Self::apply`] must get next. `None` if it needs all payloads from `from` on.
    ///
    /// # Errors
    /// When the log cannot be read; the replica stops.
    fn skim(&mut self, _from: Lsn, _last: Lsn) -> io::Result<Option<Lsn>> {
        Ok(None)
    }

    /// The state as it was behind the entry `at`: all that must outlive a purge of the log up to there.
    /// Later entries MUST NOT be included; they are applied again. `at` never decreases.
    ///
    /// # Errors
    /// When that state is no longer known; the replica stops.
    fn snapshot(&self, at: Lsn) -> io::Result<Bytes>;

    /// Starts again from a snapshot.
    ///
    /// # Errors
    /// When it cannot be read.
    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()>;
}
