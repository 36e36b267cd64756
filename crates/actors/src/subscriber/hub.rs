//! The actor in which streams sleep while they are at the tail.
//!
//! A sleeping stream is only an entry here, without a task, timer or buffer. An actor for each
//! stream would have to look at every event. Instead each shard with sleepers is read once, its
//! events are matched against an index of all filters, and a woken stream reads on from the event
//! that woke it. Streams that share a filter are one entry of that index.

mod watch;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ractor::rpc::CallResult;
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, RpcReplyPort};
use tokio::task::{JoinError, spawn_blocking};
use watershed_schema::{EventBatch, Seq, ShardId, TenantId};
use watershed_supervision::essential;

use super::Cursor;
use super::filter::Filter;
use super::index::Index;
use super::turns::{Turns, Wake};
use crate::control::shards::Shards;
use crate::shard::replica::{Page, ReadError};
use watch::Watch;

/// A stream is woken after so many events of a shard that it did not want, to tell its client a newer token: as many are
/// read again when it resumes.
const PASSED_OVER_MAX: u64 = 100_000;
/// The keys of a larger batch are computed on a blocking thread.
const SMALL_BYTES: usize = 256 << 10;

/// A stream that has seen everything up to its cursors.
pub(super) struct Sleeper {
    pub(super) tenant: TenantId,
    pub(super) filter: Arc<Filter>,
    pub(super) cursors: Vec<Cursor>,
    /// A fence of a later generation wakes it.
    pub(super) generation: u64,
    /// Receives the positions to continue from. No matching event is before them.
    pub(super) wake: Wake,
}

pub(super) enum HubMessage {
    /// Sleep under a number. It is woken at once if a shard has been read beyond its cursor.
    Sleep(u64, Sleeper),
    /// Its client went.
    Leave(u64, TenantId, Arc<Filter>),
    /// New events of a shard, if any. The reply is the next position, or `None` without sleepers.
    Came(
        ShardId,
        Option<Result<Page, ReadError>>,
        RpcReplyPort<Option<Seq>>,
    ),
}

impl ractor::Message for HubMessage {}

/// A shard that is read for sleeping streams: all events before `at` were matched against them.
struct Watched {
    at: Seq,
    /// Of the last fence that has woken its sleepers.
    generation: u64,
    sleepers: usize,
}

pub(super) struct State {
    shards: Shards,
    watched: BTreeMap<ShardId, Watched>,
    sleepers: HashMap<u64, Sleeper>,
    tenants: HashMap<TenantId, Index>,
    /// By the number of their filter.
    groups: HashMap<u64, Group>,
    turns: Turns,
}

/// The streams that share a filter.
#[derive(Default)]
struct Group {
    all: BTreeSet<u64>,
    asleep: BTreeSet<u64>,
}

/// The index holds a filter, so its address stays its own.
fn number(filter: &Arc<Filter>) -> u64 {
    Arc::as_ptr(filter).addr() as u64
}

struct HubActor;

/// A handle on the actor. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Hub {
    actor: ActorRef<HubMessage>,
    ids: Arc<AtomicU64>,
    pub(super) turns: Turns,
}

/// A stream's entry in the index, removed on drop. It stays while the stream is awake, because
/// indexing a filter with many values for each sleep would be slow.
pub(super) struct SleeperPosition {
    hub: Hub,
    id: u64,
    tenant: TenantId,
    filter: Arc<Filter>,
}

impl Drop for SleeperPosition {
    fn drop(&mut self) {
        drop(self.hub.actor.cast(HubMessage::Leave(
            self.id,
            self.tenant.clone(),
            Arc::clone(&self.filter),
        )));
    }
}

impl Hub {
    pub(crate) async fn start(
        shards: Shards,
        supervisor: ActorCell,
    ) -> Result<Self, ractor::SpawnErr> {
        let turns = Turns::default();
        let state = State {
            shards,
            watched: BTreeMap::new(),
            sleepers: HashMap::new(),
            tenants: HashMap::new(),
            groups: HashMap::new(),
            turns: turns.clone(),
        };
        Ok(Self {
            actor: HubActor::spawn_linked(None, HubActor, state, supervisor)
                .await?
                .0,
            ids: Arc::default(),
            turns,
        })
    }

    /// A place for a stream that will sleep, now and then.
    pub(super) fn place(&self, tenant: TenantId, filter: Arc<Filter>) -> SleeperPosition {
        SleeperPosition {
            hub: self.clone(),
            id: self.ids.fetch_add(1, Ordering::Relaxed),
            tenant,
            filter,
        }
    }

    pub(crate) async fn stop(&self) {
        crate::common::supervisor::join(&self.actor).await;
    }
}

impl SleeperPosition {
    /// If the hub has stopped, the sleeper is dropped.
    pub(super) fn sleep(&self, sleeper: Sleeper) {
        drop(self.hub.actor.cast(HubMessage::Sleep(self.id, sleeper)));
    }
}

pub(super) fn called<T>(
    answer: Result<CallResult<T>, ractor::MessagingErr<HubMessage>>,
) -> Result<T, ReadError> {
    match answer {
        Ok(CallResult::Success(answer)) => Ok(answer),
        Ok(CallResult::Timeout | CallResult::SenderError) | Err(_) => Err(ReadError::Stopped),
    }
}

impl Actor for HubActor {
    type Msg = HubMessage;
    type State = State;
    type Arguments = State;

    async fn pre_start(
        &self,
        _: ActorRef<HubMessage>,
        state: State,
    ) -> Result<State, ActorProcessingErr> {
        Ok(state)
    }

    async fn handle(
        &self,
        me: ActorRef<HubMessage>,
        message: HubMessage,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        watershed_supervision::inject("subscriber-hub");
        match message {
            HubMessage::Sleep(id, sleeper) => state.sleep(id, sleeper, &me),
            HubMessage::Leave(id, tenant, filter) => state.leave(id, &tenant, number(&filter)),
            HubMessage::Came(shard, page, reply) => {
                if let Some(Ok(page)) = &page {
                    state.read(shard, page).await?;
                }
                drop(reply.send(state.came(shard, page.is_some_and(|page| page.is_err()))));
            }
        }
        Ok(())
    }
}

impl State {
    fn sleep(&mut self, id: u64, sleeper: Sleeper, me: &ActorRef<HubMessage>) {
        let is_behind = |cursor: &Cursor| {
            self.watched.get(&cursor.shard).is_some_and(|watched| {
                watched.at > cursor.next || watched.generation > sleeper.generation
            })
        };
        if sleeper.cursors.iter().any(is_behind) {
            return self.turns.add(&sleeper.tenant, sleeper.wake, Vec::new());
        }
        self.take(id);
        for cursor in &sleeper.cursors {
            self.watch(cursor, me);
        }
        let filter = number(&sleeper.filter);
        let group = self.groups.entry(filter).or_default();
        if group.all.insert(id) {
            let index = self.tenants.entry(sleeper.tenant.clone()).or_default();
            index.insert(filter, Arc::clone(&sleeper.filter));
        }
        group.asleep.insert(id);
        self.sleepers.insert(id, sleeper);
    }

    fn watch(&mut self, cursor: &Cursor, me: &ActorRef<HubMessage>) {
        if let Some(watched) = self.watched.get_mut(&cursor.shard) {
            watched.sleepers += 1;
        } else {
            let shard = self.shards.get(cursor.shard);
            self.watched.insert(
                cursor.shard,
                Watched {
                    at: cursor.next,
                    generation: 0,
                    sleepers: 1,
                },
            );
            tokio::spawn(essential(
                "subscriber-hub",
                Watch {
                    shard: shard.clone(),
                    hub: me.clone(),
                }
                .run(cursor.next),
            ));
        }
    }

    fn leave(&mut self, id: u64, tenant: &TenantId, filter: u64) {
        self.take(id);
        let (Some(group), Some(index)) =
            (self.groups.get_mut(&filter), self.tenants.get_mut(tenant))
        else {
            return;
        };
        group.all.remove(&id);
        if group.all.is_empty() {
            self.groups.remove(&filter);
            index.remove(filter);
        }
        if index.is_empty() {
            self.tenants.remove(tenant);
        }
    }

    /// Takes a sleeper out; it stays in the index.
    fn take(&mut self, id: u64) -> Option<Sleeper> {
        let sleeper = self.sleepers.remove(&id)?;
        if let Some(group) = self.groups.get_mut(&number(&sleeper.filter)) {
            group.asleep.remove(&id);
        }
        for cursor in &sleeper.cursors {
            if let Some(watched) = self.watched.get_mut(&cursor.shard) {
                watched.sleepers -= 1;
            }
        }
        Some(sleeper)
    }

    fn came(&mut self, shard: ShardId, has_failed: bool) -> Option<Seq> {
        // They find out by themselves what is wrong, or what is lost.
        if has_failed {
            self.wake_all(shard, |_, _| true);
        }
        let generation = self.shards.get(shard).positions().generation();
        if std::mem::replace(&mut self.watched.get_mut(&shard)?.generation, generation) < generation
        {
            self.wake_all(shard, |sleeper, _| sleeper.generation < generation);
        }
        if self.watched.get(&shard)?.sleepers == 0 {
            self.watched.remove(&shard);
            return None;
        }
        Some(self.watched.get(&shard)?.at)
    }

    async fn read(&mut self, shard: ShardId, page: &Page) -> Result<(), JoinError> {
        let Some(at) = self.watched.get(&shard).map(|watched| watched.at) else {
            return Ok(());
        };
        for (first, batch) in &page.blocks {
            self.held_against(shard, *first, batch).await?;
        }
        if let Some(watched) = self.watched.get_mut(&shard) {
            watched.at = page.next.max(at);
        }
        if at.0 / PASSED_OVER_MAX != page.next.0 / PASSED_OVER_MAX {
            self.wake_all(shard, |_, cursor| {
                page.next.0 - cursor.next.0.min(page.next.0) >= PASSED_OVER_MAX
            });
        }
        Ok(())
    }

    /// Wakes the streams that match an event of the batch which they have not seen.
    async fn held_against(
        &mut self,
        shard: ShardId,
        first: Seq,
        batch: &Arc<EventBatch>,
    ) -> Result<(), JoinError> {
        let Some(index) = self.tenants.get_mut(batch.tenant()) else {
            return Ok(());
        };
        let found;
        if index.has_keys() && batch.body().len() > SMALL_BYTES {
            let (own, batch) = (std::mem::take(index), Arc::clone(batch));
            (found, *index) = spawn_blocking(move || (own.find(shard, first, &batch), own)).await?;
        } else {
            found = index.find(shard, first, batch);
        }
        // Every stream reports an unreadable row to its client.
        let Ok(found) = found else {
            self.wake_all(shard, |_, _| true);
            return Ok(());
        };
        for (filter, rows) in found {
            let [from, last] = [rows.start(), rows.end()].map(|row| Seq(first.0 + *row as u64));
            let asleep = self.groups.get(&filter).map(|group| &group.asleep);
            for id in Vec::from_iter(asleep.into_iter().flatten().copied()) {
                self.wake(id, shard, from, last);
            }
        }
        Ok(())
    }

    /// Wakes a stream for the events from `seq` to `last`, unless it has seen them.
    fn wake(&mut self, id: u64, shard: ShardId, seq: Seq, last: Seq) {
        let wants = |sleeper: &Sleeper| {
            let mut cursors = sleeper.cursors.iter();
            cursors.any(|one| one.shard == shard && one.next <= last)
        };
        if !self.sleepers.get(&id).is_some_and(wants) {
            return;
        }
        let Some(Sleeper {
            tenant,
            cursors,
            wake,
            ..
        }) = self.take(id)
        else {
            return;
        };
        let on = |Cursor { shard: other, next }| {
            let read = self.watched.get(&other).map_or(next, |watched| watched.at);
            Cursor {
                shard: other,
                next: next.max(if other == shard { seq } else { read }),
            }
        };
        self.turns
            .add(&tenant, wake, cursors.into_iter().map(on).collect());
    }

    /// Wakes all streams that sleep on a shard, at their current positions.
    fn wake_all(&mut self, shard: ShardId, which: impl Fn(&Sleeper, &Cursor) -> bool) {
        let sleeping = self.sleepers.iter().filter_map(|(id, sleeper)| {
            let mut cursors = sleeper.cursors.iter();
            Some((
                *id,
                cursors
                    .find(|cursor| cursor.shard == shard && which(sleeper, cursor))?
                    .next,
            ))
        });
        for (id, next) in sleeping.collect::<Vec<_>>() {
            let read = self.watched.get(&shard).map_or(next, |watched| watched.at);
            self.wake(id, shard, next.max(read), next.max(read));
        }
    }
}
