//! The writer thread: commits all queued writes in one transaction, then calls their callbacks.
//!
//! An entry's `first_seq` is the sum of the rows before it. Truncation frees its numbers; a purge records
//! the first remaining number, so numbering survives an empty log.
//!
//! A head costs a small commit one more page, so those of the last few appends may be deferred. `heads` then
//! has a prefix of the log, and readers derive the rest from the payloads.
//!
//! Deleting an entry reads all its pages, so a purge takes small steps between the other writes.
//!
//! A full disk rolls the transaction back and the store continues. Any other I/O failure poisons the store,
//! because the state on disk is then unknown.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard};
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OptionalExtension as _, params};
use watershed_schema::{EntryKind, LogRecord, Lsn, Seq};

use crate::end::Note;
use crate::entry::{Head, checksum};
use crate::space::Space;
use crate::{End, HotError, meta, reader};

/// The most appends whose heads are deferred, and their bytes.
const DEFERRED_MAX: usize = 16;
const DEFERRED_BYTES_MAX: usize = 64 << 10;

/// The entries that one step of a purge deletes, which an append may have to wait for.
const PURGE_STEP_BYTES: i64 = 8 << 20;

/// The end of the log.
#[derive(Clone, Copy)]
struct Tail {
    end: End,
    may_defer: bool,
    /// At least the number of appends without a head.
    deferred: usize,
    deferred_bytes: usize,
}

impl Tail {
    fn append(&mut self, connection: &Connection, record: &LogRecord) -> Result<(), HotError> {
        let (head, bytes) = (
            Head::of(record)?,
            self.deferred_bytes + record.payload.len(),
        );
        let fits = self.deferred < DEFERRED_MAX && bytes <= DEFERRED_BYTES_MAX;
        if self.may_defer && fits && record.kind == EntryKind::Append {
            (self.deferred, self.deferred_bytes) = (self.deferred + 1, bytes);
        } else {
            self.write_heads(connection)?;
            insert_head(connection, record.lsn, self.end.next_seq, &head)?;
        }
        self.end = End {
            next_lsn: Lsn(record.lsn.0 + 1),
            next_seq: Seq(self.end.next_seq.0 + head.rows),
            term: self.end.term.max(record.term),
        };
        insert(connection, record)
    }

    fn write_heads(&mut self, connection: &Connection) -> Result<(), HotError> {
        if self.deferred > 0 {
            let write = |lsn, first, head| insert_head(connection, lsn, first, &head);
            reader::deferred(connection, reader::END, write)?;
            (self.deferred, self.deferred_bytes) = (0, 0);
        }
        Ok(())
    }
}

/// Called once, after the commit is on disk or has failed.
pub type Done = Box<dyn FnOnce(Result<(), HotError>) + Send>;

pub(crate) enum Write {
    Append(Vec<LogRecord>),
    TruncateFrom(Lsn),
    PurgeUpto(Lsn),
    PutMeta(String, Bytes),
    Install(Base, Vec<(String, Bytes)>),
    Scrub(Lsn),
}

impl Write {
    fn bytes(&self) -> usize {
        match self {
            Self::Append(records) => records.iter().map(|record| record.payload.len() + 64).sum(),
            Self::PutMeta(key, value) => key.len() + value.len(),
            Self::Install(_, values) => values
                .iter()
                .map(|(key, value)| key.len() + value.len())
                .sum(),
            Self::TruncateFrom(_) | Self::PurgeUpto(_) | Self::Scrub(_) => 0,
        }
    }
}

#[derive(Default)]
struct State {
    waiting: VecDeque<(Write, Done)>,
    bytes: usize,
    may_defer: bool,
    closed: bool,
    poisoned: Option<String>,
}

/// The writer's queue, bounded by bytes.
pub(crate) struct Queue {
    state: Mutex<State>,
    wake: Condvar,
    bytes_max: usize,
}

impl Queue {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            state: Mutex::default(),
            wake: Condvar::new(),
            bytes_max,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Queues a write; `done` is always called, at once when it is refused.
    pub(crate) fn push(&self, write: Write, done: Done) {
        let mut state = self.state();
        if let Some(refusal) = self.refusal(&state, write.bytes()) {
            drop(state);
            return done(Err(refusal));
        }
        state.bytes += write.bytes();
        state.waiting.push_back((write, done));
        self.wake.notify_one();
    }

    fn refusal(&self, state: &State, bytes: usize) -> Option<HotError> {
        if let Some(reason) = &state.poisoned {
            return Some(HotError::Poisoned(reason.clone()));
        }
        if state.closed {
            return Some(HotError::Closed);
        }
        let over = bytes > 0 && state.bytes > 0 && state.bytes + bytes > self.bytes_max;
        over.then_some(HotError::Busy {
            waiting: state.bytes,
            limit: self.bytes_max,
        })
    }

    pub(crate) fn defer_heads(&self) {
        self.state().may_defer = true;
    }

    pub(crate) fn close(&self) {
        self.state().closed = true;
        self.wake.notify_one();
    }

    /// Takes all queued writes, waiting for at most `pause`; `None` when the queue is closed and empty.
    fn take(&self, pause: Option<Duration>) -> Option<Vec<(Write, Done)>> {
        let mut state = self.state();
        let idle = |state: &mut State| state.waiting.is_empty() && !state.closed;
        if let Some(pause) = pause {
            self.wake.wait_while_for(&mut state, idle, pause);
        } else {
            self.wake.wait_while(&mut state, idle);
        }
        state.bytes = 0;
        let taken: Vec<_> = state.waiting.drain(..).collect();
        (!taken.is_empty() || !state.closed).then_some(taken)
    }

    /// Runs a write. After one with an unknown outcome it runs no other.
    fn unless_poisoned<T>(
        &self,
        write: impl FnOnce() -> Result<T, HotError>,
    ) -> Result<T, HotError> {
        if let Some(reason) = &self.state().poisoned {
            return Err(HotError::Poisoned(reason.clone()));
        }
        write().inspect_err(|error| {
            if !matches!(error, HotError::DiskFull | HotError::Invalid { .. }) {
                self.state().poisoned = Some(error.to_string());
            }
        })
    }
}

/// Runs until the queue is closed and empty.
pub(crate) fn run(mut connection: Connection, mut space: Space, end: End, queue: &Arc<Queue>) {
    let (files, mut note) = (space.files.clone(), Note::new(&space.files.main));
    let mut tail = Tail {
        end,
        may_defer: false,
        deferred: DEFERRED_MAX,
        deferred_bytes: 0,
    };
    space.step(&connection, true);
    let (mut purges, mut has_purged) = (VecDeque::new(), false);
    let mut pause = space.pause();
    while let Some(group) = queue.take(pause) {
        watershed_supervision::inject("log-writer");
        tail.may_defer = queue.state().may_defer;
        let (mut writes, mut dones) = (Vec::new(), Vec::new());
        for (write, done) in group {
            match write {
                Write::PurgeUpto(lsn) => purges.push_back((lsn, done)),
                Write::Scrub(lsn) => space.request_scrub(lsn),
                write => {
                    has_purged |= matches!(write, Write::Install(..));
                    writes.push(write);
                    dones.push(done);
                }
            }
        }
        let mut write = |connection: &mut Connection, writes: &[Write]| {
            if writes
                .iter()
                .any(|one| matches!(one, Write::TruncateFrom(_) | Write::Install(..)))
            {
                note.erase()?;
            }
            let reached = commit(connection, writes, tail).map_err(|error| files.noted(error))?;
            files.check()?;
            tail = reached;
            note.write(tail.end);
            Ok(())
        };
        let result = queue.unless_poisoned(|| write(&mut connection, &writes));
        dones.into_iter().for_each(|done| done(result.clone()));
        if let Some((last, done)) = purges.pop_front() {
            let reached = queue.unless_poisoned(|| {
                let step = purge_step(&connection, last).map_err(|error| files.noted(error))?;
                write(&mut connection, &[Write::PurgeUpto(step)]).map(|()| step)
            });
            match reached {
                Ok(step) if step < last => purges.push_front((last, done)),
                ended => done(ended.map(drop)),
            }
            has_purged = true;
        }
        // Shrinking the file earlier would move pages that are about to be deleted.
        space.step(
            &connection,
            purges.is_empty() && std::mem::take(&mut has_purged),
        );
        pause = if purges.is_empty() {
            space.pause()
        } else {
            Some(Duration::ZERO)
        };
    }
    purges
        .into_iter()
        .for_each(|(_, done)| done(Err(HotError::Closed)));
    if files.damage.get().is_some() {
        // Earlier versions of a damaged page may be in either file.
        drop(connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true));
    }
}

/// The last entry of the next step of a purge up to `last`.
fn purge_step(connection: &Connection, last: Lsn) -> Result<Lsn, HotError> {
    const SIZES: &str = "SELECT lsn, length(payload) FROM log WHERE lsn <= ?1 ORDER BY lsn";
    let mut statement = connection.prepare_cached(SIZES)?;
    let (mut rows, mut bytes) = (statement.query([last.0.cast_signed()])?, 0);
    while let Some(row) = rows.next()? {
        let (lsn, size): (i64, i64) = row.try_into()?;
        bytes += size.max(1 << 10);
        if bytes >= PURGE_STEP_BYTES {
            return Ok(Lsn(lsn.cast_unsigned()));
        }
    }
    Ok(last)
}

fn commit(connection: &mut Connection, writes: &[Write], mut tail: Tail) -> Result<Tail, HotError> {
    let transaction = connection.transaction()?;
    for write in writes {
        if !matches!(
            write,
            Write::Append(_) | Write::PutMeta(..) | Write::Scrub(_)
        ) {
            tail.write_heads(&transaction)?;
        }
        match write {
            Write::Append(records) => {
                for record in records {
                    tail.append(&transaction, record)?;
                }
            }
            Write::TruncateFrom(lsn) => {
                tail.end.next_seq = truncate(&transaction, *lsn, tail.end.next_seq)?;
                tail.end.next_lsn = tail.end.next_lsn.min(*lsn);
            }
            Write::PurgeUpto(lsn) => purge(&transaction, *lsn, tail.end.next_seq)?,
            Write::PutMeta(key, value) => meta::put(&transaction, key, value)?,
            Write::Install(base, values) => {
                tail.end.next_seq = install(&transaction, *base, values)?;
                tail.end.next_lsn = tail.end.next_lsn.max(Lsn(base.lsn.0 + 1));
            }
            Write::Scrub(_) => {}
        }
    }
    transaction.commit()?;
    Ok(tail)
}

fn insert(connection: &Connection, record: &LogRecord) -> Result<(), HotError> {
    let (lsn, kind) = (record.lsn.0.cast_signed(), record.kind as u8);
    let crc = checksum(record.lsn, record.term, kind, &record.payload);
    let mut statement = connection.prepare_cached(
        "INSERT INTO log (lsn, term, kind, crc, payload) VALUES (?1, ?2, ?3, ?4, ?5)",
    )?;
    statement.execute(params![
        lsn,
        record.term.0.cast_signed(),
        kind,
        crc,
        &record.payload[..]
    ])?;
    Ok(())
}

fn insert_head(
    connection: &Connection,
    lsn: Lsn,
    first_seq: Seq,
    head: &Head,
) -> Result<(), HotError> {
    let mut statement = connection.prepare_cached(
        "INSERT INTO heads (lsn, first_seq, rows, min_ts, max_ts, types, head) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
    )?;
    let (first, rows) = (first_seq.0.cast_signed(), head.rows.cast_signed());
    statement.execute(params![
        lsn.0.cast_signed(),
        first,
        rows,
        head.min_ts,
        head.max_ts,
        head.types,
        head.encode()
    ])?;
    Ok(())
}

/// The first sequence number of the entries from `lsn` on.
fn first_seq_from(connection: &Connection, lsn: i64) -> rusqlite::Result<Option<i64>> {
    const FIRST: &str = "SELECT first_seq FROM heads WHERE lsn >= ?1 ORDER BY lsn LIMIT 1";
    connection
        .query_row(FIRST, [lsn], |row| row.get(0))
        .optional()
}

fn truncate(connection: &Connection, lsn: Lsn, next_seq: Seq) -> Result<Seq, HotError> {
    let lsn = lsn.0.cast_signed();
    let first = first_seq_from(connection, lsn)?;
    connection.execute("DELETE FROM log WHERE lsn >= ?1", [lsn])?;
    connection.execute("DELETE FROM heads WHERE lsn >= ?1", [lsn])?;
    Ok(first.map_or(next_seq, |first| Seq(first.cast_unsigned())))
}

/// The numbering must survive an empty log, so the end of what is purged is kept.
fn purge(connection: &Connection, lsn: Lsn, next_seq: Seq) -> Result<(), HotError> {
    if meta::lsn(connection, meta::PURGED)? < Some(lsn) {
        meta::put(connection, meta::PURGED, &lsn.0.to_le_bytes())?;
    }
    let lsn = lsn.0.cast_signed();
    connection.execute("DELETE FROM log WHERE lsn <= ?1", [lsn])?;
    connection.execute("DELETE FROM heads WHERE lsn <= ?1", [lsn])?;
    let first = first_seq_from(connection, 0)?;
    let first = first.map_or(next_seq.0, i64::cast_unsigned);
    meta::put(connection, meta::FIRST_SEQ, &first.to_le_bytes())
}

/// Restarts the log after `base`. Remaining entries must continue the snapshot's numbering.
fn install(
    connection: &Connection,
    base: Base,
    values: &[(String, Bytes)],
) -> Result<Seq, HotError> {
    let Base { lsn, next_seq } = base;
    purge(connection, lsn, next_seq)?;
    let first = first_seq_from(connection, 0)?;
    if let Some(first) = first
        .map(|first| Seq(first.cast_unsigned()))
        .filter(|first| *first != next_seq)
    {
        return Err(HotError::Invalid {
            lsn,
            reason: format!("events behind it begin at {first}, a snapshot says {next_seq}"),
        });
    }
    values
        .iter()
        .try_for_each(|(key, value)| meta::put(connection, key, value))?;
    reader::next_seq(connection)
}

/// The start of a log that follows a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Base {
    /// The last entry that the snapshot holds.
    pub lsn: Lsn,
    /// The sequence number of the first event after it.
    pub next_seq: Seq,
}
