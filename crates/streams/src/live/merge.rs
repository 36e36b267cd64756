//! Merges the shards of a live query in the order in which their requests arrived.

use std::time::Duration;

use tokio::time::timeout;
use watershed_actors::{Cursor, Deletions, ReadError, Step};
use watershed_memory::{Purpose, Reservation};

use super::place::ResumePoint;
use super::queue::{Event, Queue};
use super::time::{EventTime, Request};
use crate::history::LakeReader;
use crate::token::{LivePlace, ShardPlace};
use crate::{Stream, StreamError, Streams};

pub(super) struct Merge {
    stream: Stream,
    queues: Vec<Queue>,
    pub(super) time: EventTime,
    /// Whether the ends were looked up since the last wait.
    has_ends: bool,
    lost: u64,
    memory: Reservation,
}

/// The result of a step.
pub(super) enum Merged {
    /// The next events; none if only positions have advanced.
    Events(Vec<Event>),
    /// The windows that begin before this time close.
    Close(i64),
    /// All events up to the ends were taken.
    Tail,
}

/// The reason why a merge does not go on.
pub(super) enum Stop {
    /// Events were deleted, or the tenant's shards have changed.
    Outdated,
    Failed(StreamError),
}

impl From<StreamError> for Stop {
    fn from(error: StreamError) -> Self {
        Self::Failed(error)
    }
}

impl From<ReadError> for Stop {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Rerouted => Self::Outdated,
            other => Self::Failed(other.into()),
        }
    }
}

impl Merge {
    pub(super) fn new(
        streams: &Streams,
        stream: Stream,
        time: EventTime,
        resumed: &LivePlace,
    ) -> Self {
        let queue = |&Cursor { shard, next }| {
            let lake = LakeReader::new(streams, stream.subscriber.tenant(), &stream.wanted.filter);
            Queue::new(shard, next, lake, ResumePoint::new(shard, resumed))
        };
        Self {
            queues: stream.cursors.iter().map(queue).collect(),
            stream,
            time,
            has_ends: false,
            lost: resumed.lost,
            memory: streams.memory().empty(Purpose::Stream),
        }
    }

    /// Does a bounded piece of work.
    pub(super) async fn step(&mut self) -> Result<Merged, Stop> {
        let mut events = Vec::new();
        if let Some(short) = self.queues.iter().position(Queue::is_short) {
            Box::pin(self.read(short)).await?;
        } else if let Some(request) = self.due() {
            if request.is_complete {
                return Ok(Merged::Close(request.closes_us));
            }
            self.complete().await?;
        } else if self.queues.iter().any(|queue| queue.first().is_some()) {
            // Not even a condition may see deleted events: its error could quote them.
            self.check_erasures().await?;
            events = self.take();
        } else if self.has_ends {
            return Ok(Merged::Tail);
        } else {
            self.find_ends().await?;
        }
        self.lost += self.queues.iter_mut().map(Queue::take_lost).sum::<u64>();
        self.memory.shrink(usize::MAX);
        (self.memory).force_grow(self.queues.iter().map(Queue::bytes).sum());
        Ok(Merged::Events(events))
    }

    /// Whether some events of the open windows of its token are not read again yet.
    fn is_resuming(&self) -> bool {
        (self.queues.iter()).any(|queue| queue.point.was_read(queue.taken()))
    }

    fn due(&mut self) -> Option<Request> {
        self.time.due().filter(|_| !self.is_resuming())
    }

    /// The events up to the next that closes a window, or that needs another page.
    fn take(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        let rank = |queue: &Queue| {
            let event = queue.first()?;
            Some((!queue.point.was_read(event.seq), event.arrival_us))
        };
        loop {
            let ranked = (self.queues.iter_mut()).filter_map(|queue| Some((rank(queue)?, queue)));
            let Some((_, queue)) = ranked.min_by_key(|(rank, _)| *rank) else {
                return events;
            };
            let event = queue.pop().expect("invariant: it has a rank");
            self.time.take(event.arrival_us);
            if queue.point.saw(event.seq, self.time.window_of(event.at_us)) {
                events.push(event);
            }
            if queue.is_short() || self.due().is_some() {
                return events;
            }
        }
    }

    /// Reads a step of one shard into its queue.
    async fn read(&mut self, index: usize) -> Result<(), Stop> {
        let (queue, stream) = (&mut self.queues[index], &mut self.stream);
        let step = match queue.lake.next().await? {
            None => stream.subscriber.next_of(queue.shard, queue.end).await?,
            step => step,
        };
        match step {
            // This node has lost or gained the replica, and knows less than before.
            None => return Err(Stop::Outdated),
            Some(Step::Trimmed { shard, from, to }) => queue.lake.begin(shard, from, to).await?,
            Some(Step::Gap { from, to, .. }) => {
                queue.gaps.push_back(from..to);
                queue.read = to;
            }
            Some(Step::Events {
                shard,
                from,
                to,
                blocks,
            }) => {
                if !blocks.is_empty() && stream.subscriber.rewind_if_erased(shard, from).await? {
                    return Err(Stop::Outdated);
                }
                let found = (stream.wanted).select(&stream.engine, shard, from..to, blocks);
                queue.push(&found.await?, &mut self.time)?;
                queue.read = to;
            }
        }
        if queue.lake.has_finished(queue.shard) {
            queue.lake.discard(queue.shard);
        }
        Ok(())
    }

    /// Moves the ends to the tails. Returns whether there is more to read.
    async fn find_ends(&mut self) -> Result<bool, Stop> {
        let tails = self.stream.subscriber.tails().await?;
        self.has_ends = true;
        for (queue, tail) in self.queues.iter_mut().zip(tails) {
            debug_assert_eq!(queue.shard, tail.shard);
            queue.end = queue.end.max(tail.next);
        }
        Ok(self.queues.iter().any(|queue| queue.read < queue.end))
    }

    /// Moves the ends beyond all parts of the requests that have one before them.
    pub(super) async fn complete(&mut self) -> Result<(), Stop> {
        self.stream.subscriber.complete_requests().await?;
        for queue in &mut self.queues {
            queue.complete = queue.end;
        }
        self.time.complete_all();
        self.find_ends().await.map(drop)
    }

    /// Fails if events were deleted since the start.
    pub(super) async fn check_erasures(&mut self) -> Result<(), Stop> {
        for index in 0..self.queues.len() {
            let Queue { shard, read, .. } = self.queues[index];
            if self.stream.subscriber.rewind_if_erased(shard, read).await? {
                return Err(Stop::Outdated);
            }
        }
        Ok(())
    }

    /// After [`Merged::Tail`], sleeps until an event may match, at most for this time.
    pub(super) async fn wait(&mut self, longest: Duration) -> Result<(), Stop> {
        if self.find_ends().await? {
            return Ok(());
        }
        self.has_ends = false;
        let subscriber = &mut self.stream.subscriber;
        timeout(longest, subscriber.wait())
            .await
            .unwrap_or(Ok(()))?;
        for (queue, cursor) in self.queues.iter_mut().zip(subscriber.cursors()) {
            queue.read = queue.read.max(cursor.next);
        }
        Ok(())
    }

    /// Positions so far that neither tier has any longer.
    pub(super) fn lost(&self) -> u64 {
        self.lost
    }

    /// The sum of its positions in all shards.
    pub(super) fn positions(&self) -> u64 {
        self.queues.iter().map(|queue| queue.taken().0).sum()
    }

    /// The positions to resume from. Windows that begin before `closed_us` were delivered.
    pub(super) fn places(&mut self, closed_us: i64) -> Vec<ShardPlace> {
        let place = |queue: &mut Queue| queue.point.token(closed_us, queue.taken());
        self.queues.iter_mut().map(place).collect()
    }

    pub(super) fn deletions(&self) -> Deletions {
        self.stream.subscriber.deletions()
    }

    /// Frees its memory.
    pub(super) fn stop(&mut self) {
        self.queues.clear();
        self.memory.shrink(usize::MAX);
    }
}
