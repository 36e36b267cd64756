//! A [`ReplicaStore`] as openraft's log.
//!
//! The vote, the snapshot and the purge point are small JSON values, written in order with the log.
//!
//! The log may be larger than the memory, and openraft limits what it reads by entries or not at all.
//! It therefore gets commands only to send them. Otherwise it gets [`unread`] entries in their place,
//! and the state machine reads them in pieces.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::stream::{self, Stream};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use serde::de::DeserializeOwned;
use watershed_schema::{Lsn, NodeId};

use super::fresh::{Fresh, bytes_of};
use super::liveness::Writes;
use super::storage::{Done, ReplicaStore};
use super::types::{
    LogEntry, Position, Types, Vote, json, outline, position, to_entry, to_record, unread,
};
use crate::transport::SHARED_BODY_BYTES_MAX;

pub(super) const VOTE: &str = "raft.vote";
pub(crate) const PURGED: &str = "raft.purged";
/// Bytes of entries that go into one append: a body has a head, too.
const APPEND_BYTES: usize = SHARED_BODY_BYTES_MAX - 1024;
/// Bytes of the log that are read at a time, unless one entry is larger.
pub(super) const PIECE_BYTES: usize = 4 * 1024 * 1024;

/// The log of one replica.
#[derive(Clone)]
pub(crate) struct Log {
    pub(super) store: Arc<dyn ReplicaStore>,
    pub(super) fresh: Fresh,
    node: NodeId,
    /// Whether the last vote is for another node, so that new entries are not proposed here.
    is_following: bool,
    pub(super) writes: Arc<Writes>,
}

impl Log {
    pub(crate) fn open(store: Arc<dyn ReplicaStore>, node: NodeId) -> io::Result<Self> {
        let mut log = Self {
            store,
            fresh: Fresh::default(),
            node,
            is_following: false,
            writes: Arc::default(),
        };
        if let Some(vote) = log.stored(VOTE)? {
            log.note_vote(&vote);
        }
        log.finish_purge()?;
        Ok(log)
    }

    fn note_vote(&mut self, vote: &Vote) {
        self.is_following = vote.leader_id.voted_for != self.node.0;
    }

    /// Deletes the entries that a crash left between saving the purge point and purging.
    fn finish_purge(&self) -> io::Result<()> {
        let Some(purged) = self.stored::<Position>(PURGED)? else {
            return Ok(());
        };
        let left = self.store.records(Lsn(0), Lsn(purged.index + 1), 0)?;
        if left.is_empty() {
            return Ok(());
        }
        self.store.purge_upto(Lsn(purged.index))
    }

    /// Entries `[from, to)`, up to `bytes_max`, at least one: from memory what is there.
    pub(super) fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<LogEntry>> {
        let fresh = self.fresh.range(from, to);
        let on_disk = fresh.first().map_or(to, |first| first.log_id.index);
        if from >= on_disk {
            return Ok(cut(fresh, bytes_max));
        }
        let records = self.store.records(Lsn(from), Lsn(on_disk), bytes_max)?;
        if let Some([before, _]) =
            (records.windows(2)).find(|pair| pair[0].lsn.0 + 1 != pair[1].lsn.0)
        {
            let lsn = before.lsn;
            return Err(io::Error::other(format!(
                "the entry after {lsn} is not in the log"
            )));
        }
        let whole = records.last().is_none_or(|last| last.lsn.0 + 1 == on_disk);
        let older = records.into_iter().map(to_entry);
        let entries: io::Result<Vec<LogEntry>> = older
            .chain(fresh.into_iter().filter(|_| whole).map(Ok))
            .collect();
        Ok(cut(entries?, bytes_max))
    }

    /// The entries of `[from, to)` that openraft must see applied: those with a proposer, and the last.
    /// Only an unread entry follows a gap, because a leader begins with a blank one.
    fn awaited(&self, from: u64, to: u64) -> io::Result<Vec<LogEntry>> {
        let mut awaited = self.fresh.proposed(from, to);
        if from < to
            && awaited
                .last()
                .is_none_or(|entry| entry.log_id.index + 1 < to)
        {
            let last = self.read(to - 1, to, 0)?;
            awaited.extend(last.iter().map(|entry| unread(entry.log_id)));
        }
        Ok(awaited)
    }

    fn stored<T: DeserializeOwned>(&self, key: &str) -> io::Result<Option<T>> {
        self.store
            .meta(key)?
            .map(|bytes| serde_json::from_slice(&bytes).map_err(io::Error::other))
            .transpose()
    }
}

/// The first entries, up to `bytes_max`, at least one.
fn cut(mut entries: Vec<LogEntry>, bytes_max: usize) -> Vec<LogEntry> {
    let mut bytes = 0;
    let mut fits = |entry: &LogEntry| {
        bytes += bytes_of(entry);
        bytes <= bytes_max
    };
    let fitting = entries.iter().take_while(|entry| fits(entry)).count();
    entries.truncate(fitting.max(1));
    entries
}

/// First index, and the one behind the last.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(from) => *from,
        Bound::Excluded(before) => before + 1,
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(last) => last + 1,
        Bound::Excluded(to) => *to,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

/// Calls and waits until it is durable.
pub(crate) async fn durable(call: impl FnOnce(Done)) -> io::Result<()> {
    let (tx, rx) = oneshot::channel();
    call(Box::new(move |result| drop(tx.send(result))));
    rx.await
        .unwrap_or_else(|_gone| Err(io::Error::other("the store stopped")))
}

pub(crate) async fn put(store: &dyn ReplicaStore, key: &str, value: Bytes) -> io::Result<()> {
    durable(|done| store.put_meta(key, value, done)).await
}

impl RaftLogReader<Types> for Log {
    /// At a start, openraft searches the whole log for terms and memberships, 64 entries at a time.
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<LogEntry>> {
        let ((mut from, to), mut entries) = (bounds(&range), Vec::new());
        while from < to {
            // Terms are taken from single entries, so those are read with their checksums.
            if to - from > 1
                && let Some((end, term)) = self.store.run_of_appends(Lsn(from), Lsn(to))?
            {
                entries.extend((from..end.0).map(|lsn| unread(position(Lsn(lsn), term))));
                from = end.0;
                continue;
            }
            let piece = self.read(from, to, 0)?;
            from = piece.last().map_or(to, |last| last.log_id.index + 1);
            entries.extend(piece.iter().map(outline));
        }
        Ok(entries)
    }

    /// Reads the entries of one append. A lagging follower gets many small bodies instead of a few huge ones.
    async fn limited_get_log_entries(&mut self, from: u64, to: u64) -> io::Result<Vec<LogEntry>> {
        self.read(from, to, APPEND_BYTES)
    }

    /// openraft collects this stream before it applies it, and after a start the range is the whole log.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<LogEntry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = bounds(&range);
        let entries = match self.awaited(from, to) {
            Ok(awaited) => awaited.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error)],
        };
        stream::iter(entries)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        self.stored(VOTE)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let last_purged_log_id: Option<Position> = self.stored(PURGED)?;
        let stored = self.store.last()?.map(|(lsn, term)| position(lsn, term));
        let last = self.fresh.last().map(|entry| entry.log_id).or(stored);
        Ok(LogState {
            last_purged_log_id,
            last_log_id: last.or(last_purged_log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.note_vote(vote);
        self.writes.begin();
        let saved = put(&*self.store, VOTE, json(vote)).await;
        self.writes.end();
        saved
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<LogEntry> = entries.into_iter().collect();
        self.fresh.append(&entries);
        if !self.is_following {
            self.fresh.propose(&entries);
        }
        let (end, fresh) = (
            entries.last().map_or(0, |last| last.log_id.index + 1),
            self.fresh.clone(),
        );
        let writes = Arc::clone(&self.writes);
        writes.begin();
        let done = move |result: io::Result<()>| {
            writes.end();
            if result.is_ok() {
                fresh.durable(end);
            }
            callback.io_completed(result);
        };
        self.store
            .append(entries.into_iter().map(to_record).collect(), Box::new(done));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<Position>) -> io::Result<()> {
        let from = Lsn(last.map_or(0, |last| last.index + 1));
        self.fresh.truncate(from.0);
        durable(|done| self.store.truncate_from(from, done)).await
    }

    /// openraft handles no message of this group meanwhile, not even a heartbeat, so this does not wait
    /// until the entries are deleted.
    async fn purge(&mut self, upto: Position) -> io::Result<()> {
        put(&*self.store, PURGED, json(&upto)).await?;
        self.fresh.purge(upto.index);
        self.store.begin_purge(Lsn(upto.index))
    }
}
