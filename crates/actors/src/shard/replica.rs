//! A shard's replica on this node: one owner of its appends, many readers of what is committed.
//!
//! A reader names the position up to which it reads. A replica that has not applied it yet waits; it
//! never answers with less.

pub(crate) mod actor;
mod ages;
pub(crate) mod dedupe;
mod entry;
mod error;
pub(crate) mod fences;
pub(crate) mod horizon;
pub(crate) mod machine;
mod recent;
mod trim;
mod types;

use std::sync::Arc;
use std::time::{Duration, Instant};

use ractor::ActorRef;
use ractor::rpc::CallResult;
use tokio::sync::watch;
use watershed_cluster::{Group, GroupError, Status};
use watershed_hot::{ScanRequest, Store};
use watershed_schema::{EventBatch, Lsn, NodeId, Positions, Seq, ShardId, Term, proto};

pub use error::{AppendError, ReadError};
pub use types::{Appended, Erased, Page};
pub(crate) use types::{Piece, Pieces, StagedFiles};

use self::actor::{Reply, ShardMessage};
use self::machine::Committed;
use crate::shard::raft_store::Disk;
use crate::{Backlog, Storage};

/// Longest wait of an append for its commit; the outcome is unknown after it.
pub(crate) const APPEND_DEADLINE: Duration = Duration::from_secs(10);
/// Longest wait of a read for a leader and for a replica to catch up.
pub(crate) const READ_DEADLINE: Duration = Duration::from_secs(5);
const DISK_FULL_RETRY: Duration = Duration::from_secs(1);
const STALL_CHECK: Duration = Duration::from_millis(100);
const NO_CONTACT: &str = "the leader has lost contact with the other replicas";
const LOOK_AGAIN: Duration = Duration::from_millis(2);

/// Cheap to clone.
#[derive(Clone)]
pub struct Replica(pub(crate) Arc<Parts>);

impl std::ops::Deref for Replica {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.0
    }
}

/// The parts of a [`Replica`].
pub struct Parts {
    pub(crate) id: ShardId,
    pub(crate) me: NodeId,
    pub(crate) actor: ActorRef<ShardMessage>,
    pub(crate) group: Group,
    pub(crate) store: Store,
    pub(crate) disk: Arc<Disk>,
    pub(crate) committed: Arc<Committed>,
    pub(crate) backlog: Backlog,
    pub(crate) storage: Storage,
}

impl Replica {
    /// The shard's number.
    #[must_use]
    pub fn id(&self) -> ShardId {
        self.id
    }

    /// The current positions.
    #[must_use]
    pub fn positions(&self) -> Positions {
        self.committed.state().positions
    }

    /// Whether its disk is full, so that appends are refused.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.disk.is_full() || self.storage.space().is_low()
    }

    /// Bytes of its files.
    #[must_use]
    pub fn hot_bytes(&self) -> u64 {
        self.store.bytes()
    }

    /// The age of the oldest event that is not archived.
    #[must_use]
    pub fn archive_lag(&self) -> Duration {
        let state = self.committed.state();
        state
            .ages
            .since(state.positions.waiting())
            .map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Its view of its group.
    #[must_use]
    pub fn status(&self) -> Status {
        self.group.live_status()
    }

    /// Watches the positions. For a few seconds the leader then reports each commit at once.
    pub(crate) fn watch(&self) -> watch::Receiver<Positions> {
        self.group.note_reader();
        self.committed.watch()
    }

    /// The time when the oldest event that is not staged yet was applied.
    pub(crate) fn unstaged_since(&self) -> Option<Instant> {
        let state = self.committed.state();
        state.ages.since(state.positions.staged())
    }

    /// Ranges that wait for a snapshot.
    pub(crate) fn staged(&self) -> Vec<StagedFiles> {
        self.committed.state().staged.iter().cloned().collect()
    }

    /// Its dead letters.
    #[must_use]
    pub fn dead_letters(&self) -> Arc<Vec<proto::DeadLetter>> {
        Arc::clone(&self.committed.state().dead_letters)
    }

    /// The first range of events that were given up and that ends after `seq`.
    pub(crate) fn lost_after(&self, seq: Seq) -> Option<std::ops::Range<Seq>> {
        let state = self.committed.state();
        let range = state.lost.iter().find(|one| one.to_seq_exclusive > seq.0)?;
        Some(Seq(range.from_seq_inclusive)..Seq(range.to_seq_exclusive))
    }

    /// The last deletion that is applied here.
    pub(crate) fn erased(&self) -> Erased {
        self.committed.state().erased
    }

    /// The last change of archived events that is applied here.
    pub(crate) fn lake_change(&self) -> Erased {
        self.committed.state().lake_change
    }

    /// A position, not before `request.from_seq`, from which the log has all of the shard's matching events.
    pub(crate) async fn covered_from(
        &self,
        request: ScanRequest,
    ) -> Result<Option<Seq>, ReadError> {
        let horizon = self.committed.state().horizon.clone();
        if horizon.may_match(&request) {
            return Ok(None);
        }
        let from = request.from_seq.max(horizon.below());
        let skipped = ScanRequest {
            from_seq: horizon.below(),
            to_seq_exclusive: from,
            ..request
        };
        Ok(self.heads(skipped).await?.is_empty().then_some(from))
    }

    /// The ids by which it recognises retries.
    pub(crate) fn recent_ids(&self) -> proto::RecentIds {
        let state = self.committed.state();
        let tail = state.positions.tail();
        state.recent_ids(Lsn(u64::MAX), tail, u64::MAX)
    }

    /// The term in which this node leads, if it does. A term has only one leader.
    pub(crate) fn leads_in(&self) -> Option<Term> {
        let status = self.group.status();
        (status.leader == Some(self.me)).then_some(status.term)
    }

    /// A position before which no id or request is remembered.
    pub(crate) fn remembers_from(&self) -> Seq {
        let state = self.committed.state();
        state.dedupe.start().unwrap_or(state.positions.tail())
    }

    /// Whether this node leads the shard and a quorum has confirmed that recently.
    pub(crate) fn is_live_leader(&self) -> bool {
        self.group.live_leader() == Some(self.me)
    }

    /// Whether its disk hangs or is full, so that it no longer follows the leader.
    pub(crate) fn is_left_behind(&self) -> bool {
        self.group.is_stalled() && !self.is_live_leader()
    }

    /// Runs a read unless the replica is left behind first; the leader can serve it then.
    pub(crate) async fn unless_left_behind<T>(&self, read: impl Future<Output = T>) -> Option<T> {
        let left_behind = async {
            while !self.is_left_behind() {
                tokio::time::sleep(STALL_CHECK).await;
            }
        };
        tokio::select! {
            biased;
            done = read => Some(done),
            () = left_behind => None,
        }
    }

    /// Runs `work` unless the replica loses contact with its group first.
    pub(crate) async fn while_in_contact<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.group.out_of_contact() => None,
        }
    }

    /// Whether it has caught up once with its present file: only then is it made a voter.
    pub(crate) fn is_voter(&self) -> bool {
        self.group.votes() && self.group.damage().is_none()
    }

    /// Whether there is no other. One that is being copied does not know yet.
    pub(crate) fn is_alone(&self) -> bool {
        self.group.damage().is_none() && self.group.status().voters.iter().eq([&self.me])
    }

    /// Why this node does not do what a leader does.
    pub(crate) fn not_leader(&self) -> GroupError {
        GroupError::NotLeader {
            leader: self.group.live_leader().filter(|leader| *leader != self.me),
        }
    }

    /// Appends if this node leads; returns the result of each piece when all are committed.
    ///
    /// # Errors
    /// [`AppendError`]; only `Unknown` may have written something.
    pub(crate) async fn append(&self, pieces: Pieces) -> Result<Vec<Appended>, AppendError> {
        let shard = self.id;
        if let Some(reason) = self.storage.refusal() {
            return Err(AppendError::ArchiveBehind {
                shard,
                reason,
                retry_after: APPEND_DEADLINE,
            });
        }
        if self.disk.is_full() || !self.storage.space().admit(pieces.sizes().sum()) {
            return Err(AppendError::DiskFull {
                shard,
                retry_after: DISK_FULL_RETRY,
            });
        }
        if let Err(full) = self.backlog.check() {
            return Err(AppendError::ArchiveBehind {
                shard,
                reason: full.to_string(),
                retry_after: full.retry_after,
            });
        }
        self.request(|reply| ShardMessage::Append(pieces, reply))
            .await
    }

    /// On the leader: logs a fence unless it has one, and then looks the ids and requests up.
    pub(crate) async fn fence(
        &self,
        fence: &proto::PeerFence,
    ) -> Result<proto::PeerFenced, AppendError> {
        if self.positions().generation() < fence.generation {
            self.request(|reply| ShardMessage::Fence(fence.generation, reply))
                .await?;
        }
        let state = self.committed.state();
        let ids = (0..).zip(fence.ids.as_chunks().0);
        let is_known = |hash| state.dedupe.contains(hash) || state.dedupe.contains_request(hash);
        let known = ids.filter(|(_, id)| is_known(u128::from_le_bytes(**id)));
        let oldest = state.dedupe.start().unwrap_or(Seq(u64::MAX));
        Ok(proto::PeerFenced {
            known: known.map(|(index, _)| index).collect(),
            oldest_generation: state.fences.before(oldest).generation(),
            fences: if fence.ids.is_empty() {
                state.fences.0.clone()
            } else {
                Vec::new()
            },
        })
    }

    /// Waits for the actor, but not for a quorum that has stopped answering.
    async fn request(
        &self,
        message: impl FnOnce(Reply) -> ShardMessage,
    ) -> Result<Vec<Appended>, AppendError> {
        let shard = self.id;
        let unknown = |reason: &str| {
            Err(AppendError::Unknown {
                shard,
                reason: reason.to_owned(),
            })
        };
        let call = self.actor.call(message, Some(APPEND_DEADLINE));
        let Some(answer) = self.while_in_contact(call).await else {
            return unknown(NO_CONTACT);
        };
        match answer {
            Ok(CallResult::Success(result)) => result,
            Ok(CallResult::Timeout) if self.disk.is_full() => {
                unknown("the disk is full, the events are written when there is space")
            }
            Ok(CallResult::Timeout) => unknown("no commit within the deadline"),
            Ok(CallResult::SenderError) => unknown("the shard stopped before it answered"),
            Err(_not_sent) => Err(AppendError::Stopped { shard }),
        }
    }

    /// On the leader: the positions, confirmed by a quorum and applied here.
    ///
    /// # Errors
    /// [`ReadError::NoLeader`] when leadership cannot be confirmed.
    pub(crate) async fn read_index(&self) -> Result<Positions, ReadError> {
        self.while_in_contact(self.group.read_index())
            .await
            .ok_or_else(|| ReadError::NoLeader(NO_CONTACT.to_owned()))?
            .map_err(|error| ReadError::NoLeader(error.to_string()))?;
        Ok(self.positions())
    }

    /// Committed events from `request.from_seq` on: from memory near the tail, else from disk.
    ///
    /// # Errors
    /// [`ReadError`].
    pub(crate) async fn read(&self, mut request: ScanRequest) -> Result<Page, ReadError> {
        request.to_seq_exclusive = self.applied(request.to_seq_exclusive).await?;
        if request.from_seq >= request.to_seq_exclusive {
            return Ok(Page {
                blocks: Vec::new(),
                next: request.from_seq,
            });
        }
        let from_memory = self.committed.state().recent.read(&request);
        if let Some(page) = from_memory {
            return Ok(page);
        }
        self.durable(request.to_seq_exclusive).await?;
        let store = self.store.clone();
        tokio::task::spawn_blocking(move || scan(&store, &request))
            .await
            .map_err(|_joined| ReadError::Stopped)?
    }

    /// A page of committed events, if they are still in memory.
    pub(crate) fn read_recent(&self, mut request: ScanRequest) -> Option<Page> {
        request.to_seq_exclusive = self.positions().tail();
        let page = self.committed.state().recent.read(&request)?;
        (page.next > request.from_seq).then_some(page)
    }

    /// Headers of committed batches that may match, with the number of their first event; no batch is opened.
    ///
    /// # Errors
    /// [`ReadError`].
    pub(crate) async fn heads(
        &self,
        mut request: ScanRequest,
    ) -> Result<Vec<(Seq, proto::BatchHeader)>, ReadError> {
        request.to_seq_exclusive = self.applied(request.to_seq_exclusive).await?;
        if request.from_seq >= request.to_seq_exclusive {
            return Ok(Vec::new());
        }
        self.durable(request.to_seq_exclusive).await?;
        let store = self.store.clone();
        let heads = tokio::task::spawn_blocking(move || store.heads(&request))
            .await
            .map_err(|_joined| ReadError::Stopped)?;
        Ok(heads?)
    }

    /// Waits until everything below `to` is applied here. Without an upper bound, returns the current tail.
    pub(crate) async fn applied(&self, to: Seq) -> Result<Seq, ReadError> {
        if to == Seq(u64::MAX) {
            return Ok(self.positions().tail());
        }
        let mut positions = self.watch();
        let behind = || {
            ReadError::NoLeader(format!(
                "this replica is behind: {} of {to}",
                self.positions().tail()
            ))
        };
        match tokio::time::timeout(READ_DEADLINE, positions.wait_for(|now| now.tail() >= to)).await
        {
            Ok(Ok(_)) => Ok(to),
            Ok(Err(_closed)) => Err(ReadError::Stopped),
            Err(_late) => Err(behind()),
        }
    }

    /// Waits until events below `to` are in this replica's file: a leader applies what two others have on disk, maybe
    /// before its own disk does.
    async fn durable(&self, to: Seq) -> Result<(), ReadError> {
        let end = Instant::now() + READ_DEADLINE;
        while self.store.stats()?.next_seq < to {
            if Instant::now() > end {
                return Err(ReadError::NoLeader(
                    "this replica's disk is behind".to_owned(),
                ));
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
        Ok(())
    }

    /// Ends the actor, then the group; what was acknowledged is on disk already.
    pub(crate) async fn stop(&self) {
        crate::common::supervisor::join(&self.actor).await;
        if let Err(error) = self.group.shutdown().await {
            tracing::warn!(shard = %self.id, %error, "group did not stop cleanly");
        }
    }
}

fn scan(store: &Store, request: &ScanRequest) -> Result<Page, ReadError> {
    let page = store.scan(request)?;
    let open = |block: &watershed_hot::Block| {
        let batch = EventBatch::open(&block.batch)
            .expect("invariant: the store checks every entry's checksum");
        (block.first_seq, Arc::new(batch))
    };
    Ok(Page {
        blocks: page.blocks.iter().map(open).collect(),
        next: page.next_seq,
    })
}
