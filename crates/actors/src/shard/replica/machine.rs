//! The state machine of a shard.
//!
//! A snapshot describes the purge point, not the newest entry, so the machine remembers the staged and
//! archived ranges of earlier entries until they are purged.

mod replay;

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use prost::Message as _;
use tokio::sync::watch;
use watershed_cluster::StateMachine;
use watershed_hot::Store;
use watershed_schema::proto::{BatchHeader, DeadLetter};
use watershed_schema::{EntryKind, EventBatch, Lsn, Positions, Seq, proto};

use super::ages::Ages;
use super::dedupe::{Dedupe, ID_BYTES_MAX, Owner};
use super::fences::Fences;
use super::horizon::Horizon;
use super::recent::Recent;
use super::types::{Erased, StagedFiles};
use crate::Backlog;
use crate::common::backlog::Share;

/// Answer to a command that the state accepted; anything else was refused.
pub(crate) const ACCEPTED: &[u8] = b"accepted";

/// The ids that a snapshot keeps however full the disk is.
const SNAPSHOT_IDS_MIN: u64 = 16_384;

/// A decoded batch and the hashes of its events' ids.
pub(crate) type Hashed = (Arc<EventBatch>, Vec<u128>);

/// The state built from committed entries. Only [`ShardMachine`] writes it.
pub(crate) struct Committed {
    state: Mutex<State>,
    positions: watch::Sender<Positions>,
    proposed: Mutex<Option<(Bytes, Vec<Hashed>)>>,
    backlog: Backlog,
}

pub(crate) struct State {
    pub(crate) positions: Positions,
    pub(crate) recent: Recent,
    pub(crate) dedupe: Dedupe,
    pub(crate) fences: Fences,
    pub(crate) staged: VecDeque<StagedFiles>,
    /// The dead letters, in order. Shared with the marks of earlier positions.
    pub(crate) dead_letters: Arc<Vec<DeadLetter>>,
    pub(crate) ages: Ages,
    pub(crate) erased: Erased,
    /// Like `erased`, but also for retention and dead letters.
    pub(crate) lake_change: Erased,
    pub(crate) horizon: Horizon,
    /// Only the snapshot of a rebuilt log adds to them.
    pub(crate) lost: Vec<proto::LostEvents>,
    /// The staged and archived ranges after earlier entries, oldest first.
    marks: VecDeque<Mark>,
    no_files: Arc<watershed_lake::Staged>,
    /// The store's first event. A snapshot knows less of what is archived than the purge
    /// did, so `trimmed` gets there only when that is applied again.
    floor: Seq,
    /// This replica's share of the archive backlog.
    backlog: Share,
}

/// Staged and archived ranges as they were behind an entry: a snapshot ends in the past, where the log will begin.
struct Mark {
    lsn: Lsn,
    archived: Seq,
    staged: Seq,
    files: Vec<StagedFiles>,
    dead_letters: Arc<Vec<DeadLetter>>,
    erased: Erased,
}

impl State {
    fn new(backlog: Backlog) -> Self {
        Self {
            positions: Positions::default(),
            recent: Recent::default(),
            dedupe: Dedupe::default(),
            fences: Fences::default(),
            staged: VecDeque::new(),
            dead_letters: Arc::default(),
            ages: Ages::default(),
            erased: Erased::default(),
            lake_change: Erased::default(),
            horizon: Horizon::unknown(Seq::FIRST),
            lost: Vec::new(),
            marks: VecDeque::new(),
            no_files: Arc::default(),
            floor: Seq::default(),
            backlog: Share::new(backlog),
        }
    }

    /// The newest `count_max` ids before `end`, with the ticks up to the entry `at` and the fences.
    pub(crate) fn recent_ids(&self, at: Lsn, end: Seq, count_max: u64) -> proto::RecentIds {
        proto::RecentIds {
            fences: self.fences.before(end).0,
            ..self.dedupe.export(at, end, count_max)
        }
    }

    fn weigh_backlog(&mut self) {
        self.backlog
            .set(self.ages.bytes_behind(self.positions.waiting()));
    }

    fn mark(&mut self, lsn: Lsn) {
        let (archived, staged) = (self.positions.archived(), self.positions.staged());
        let (files, dead_letters) = (
            self.staged.iter().cloned().collect(),
            Arc::clone(&self.dead_letters),
        );
        self.marks.push_back(Mark {
            lsn,
            archived,
            staged,
            files,
            dead_letters,
            erased: self.erased,
        });
    }

    /// Of what is archived, marks keep the ranges alone: files are tens of kilobytes for each, ten minutes of the log are
    /// thousands of them, and the committer needs no files below the lake's watermark.
    fn let_go_of_files(&mut self, archived: Seq) {
        let files = self.marks.iter_mut().flat_map(|mark| &mut mark.files);
        files
            .filter(|range| range.to_seq <= archived)
            .for_each(|range| range.files = Arc::clone(&self.no_files));
    }

    fn remember(&mut self, first: Seq, ids: Vec<u128>, owners: Vec<Owner>) {
        for ((seq, id), owner) in (first.0..).zip(ids).zip(owners) {
            self.dedupe.insert(Seq(seq), id, owner);
        }
    }

    /// Applies what the headers of an append state, and returns the new tail.
    fn advance<'a>(
        &mut self,
        lsn: Lsn,
        headers: impl Iterator<Item = &'a BatchHeader>,
        bytes: u64,
    ) -> Seq {
        let from = self.positions.tail();
        let mut tail = from;
        for header in headers {
            self.dedupe.insert_requests(tail, header);
            tail = tail.advanced_by(header.rows);
        }
        self.positions.set_tail(tail);
        self.ages.push(lsn, from..tail, bytes);
        self.backlog.add(bytes);
        tail
    }

    fn note_lake_change(&mut self, lsn: Lsn, below: Seq) {
        let last = &mut self.lake_change;
        (last.lsn, last.below) = (lsn.max(last.lsn), below.max(last.below));
    }

    fn raise_trimmed(&mut self) {
        let trimmed = self
            .floor
            .min(self.positions.archived())
            .max(self.positions.trimmed());
        self.positions.set_trimmed(trimmed);
    }

    /// The newest mark not behind `at`; older ones are forgotten.
    fn marked(&mut self, at: Lsn) -> Option<&Mark> {
        let newer = self.marks.partition_point(|mark| mark.lsn <= at);
        drop(self.marks.drain(..newer.saturating_sub(1)));
        self.marks.front().filter(|mark| mark.lsn <= at)
    }
}

impl Committed {
    pub(crate) fn new(backlog: Backlog) -> Self {
        let (state, positions) = (
            Mutex::new(State::new(backlog.clone())),
            watch::Sender::new(Positions::default()),
        );
        Self {
            state,
            positions,
            proposed: Mutex::default(),
            backlog,
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Positions> {
        self.positions.subscribe()
    }

    /// Keeps the decoded form of what is about to be proposed, so that applying it need not decode it again.
    pub(crate) fn remember(&self, payload: Bytes, batches: Vec<Hashed>) {
        *self.proposed.lock() = Some((payload, batches));
    }

    fn recall(&self, payload: &Bytes) -> Option<Vec<Hashed>> {
        let mut proposed = self.proposed.lock();
        proposed
            .take_if(|(bytes, _)| bytes == payload)
            .map(|(_, batches)| batches)
    }

    fn publish(&self) {
        let positions = self.state().positions;
        self.positions.send_replace(positions);
    }

    /// The hot tier lets go of everything below.
    pub(crate) fn trimmed(&self, below: Seq) {
        let mut state = self.state();
        // A snapshot may have replaced the state since the caller looked.
        let (trimmed, archived) = (state.positions.trimmed(), state.positions.archived());
        state.positions.set_trimmed(below.clamp(trimmed, archived));
        state.floor = state.floor.max(below);
        state.recent.forget(below);
        drop(state);
        self.publish();
    }
}

/// Applies the log to [`Committed`].
pub(crate) struct ShardMachine {
    pub(crate) committed: Arc<Committed>,
    pub(crate) store: Store,
}

impl StateMachine for ShardMachine {
    fn apply(&mut self, lsn: Lsn, kind: EntryKind, payload: &Bytes) -> io::Result<Bytes> {
        let accepted = match kind {
            EntryKind::Blank | EntryKind::Membership => true,
            EntryKind::Append => self.append(lsn, payload),
            EntryKind::Staged => self.staged(lsn, payload),
            EntryKind::Archived => self.archived(lsn, payload),
            EntryKind::DeadLetter => self.dead_letter_changed(lsn, payload),
            EntryKind::Control => false,
        };
        self.committed.publish();
        Ok(Bytes::from_static(if accepted { ACCEPTED } else { b"" }))
    }

    fn skim(&mut self, from: Lsn, last: Lsn) -> io::Result<Option<Lsn>> {
        self.apply_outlines(from, last)
    }

    fn snapshot(&self, at: Lsn) -> io::Result<Bytes> {
        let tail = self.store.next_seq_after(at).map_err(io::Error::other)?;
        // The ids pass through the write-ahead log, so they need their space twice.
        let ids_max = (self.store.available_bytes() / 2 / ID_BYTES_MAX).max(SNAPSHOT_IDS_MIN);
        let horizon = self.committed.state().horizon.clone();
        let horizon = horizon.extended(&self.store, tail);
        let mut state = self.committed.state();
        state.horizon = horizon.clone();
        let (archived_seq, staged_seq) = (Seq::FIRST.0, Seq::FIRST.0);
        let mut snapshot = proto::ShardSnapshot {
            tail_seq: tail.0,
            archived_seq,
            staged_seq,
            // The entry that expired them comes later, but the events are purged with this snapshot.
            expired_seq: state.positions.expired().min(tail).0,
            ids: Some(state.recent_ids(at, tail, ids_max)),
            lake_change: Some(state.lake_change.into()),
            horizon: Some(horizon.0),
            lost: state.lost.clone(),
            ..proto::ShardSnapshot::default()
        };
        if let Some(mark) = state.marked(at) {
            (snapshot.archived_seq, snapshot.staged_seq) = (mark.archived.0, mark.staged.0);
            snapshot.staged = mark.files.iter().map(StagedFiles::to_proto).collect();
            snapshot.dead_letters = mark.dead_letters.to_vec();
            snapshot.erased = Some(mark.erased.into());
        }
        Ok(Bytes::from(snapshot.encode_to_vec()))
    }

    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
        let snapshot = proto::ShardSnapshot::decode(snapshot).map_err(io::Error::other)?;
        let first = self.store.stats().map_err(io::Error::other)?.first_seq;
        let mut state = State::new(self.committed.backlog.clone());
        state.positions.set_tail(Seq(snapshot.tail_seq));
        state.positions.set_staged(Seq(snapshot.staged_seq));
        state.positions.set_archived(Seq(snapshot.archived_seq));
        state.positions.expire(Seq(snapshot.expired_seq));
        state.floor = first;
        state.raise_trimmed();
        state.staged = snapshot
            .staged
            .into_iter()
            .map(StagedFiles::from_proto)
            .collect();
        state.dead_letters = Arc::new(snapshot.dead_letters);
        state.erased = snapshot.erased.map(Erased::from).unwrap_or_default();
        state.lake_change = snapshot.lake_change.map_or(state.erased, Erased::from);
        state.horizon = snapshot
            .horizon
            .map_or_else(|| Horizon::unknown(first), Horizon::stored);
        state.lost = snapshot.lost;
        state.mark(Lsn(0));
        match &snapshot.ids {
            Some(ids) => {
                state.dedupe = Dedupe::import(ids, state.positions.tail());
                state.fences = Fences(ids.fences.clone());
                state.positions.fence(state.fences.generation());
            }
            None => {
                let saved = crate::shard::raft_store::saved_ids(&self.store)?;
                let mut placed: Vec<_> = (Seq::FIRST.0..first.0).rev().zip(saved).collect();
                while let Some((seq, id)) = placed.pop() {
                    state.dedupe.insert(Seq(seq), id, Owner::UNKNOWN);
                }
            }
        }
        self.recollect(&mut state, first, snapshot.ids.is_none())?;
        if state.erased.lsn > Lsn(0) {
            self.store.scrub(state.erased.lsn);
        }
        state.weigh_backlog();
        *self.committed.state() = state;
        self.committed.publish();
        Ok(())
    }
}

impl ShardMachine {
    fn append(&self, lsn: Lsn, payload: &Bytes) -> bool {
        let append = decode(payload);
        let batches = self
            .committed
            .recall(payload)
            .unwrap_or_else(|| open_all(&append));
        let owners: Vec<_> = batches
            .iter()
            .map(|(batch, _)| Owner::of_events(batch))
            .collect();
        let mut state = self.committed.state();
        let from = state.positions.tail();
        let mut next = from;
        for ((batch, ids), owners) in batches.into_iter().zip(owners) {
            let first = next;
            next = first.advanced_by(batch.header().rows);
            state.remember(first, ids, owners);
            state.recent.push(first, batch);
        }
        let headers = append.batches.iter().flat_map(|batch| &batch.header);
        let tail = state.advance(lsn, headers, payload.len() as u64);
        crate::common::priority::count_entry(tail.0 - from.0);
        true
    }

    fn staged(&self, lsn: Lsn, payload: &Bytes) -> bool {
        let staged = proto::Staged::decode(payload.clone())
            .expect("invariant: the log holds what was proposed");
        let is_expired = staged.is_expired;
        let mut range = StagedFiles::from_proto(staged);
        let mut state = self.committed.state();
        let next =
            range.from_seq == state.positions.staged() && range.to_seq <= state.positions.tail();
        if next {
            state.positions.set_staged(range.to_seq);
            if let Some(dead_letter) = &range.dead_letter {
                Arc::make_mut(&mut state.dead_letters).push(DeadLetter::clone(dead_letter));
            }
            if is_expired {
                // All earlier events have expired too, so one range covers them.
                if let Some(earlier) = state.staged.pop_back() {
                    range.from_seq = earlier.from_seq;
                }
                state.positions.expire(range.to_seq);
                state.weigh_backlog();
            }
            state.staged.push_back(range);
            state.mark(lsn);
        }
        next
    }

    /// By the file, so that a node which has not seen the last change is refused.
    fn dead_letter_changed(&self, lsn: Lsn, payload: &Bytes) -> bool {
        let change = proto::DeadLetterChange::decode(payload.clone())
            .expect("invariant: the log holds what was proposed");
        let mut state = self.committed.state();
        let Some(at) = state
            .dead_letters
            .iter()
            .position(|dead_letter| dead_letter.file == change.file)
        else {
            return false;
        };
        let staged = state.positions.staged();
        state.note_lake_change(lsn, staged);
        let dead_letters = Arc::make_mut(&mut state.dead_letters);
        match change.now {
            Some(now) => dead_letters[at] = now,
            None => drop(dead_letters.remove(at)),
        }
        state.mark(lsn);
        true
    }

    fn archived(&self, lsn: Lsn, payload: &Bytes) -> bool {
        let archived = proto::Archived::decode(payload.clone())
            .expect("invariant: the log holds what was proposed");
        let to = Seq(archived.to_seq_exclusive);
        let mut state = self.committed.state();
        let forward = to > state.positions.archived() && to <= state.positions.staged();
        if forward {
            state.positions.set_archived(to);
            state.raise_trimmed();
            state.weigh_backlog();
            state.staged.retain(|range| range.to_seq > to);
            state.let_go_of_files(to);
            state.mark(lsn);
        }
        let tail = state.positions.tail();
        state.fences.add(archived.fence_generation, tail);
        state.positions.fence(archived.fence_generation);
        if archived.is_tick {
            state.dedupe.tick(lsn);
        }
        if archived.is_lake_changed || archived.erasure.is_some() {
            let below = state.positions.archived();
            state.note_lake_change(lsn, below);
        }
        if let Some(erasure) = &archived.erasure {
            let below = state.positions.archived();
            state.dedupe.erase(erasure, below);
            state.erased = Erased { lsn, below };
            state.ages.push_erasure(lsn, tail);
            state.mark(lsn);
            self.store.scrub(lsn);
        }
        forward
    }
}

fn decode(payload: &Bytes) -> proto::LogAppend {
    proto::LogAppend::decode(payload.clone())
        .expect("invariant: the store checks every entry's checksum")
}

fn open_all(append: &proto::LogAppend) -> Vec<Hashed> {
    let open = |sealed| {
        hashed(Arc::new(
            EventBatch::open(sealed).expect("invariant: the store checks every entry's checksum"),
        ))
    };
    // A placeholder is alone in its entry.
    let is_lost =
        |batch: &&proto::SealedBatch| batch.header.as_ref().is_some_and(watershed_hot::is_lost);
    let batches = append.batches.iter().filter(|batch| !is_lost(batch));
    batches.map(open).collect()
}

pub(crate) fn hashed(batch: Arc<EventBatch>) -> Hashed {
    let ids = batch
        .id_hashes()
        .expect("invariant: a batch was checked at birth");
    (batch, ids)
}

#[cfg(test)]
mod tests;
