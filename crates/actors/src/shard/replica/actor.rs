//! The one owner of a shard's appends: joins what waits, recognises retries, proposes one entry at a time.
//!
//! One entry in flight makes the order plain: when it is answered, everything before it is committed.
//!
//! Appends that arrive meanwhile are joined into the next entry (group commit), which is
//! [paced](crate::shard::pace). Retries are recognised against applied ids only, so after a failed
//! proposal the actor confirms its leadership first.
//! [Fences](super::fences) take the same path, so that no append is checked before one and logged after it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use prost::Message as _;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use watershed_cluster::{Group, GroupError};
use watershed_schema::limits::ENTRY_COALESCED_BYTES_MAX;
use watershed_schema::{EntryKind, NodeId, ShardId, Term, proto};
use watershed_supervision::essential;

use super::dedupe::tick_interval;
use super::entry::Entry;
use super::error::AppendError;
use super::machine::Committed;
use super::types::{Appended, Pieces};
use crate::Permit;
use crate::shard::pace::{Pace, is_full};

pub(crate) type Reply = RpcReplyPort<Result<Vec<Appended>, AppendError>>;

pub(crate) enum ShardMessage {
    /// Events to commit.
    Append(Pieces, Reply),
    /// Answered when the log has a fence of this generation or a later one.
    Fence(u64, Reply),
    /// Leadership was confirmed: everything older than this term is applied.
    Ready(Term),
    /// Another node leads: appends that waited for the election must go there.
    Elsewhere,
    /// Leadership could not be confirmed.
    NotReady,
    /// A part of the deduplication window has passed.
    Tick,
    /// The wait for more requests may be over.
    Waited,
    /// The entry in flight came to an end.
    Proposed {
        waiting: Vec<Waiting>,
        result: Result<(), GroupError>,
    },
}

impl ractor::Message for ShardMessage {}

/// A request that waits for the entry in flight.
pub(crate) struct Waiting {
    appended: Vec<Appended>,
    reply: Reply,
    _permit: Option<Arc<Permit>>,
}

#[derive(PartialEq)]
enum Phase {
    Confirming,
    Idle,
    Proposing,
}

pub(crate) struct ShardActor;

pub(crate) struct ShardState {
    id: ShardId,
    me: NodeId,
    group: Group,
    committed: Arc<Committed>,
    phase: Phase,
    /// The last in which leadership was confirmed. In a later one, what is applied here may lack what others committed
    /// between: a retry of that would not be recognised.
    term: Term,
    pending: Vec<(Pieces, Reply)>,
    pace: Pace,
    /// Whether [`ShardMessage::Waited`] will come, which is never after the end of a later wait.
    has_timer: bool,
    fences: Vec<(u64, Reply)>,
    accepts_writes: Box<dyn Fn() -> bool + Send + Sync>,
    /// The term in which this node led and accepted writes at the last tick, if it did.
    served_in: Option<Term>,
}

pub(crate) struct ShardArguments {
    pub(crate) id: ShardId,
    pub(crate) me: NodeId,
    pub(crate) group: Group,
    pub(crate) committed: Arc<Committed>,
    pub(crate) commit_wait: Duration,
    pub(crate) accepts_writes: Box<dyn Fn() -> bool + Send + Sync>,
}

impl Actor for ShardActor {
    type Msg = ShardMessage;
    type State = ShardState;
    type Arguments = ShardArguments;

    async fn pre_start(
        &self,
        myself: ActorRef<ShardMessage>,
        arguments: ShardArguments,
    ) -> Result<ShardState, ActorProcessingErr> {
        let ShardArguments {
            id,
            me,
            group,
            committed,
            accepts_writes,
            commit_wait,
        } = arguments;
        let state = ShardState {
            id,
            me,
            group,
            committed,
            phase: Phase::Confirming,
            term: Term(0),
            pending: Vec::new(),
            pace: Pace::new(commit_wait),
            has_timer: false,
            fences: Vec::new(),
            accepts_writes,
            served_in: None,
        };
        drop(myself.cast(ShardMessage::Tick));
        state.confirm(myself);
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<ShardMessage>,
        message: ShardMessage,
        state: &mut ShardState,
    ) -> Result<(), ActorProcessingErr> {
        watershed_supervision::inject("shard");
        match message {
            ShardMessage::Append(piece, reply) => {
                state.pending.push((piece, reply));
                state.refuse_if_led_elsewhere();
            }
            ShardMessage::Fence(generation, reply) => {
                state.fences.push((generation, reply));
                state.refuse_if_led_elsewhere();
            }
            ShardMessage::Ready(term) => (state.phase, state.term) = (Phase::Idle, term),
            ShardMessage::Elsewhere => state.refuse_all(),
            ShardMessage::NotReady => {
                state.refuse_all();
                state.confirm(myself.clone());
            }
            ShardMessage::Tick => state.tick(&myself),
            ShardMessage::Waited => state.has_timer = false,
            ShardMessage::Proposed { waiting, result } => state.answer(waiting, result, &myself),
        }
        state.propose_next(myself);
        Ok(())
    }
}

impl ShardState {
    /// Waits until this node leads, then until everything committed before is applied here.
    fn confirm(&self, myself: ActorRef<ShardMessage>) {
        let (group, me) = (self.group.clone(), self.me);
        tokio::spawn(essential("shard", async move {
            let mut leader = group.watch_leader();
            let term = loop {
                let now = leader.current();
                match now.leader {
                    Some(leader) if leader == me => break now.term,
                    Some(_) => drop(myself.cast(ShardMessage::Elsewhere)),
                    None => {}
                }
                if leader.changed().await.is_none() {
                    return;
                }
            };
            let confirmed = group.read_index().await.is_ok();
            let message = if confirmed {
                ShardMessage::Ready(term)
            } else {
                ShardMessage::NotReady
            };
            if !confirmed {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            drop(myself.cast(message));
        }));
    }

    /// Ages the remembered ids if senders could retry since the last tick. A lost tick only keeps them longer.
    fn tick(&mut self, myself: &ActorRef<ShardMessage>) {
        drop(myself.send_after(tick_interval(), || ShardMessage::Tick));
        let is_serving = self.group.live_leader() == Some(self.me) && (self.accepts_writes)();
        let term = is_serving.then(|| self.group.term());
        let has_served = std::mem::replace(&mut self.served_in, term) == term && is_serving;
        let state = self.committed.state();
        if !has_served || state.dedupe.start().is_none() {
            return;
        }
        let tick = proto::Archived {
            to_seq_exclusive: state.positions.archived().0,
            is_tick: true,
            ..proto::Archived::default()
        };
        let (group, payload) = (self.group.clone(), Bytes::from(tick.encode_to_vec()));
        tokio::spawn(async move { drop(group.propose(EntryKind::Archived, payload).await) });
    }

    /// Refuses requests at once while another node leads. A leader that has only just been
    /// elected confirms that first.
    fn refuse_if_led_elsewhere(&mut self) {
        if self.phase == Phase::Confirming
            && self.group.leader().is_some_and(|leader| leader != self.me)
        {
            self.refuse_all();
        }
    }

    fn refuse_all(&mut self) {
        let refused = AppendError::NotLeader {
            shard: self.id,
            leader: self.group.leader().filter(|leader| *leader != self.me),
        };
        let appends = self.pending.drain(..).map(|(_, reply)| reply);
        for reply in appends.chain(self.fences.drain(..).map(|(_, reply)| reply)) {
            drop(reply.send(Err(refused.clone())));
        }
    }

    fn propose_next(&mut self, myself: ActorRef<ShardMessage>) {
        if self.phase == Phase::Idle {
            self.fence(&myself);
        }
        while self.phase == Phase::Idle && !self.pending.is_empty() && !self.waits(&myself) {
            let (entry, mut waiting) = self.take_entry();
            if acknowledges_early() {
                acknowledge(std::mem::take(&mut waiting));
            }
            if entry.is_empty() {
                self.end_round(waiting);
            } else {
                metrics::counter!("watershed_append_entries_total").increment(1);
                let committed = Arc::clone(&self.committed);
                let payload = move || {
                    let (payload, batches) = entry.seal();
                    committed.remember(payload.clone(), batches);
                    payload
                };
                self.propose(EntryKind::Append, payload, waiting, myself.clone());
            }
        }
    }

    /// Refuses appends of earlier generations, and proposes a fence if a request has a later one.
    fn fence(&mut self, myself: &ActorRef<ShardMessage>) {
        let positions = self.committed.state().positions;
        let (shard, generation) = (self.id, positions.generation());
        let is_outdated = |(piece, _): &mut (Pieces, Reply)| piece.generation < generation;
        for (_, reply) in self.pending.extract_if(.., is_outdated) {
            drop(reply.send(Err(AppendError::Rerouted { shard, generation })));
        }
        let of_appends = self.pending.iter().map(|(piece, _)| piece.generation);
        let wanted = of_appends
            .chain(self.fences.iter().map(|(wanted, _)| *wanted))
            .max();
        let waiting = self.fences.drain(..).map(|(_, reply)| Waiting {
            appended: Vec::new(),
            reply,
            _permit: None,
        });
        let waiting = waiting.collect();
        let Some(fence_generation) = wanted.filter(|wanted| *wanted > generation) else {
            return acknowledge(waiting);
        };
        watershed_supervision::fail_point!("routing::before_fence");
        let fence = proto::Archived {
            to_seq_exclusive: positions.archived().0,
            fence_generation,
            ..proto::Archived::default()
        };
        let payload = move || fence.encode_to_vec().into();
        self.propose(EntryKind::Archived, payload, waiting, myself.clone());
    }

    /// The next entry: waiting batches without what is committed already, up to the entry's size.
    fn take_entry(&mut self) -> (Entry, Vec<Waiting>) {
        let (mut entry, taken) = (Entry::default(), self.fitting());
        let state = self.committed.state();
        let waiting = self.pending.drain(..taken).map(|(pieces, reply)| {
            let add = |batch| entry.add(batch, &state.dedupe);
            Waiting {
                appended: pieces.batches.into_iter().map(add).collect(),
                reply,
                _permit: Some(pieces.permit),
            }
        });
        let waiting = waiting.collect();
        (entry, waiting)
    }

    /// The bytes of each request that waits.
    fn sizes(&self) -> impl Iterator<Item = usize> {
        self.pending.iter().flat_map(|(pieces, _)| pieces.sizes())
    }

    /// Whether the next entry waits for more requests. A timer ends that.
    fn waits(&mut self, myself: &ActorRef<ShardMessage>) -> bool {
        if is_full(self.sizes()) {
            return false;
        }
        let Some(wait) = self.pace.wait(Instant::now(), self.sizes().count()) else {
            return false;
        };
        if !std::mem::replace(&mut self.has_timer, true) {
            drop(myself.send_after(wait, || ShardMessage::Waited));
        }
        true
    }

    /// Acknowledges the requests of an entry that is committed, or that had no new event.
    fn end_round(&mut self, waiting: Vec<Waiting>) {
        let answered: usize = waiting.iter().map(|one| one.appended.len()).sum();
        let open = answered + self.sizes().count();
        self.pace.end(Instant::now(), open);
        acknowledge(waiting);
    }

    /// The number of waiting batches that fit into one entry; at least one.
    fn fitting(&self) -> usize {
        let mut bytes = 0;
        let fits = |(piece, _): &&(Pieces, Reply)| {
            bytes += piece.sizes().sum::<usize>();
            bytes <= ENTRY_COALESCED_BYTES_MAX
        };
        self.pending.iter().take_while(fits).count().max(1)
    }

    /// The payload is encoded outside the actor.
    fn propose(
        &mut self,
        kind: EntryKind,
        payload: impl FnOnce() -> Bytes + Send + 'static,
        waiting: Vec<Waiting>,
        myself: ActorRef<ShardMessage>,
    ) {
        self.phase = Phase::Proposing;
        let (group, term) = (self.group.clone(), self.term);
        tokio::spawn(essential("shard", async move {
            let result = group.propose_in(term, kind, payload()).await.map(drop);
            drop(myself.cast(ShardMessage::Proposed { waiting, result }));
        }));
    }

    fn answer(
        &mut self,
        waiting: Vec<Waiting>,
        result: Result<(), GroupError>,
        myself: &ActorRef<ShardMessage>,
    ) {
        match result {
            Ok(()) => {
                self.phase = Phase::Idle;
                self.end_round(waiting);
            }
            Err(error) => {
                self.phase = Phase::Confirming;
                let failed = match error {
                    GroupError::NotLeader { leader } => AppendError::NotLeader {
                        shard: self.id,
                        leader,
                    },
                    error => AppendError::Unknown {
                        shard: self.id,
                        reason: error.to_string(),
                    },
                };
                waiting
                    .into_iter()
                    .for_each(|one| drop(one.reply.send(Err(failed.clone()))));
                self.confirm(myself.clone());
            }
        }
    }
}

/// `chaos` breaks the promise on purpose, to see its checker find it.
fn acknowledges_early() -> bool {
    watershed_supervision::fail_point!("shard::ack_before_commit", |_| true);
    false
}

/// The only place where an append is acknowledged: its entry is committed.
fn acknowledge(waiting: Vec<Waiting>) {
    for one in waiting {
        drop(one.reply.send(Ok(one.appended)));
    }
}
