//! Creates the files of a single node from a given state: for a restore, and in place of a lost or damaged one.

use std::path::{Path, PathBuf};
use std::sync::mpsc;

use bytes::Bytes;
use prost::Message as _;
use watershed_cluster::Seed;
pub use watershed_cluster::check_minimum;
use watershed_hot::{Base, Done, End, HotError, Options, Store, is_lost};
use watershed_schema::proto::{
    ControlState, DeadLetter, LogAppend, RecentIds, SealedBatch, ShardSnapshot, Staged,
};
use watershed_schema::{EntryKind, LogRecord, Lsn, NodeId, Seq, ShardId, Term};

use crate::shard::raft_store::SAVED_IDS;
use crate::shard::replica::horizon::Horizon;

/// The message for a log that cannot be opened, although no damage was found in it.
#[must_use]
pub fn unreadable(file: &Path, error: &HotError, is_member: bool) -> String {
    let advice = match error {
        HotError::Foreign(_) if is_member => {
            "; use the release that wrote it, or if it is damaged, replace this node by one with an empty data folder"
        }
        HotError::Foreign(_) => {
            "; use the release that wrote it, or if it is damaged, start once with `--set adopt_lake=true`"
        }
        _ => "",
    };
    format!("{}: {error}{advice}", file.display())
}

/// The file of a shard's replica in the `shards` folder.
#[must_use]
pub fn shard_file(folder: &Path, shard: ShardId) -> PathBuf {
    folder.join(format!("shard-{shard}.db"))
}

/// The file of the control group's replica in the `shards` folder.
#[must_use]
pub fn control_file(folder: &Path) -> PathBuf {
    folder.join("control.db")
}

/// The place at which a new log continues a shard.
#[derive(Clone, Copy, Debug)]
pub struct ShardStart {
    /// The lake's watermark. If it is below `next_seq`, the first commit moves it up.
    pub archived: Seq,
    /// The events before it are in no tier.
    pub expired: Seq,
    /// The first position of the new log.
    pub next_seq: Seq,
    /// A time by which the earlier events had arrived. This machine's clock may be behind it.
    pub arrived_us: i64,
}

/// A new log whose only voter is one node. All methods block until the data is durable.
pub struct SeededLog {
    store: Store,
    last: Lsn,
    term: Term,
}

impl SeededLog {
    /// Creates the control group's log.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn control(file: &Path, node: NodeId, state: &ControlState) -> Result<Self, HotError> {
        Self::create(
            file,
            Seed::new(node, Seq::FIRST, state.encode_to_vec().into()),
        )
    }

    /// Creates a shard's log.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn shard(
        file: &Path,
        node: NodeId,
        start: ShardStart,
        dead_letters: Vec<DeadLetter>,
        ids: Option<RecentIds>,
    ) -> Result<Self, HotError> {
        let state = shard_state(start, dead_letters, ids);
        Self::create(
            file,
            Seed::new(node, start.next_seq, state.encode_to_vec().into()),
        )
    }

    /// Creates a log that continues the entries and terms of one that ended at `end`.
    pub(crate) fn continued(
        file: &Path,
        node: NodeId,
        end: End,
        state: Bytes,
    ) -> Result<Self, HotError> {
        let (lsn, term) = (end.next_lsn.max(Lsn(1)), end.term.max(Term(1)));
        Self::create(file, Seed::at(lsn, term, node, end.next_seq, state))
    }

    pub(crate) fn close(self) {
        self.store.close();
    }

    fn create(file: &Path, seed: Seed) -> Result<Self, HotError> {
        let store = Store::open(file, Options::default())?;
        let base = Base {
            lsn: seed.base.lsn,
            next_seq: seed.base.next_seq,
        };
        durable(|done| store.install(base, seed.values, done))?;
        Ok(Self {
            store,
            last: base.lsn,
            term: seed.term,
        })
    }

    /// Appends events to a shard's log. Each placeholder among them gets an entry of its own.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn append(&mut self, batches: &[SealedBatch]) -> Result<(), HotError> {
        let has_events = |batch: &SealedBatch| !batch.header.as_ref().is_some_and(is_lost);
        for batches in batches.chunk_by(|a, b| has_events(a) && has_events(b)) {
            let batches = batches.to_vec();
            self.add(
                EntryKind::Append,
                LogAppend { batches }.encode_to_vec().into(),
            )?;
        }
        Ok(())
    }

    pub(crate) fn add(&mut self, kind: EntryKind, payload: Bytes) -> Result<(), HotError> {
        self.last = Lsn(self.last.0 + 1);
        let record = LogRecord {
            lsn: self.last,
            term: self.term,
            kind,
            payload,
        };
        durable(|done| self.store.append(vec![record], done))
    }

    /// Stores id hashes as backups of earlier releases have them: 16 bytes each, little endian.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn remember_ids(&self, ids: Bytes) -> Result<(), HotError> {
        durable(|done| self.store.put_meta(SAVED_IDS, ids, done))
    }
}

/// The first state of a new log.
pub(crate) fn shard_state(
    start: ShardStart,
    dead_letters: Vec<DeadLetter>,
    ids: Option<RecentIds>,
) -> ShardSnapshot {
    let (archived, next_seq) = (start.archived, start.next_seq);
    let gap = (archived < next_seq).then(|| Staged {
        from_seq_inclusive: archived.0,
        to_seq_exclusive: next_seq.0,
        ..Staged::default()
    });
    ShardSnapshot {
        tail_seq: next_seq.0,
        archived_seq: archived.0,
        staged_seq: next_seq.0,
        staged: gap.into_iter().collect(),
        dead_letters,
        ids,
        expired_seq: start.expired.0,
        horizon: Some(Horizon::arrived_by(next_seq, start.arrived_us).0),
        ..ShardSnapshot::default()
    }
}

pub(crate) fn durable(write: impl FnOnce(Done)) -> Result<(), HotError> {
    let (sender, receiver) = mpsc::sync_channel(1);
    write(Box::new(move |result| drop(sender.send(result))));
    receiver.recv().map_err(|_gone| HotError::Closed)?
}
