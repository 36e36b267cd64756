//! Subscribers read the log as their consumers pull, and sleep in the node's [`Hub`] at the tail.
//!
//! Nothing is buffered for a slow consumer. Events that have left the hot tier are reported as
//! [`Step::Trimmed`] and read from the lake by the caller, so this crate needs no SQL.
//!
//! A fence in one of its shards tells a subscriber that the routing has changed, before any of the
//! tenant's events is in a new shard.

mod by_shard;
mod deletions;
mod filter;
mod hub;
mod index;
mod pages;
mod results;
mod skip;
mod turns;

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::oneshot;
use watershed_memory::{BRIEF_WAIT, Purpose, Reservation};
use watershed_schema::proto::GapReason;
use watershed_schema::{EventBatch, Seq, ShardId, TenantId};
use watershed_supervision::boxed;

pub use deletions::Deletions;
pub use filter::{Filter, FilterError, Key};
pub(crate) use hub::Hub;
pub use pages::Pages;
pub use results::{ResultName, Results};
pub use turns::Turn;

use crate::control::shards::Shards;
use crate::shard::ShardHandle;
use crate::shard::replica::{Erased, ReadError};
use hub::{Sleeper, SleeperPosition};

/// The number of events skipped during a sleep at which the consumer gets an empty step.
const PASSED_OVER_MAX: u64 = 10_000;
/// A stream that is further behind looks up its next event.
const SKIP_BEHIND: u64 = 256;

/// The position of a stream in a shard: the next event that it has not seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cursor {
    /// The shard.
    pub shard: ShardId,
    /// Next event.
    pub next: Seq,
}

/// The shards of a stream, and where it starts in them.
#[derive(Clone, Debug, Default)]
pub struct Course {
    /// One for each shard.
    pub cursors: Vec<Cursor>,
    /// The generation of the routing that names these shards.
    pub generation: u64,
    /// For each change of the routing, oldest first: its position in the shards that it concerns. All of
    /// them are read up to there before any is read on, so that a key which has moved keeps its order.
    pub cuts: VecDeque<Vec<Cursor>>,
}

/// The next range of a shard.
#[derive(Clone, Debug)]
pub enum Step {
    /// Events `[from, to)`: batches of the stream's tenant with the number of their first event, which may be
    /// before `from`. What is missing was held against the stream's filter already.
    Events {
        /// The shard.
        shard: ShardId,
        /// First position covered.
        from: Seq,
        /// Position behind the last.
        to: Seq,
        /// The batches.
        blocks: Vec<(Seq, Arc<EventBatch>)>,
    },
    /// Events `[from, to)` are no longer in the hot tier, or some of them were deleted from the lake.
    Trimmed {
        /// The shard.
        shard: ShardId,
        /// First position that is gone.
        from: Seq,
        /// First position still here.
        to: Seq,
    },
    /// Events `[from, to)` are not delivered.
    Gap {
        /// The shard.
        shard: ShardId,
        /// First position lost.
        from: Seq,
        /// Where it goes on.
        to: Seq,
        /// Why.
        reason: GapReason,
    },
}

/// The behaviour of a stream that falls behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnLag {
    /// Reads everything, however long it takes.
    CatchUp,
    /// Skips to the tail when the lag exceeds `events`, and reports a gap.
    Drop {
        /// Events.
        events: u64,
    },
}

/// A stream's reader.
pub struct Subscriber {
    hub: Hub,
    shards: Shards,
    generation: u64,
    cuts: VecDeque<Vec<Cursor>>,
    pages: Pages,
    /// The page of the last step, which the consumer holds until it asks for the next.
    memory: Reservation,
    tenant: TenantId,
    filter: Arc<Filter>,
    on_lag: OnLag,
    follows: VecDeque<Follow>,
    /// Where it sleeps.
    place: Option<SleeperPosition>,
    /// Ranges that were skipped during a sleep.
    passed: VecDeque<Step>,
    /// Whether it has waited for its turn since it last read a page.
    has_turn: bool,
}

struct Follow {
    shard: ShardHandle,
    next: Seq,
    /// The last deletion that its steps take into account.
    erased: Erased,
}

/// Counts a piece of the work of streams.
pub fn count_work(kind: &'static str) {
    metrics::counter!("watershed_streams_work_total", "kind" => kind).increment(1);
}

impl Subscriber {
    pub(crate) fn new(
        hub: Hub,
        shards: Shards,
        pages: Pages,
        tenant: TenantId,
        filter: Arc<Filter>,
        on_lag: OnLag,
        course: Course,
    ) -> Self {
        let mut subscriber = Self {
            hub,
            shards,
            generation: 0,
            cuts: VecDeque::new(),
            memory: pages.memory().empty(Purpose::Stream),
            pages,
            tenant,
            filter,
            on_lag,
            follows: VecDeque::new(),
            place: None,
            passed: VecDeque::new(),
            has_turn: false,
        };
        subscriber.follow(course);
        subscriber
    }

    /// Adds the shards of a course that it does not read yet.
    pub fn follow(&mut self, course: Course) {
        self.follows
            .reserve_exact(course.cursors.len().saturating_sub(self.follows.len()));
        for Cursor { shard, next } in course.cursors {
            if self.position(shard).is_none() {
                let shard = self.shards.get(shard).clone();
                let erased = shard.known_erasure();
                self.follows.push_back(Follow {
                    shard,
                    next,
                    erased,
                });
            }
        }
        (self.generation, self.cuts) = (course.generation, course.cuts);
    }

    /// Its tenant.
    #[must_use]
    pub fn tenant(&self) -> &TenantId {
        &self.tenant
    }

    /// Waits behind the other streams that have work.
    #[boxed]
    pub async fn take_turn(&self) {
        self.hub.turns.wait(&self.tenant).await;
    }

    /// Its position in each shard.
    #[must_use]
    pub fn cursors(&self) -> Vec<Cursor> {
        let cursor = |follow: &Follow| Cursor {
            shard: follow.shard.id(),
            next: follow.next,
        };
        self.follows.iter().map(cursor).collect()
    }

    /// Waits for the next step. Dropped, it has taken nothing that is not read again.
    ///
    /// # Errors
    /// [`ReadError`] when the log cannot be read, or the tenant's shards have changed.
    #[boxed]
    pub async fn next(&mut self) -> Result<Step, ReadError> {
        self.memory.shrink(usize::MAX);
        loop {
            if let Some(step) = self.passed.pop_front() {
                return Ok(step);
            }
            for index in 0..self.follows.len() {
                let cut = self.cut(self.follows[index].shard.id());
                if let Some(step) = self.step(index, cut).await? {
                    self.follows.rotate_left(index + 1);
                    return Ok(step);
                }
            }
            if self.cuts.is_empty() {
                self.sleep().await?;
            } else {
                Box::pin(self.pass_cut()).await?;
            }
        }
    }

    /// The position in a shard before which the next step ends.
    fn cut(&self, shard: ShardId) -> Seq {
        let mut cut = self.cuts.iter().flatten();
        cut.find(|cursor| cursor.shard == shard)
            .map_or(Seq(u64::MAX), |cursor| cursor.next)
    }

    /// Drops the first cut if all shards have reached it. Otherwise this node lacks some of their events.
    async fn pass_cut(&mut self) -> Result<(), ReadError> {
        let mut first = self.cuts.front().into_iter().flatten();
        match first.find(|cursor| self.position(cursor.shard) < Some(cursor.next)) {
            Some(behind) => drop(self.shards.get(behind.shard).read_index().await?),
            None => drop(self.cuts.pop_front()),
        }
        Ok(())
    }

    /// Continues after a fence, unless the change concerns its tenant.
    async fn pass_fence(&mut self, generation: u64) -> Result<(), ReadError> {
        self.shards.catch_up(generation).await?;
        let (routing, generation) = self.shards.routing();
        if routing
            .history(&self.tenant)
            .iter()
            .any(|period| period.since > self.generation)
        {
            return Err(ReadError::Rerouted);
        }
        self.generation = generation;
        Ok(())
    }

    /// The next event of a shard that it has not seen.
    #[must_use]
    pub fn position(&self, shard: ShardId) -> Option<Seq> {
        self.follows
            .iter()
            .find(|follow| follow.shard.id() == shard)
            .map(|follow| follow.next)
    }

    /// Returns to `from` if events of the shard were deleted since the last call, or since the start.
    /// The caller must then discard what it has read from there on, from either tier.
    ///
    /// # Errors
    /// [`ReadError`] when the shard has no leader.
    #[boxed]
    pub async fn rewind_if_erased(&mut self, shard: ShardId, from: Seq) -> Result<bool, ReadError> {
        let mut follows = self.follows.iter_mut();
        let Some(follow) = follows.find(|follow| follow.shard.id() == shard) else {
            return Ok(false);
        };
        let erased = follow.shard.erasure().await?;
        if erased <= follow.erased {
            return Ok(false);
        }
        (follow.erased, follow.next) = (erased, from);
        self.passed
            .retain(|step| !matches!(step, Step::Events { shard: of, .. } if *of == shard));
        Ok(true)
    }

    /// Sleeps until an event matches. Returns at once if the hub has already read further.
    async fn sleep(&mut self) -> Result<(), ReadError> {
        let (wake, woken) = oneshot::channel();
        let sleeper = Sleeper {
            tenant: self.tenant.clone(),
            filter: Arc::clone(&self.filter),
            cursors: self.cursors(),
            generation: self.generation,
            wake,
        };
        let place = || (self.hub).place(self.tenant.clone(), Arc::clone(&self.filter));
        self.place.get_or_insert_with(place).sleep(sleeper);
        let cursors = woken.await.map_err(|_gone| ReadError::Stopped)?;
        self.has_turn = true;
        count_work("wake");
        for cursor in cursors {
            self.move_on(&cursor);
        }
        Ok(())
    }

    /// No matching event is before the cursor.
    fn move_on(&mut self, cursor: &Cursor) {
        let Some(follow) = self
            .follows
            .iter_mut()
            .find(|follow| follow.shard.id() == cursor.shard)
        else {
            return;
        };
        let (shard, from, to) = (cursor.shard, follow.next, cursor.next);
        follow.next = to;
        if to.0 - from.0 >= PASSED_OVER_MAX {
            self.passed.push_back(Step::Events {
                shard,
                from,
                to,
                blocks: Vec::new(),
            });
        }
    }

    /// The next step of a shard, or `None` at `cut` or at its tail.
    async fn step(&mut self, index: usize, cut: Seq) -> Result<Option<Step>, ReadError> {
        let positions = self.follows[index].shard.positions();
        if positions.generation() > self.generation {
            Box::pin(self.pass_fence(positions.generation())).await?;
        }
        let follow = &self.follows[index];
        let (shard, from, tail) = (follow.shard.id(), follow.next, positions.tail());
        let end = tail.min(cut);
        if from >= end {
            return Ok(None);
        }
        let lost = (follow.shard.replica()).and_then(|replica| replica.lost_after(from));
        let lost = lost.unwrap_or(Seq(u64::MAX)..Seq(u64::MAX));
        let mut step = match self.on_lag {
            OnLag::Drop { events } if tail.0 - from.0 > events => Step::Gap {
                shard,
                from,
                to: tail,
                reason: GapReason::PassedOver,
            },
            _ if from < positions.expired() => Step::Gap {
                shard,
                from,
                to: positions.expired(),
                reason: GapReason::Lost,
            },
            _ if from >= lost.start => Step::Gap {
                shard,
                from,
                to: lost.end.min(end),
                reason: GapReason::Lost,
            },
            _ if from < follow.erased.below => Step::Trimmed {
                shard,
                from,
                to: follow.erased.below,
            },
            // Boxed, to keep the future of a sleeping stream small.
            OnLag::CatchUp | OnLag::Drop { .. } => Box::pin(self.read(index, end)).await?,
        };
        // A page may reach beyond lost events, a cut, or a fence that came meanwhile.
        if let Step::Events { to, .. } | Step::Trimmed { to, .. } = &mut step {
            *to = lost.start.min(*to);
            if self.follows.len() > 1 || cut < Seq(u64::MAX) {
                *to = end.min(*to);
            }
        }
        self.follows[index].next = match &step {
            Step::Events { to, .. } | Step::Trimmed { to, .. } | Step::Gap { to, .. } => *to,
        };
        Ok(Some(step))
    }

    /// Waits for memory for as long as it takes: the log is the buffer.
    async fn read(&mut self, index: usize, end: Seq) -> Result<Step, ReadError> {
        let was_woken = std::mem::take(&mut self.has_turn);
        if !was_woken {
            self.hub.turns.wait(&self.tenant).await;
        }
        let Follow {
            shard, next: from, ..
        } = &self.follows[index];
        if !was_woken && end.0 - from.0 > SKIP_BEHIND {
            for key in self.filter.rare_keys() {
                let to = self
                    .pages
                    .skip(shard, &self.tenant, &key, *from)
                    .await
                    .min(end);
                if to > *from {
                    return Ok(Step::Events {
                        shard: shard.id(),
                        from: *from,
                        to,
                        blocks: Vec::new(),
                    });
                }
            }
        }
        count_work("page");
        while let Err(exhausted) = self
            .memory
            .grow_within(pages::PAGE_BYTES_MAX, 60 * BRIEF_WAIT)
            .await
        {
            if exhausted.is_permanent() {
                return Err(ReadError::Refused(exhausted.to_string()));
            }
        }
        let follow = &self.follows[index];
        let (shard, from) = (follow.shard.id(), follow.next);
        let read = self.pages.read(&follow.shard, &self.tenant, from).await;
        self.memory
            .force_grow(read.as_ref().map_or(0, pages::bytes_of));
        self.memory.shrink(pages::PAGE_BYTES_MAX);
        match read {
            Ok(page) => Ok(Step::Events {
                shard,
                from,
                to: page.next,
                blocks: page.blocks,
            }),
            Err(ReadError::Trimmed { first }) => Ok(Step::Trimmed {
                shard,
                from,
                to: first,
            }),
            Err(error) => Err(error),
        }
    }
}
