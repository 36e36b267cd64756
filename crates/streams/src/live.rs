//! A live query: a subscription without a rate limit whose events are aggregated into windows on
//! this node.
//!
//! Windows follow event time: the newest event that was read, less the lateness, but never ahead of
//! the wall clock, so an event from tomorrow closes nothing. Time waits for shards that still read
//! their backlog. When no event arrives for a window's length plus the lateness, the windows that
//! have ended close.
//!
//! Every update has a token, from which any node computes the open windows again. Each window is
//! delivered once, with all its events. After a deletion the query resumes from its own token, so that
//! no window contains deleted events. It does the same when the tenant's shards change.

mod place;
mod start;
mod steps;

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::{SchemaRef, TimestampMicrosecondType};
use futures::StreamExt as _;
use futures::stream::{BoxStream, Stream as FuturesStream};
use parking_lot::Mutex;
use tokio::time::{Instant, Interval};
use watershed_actors::now_us;
use watershed_memory::Reservation;
use watershed_query::{Engine, Windows};
use watershed_schema::{Column, Row, Seq, ShardId, Value, proto};

use crate::error::StreamError;
use crate::interruptions::Source;
use crate::matching::Found;
use crate::{PASSED_OVER_MAX, Streams, Tokens};
use place::ResumePoints;
use start::Origin;

/// The time between checks of the wall clock.
const TICK: Duration = Duration::from_millis(100);

/// The request for a live query.
#[derive(Clone)]
pub struct LiveRequest {
    pub sql: String,
    pub every: Duration,
    pub lateness: Duration,
    /// The filter and the start of the events.
    pub request: proto::SubscribeRequest,
}

/// The news of a live query.
#[derive(Debug)]
pub struct LiveUpdate {
    /// Rows of a window that closed; none when only a number has changed.
    pub rows: Vec<RecordBatch>,
    /// Events so far that came after their window was closed.
    pub late: u64,
    /// Events so far that neither tier has any longer.
    pub lost: u64,
    /// Resumes after this update.
    pub token: Vec<u8>,
}

/// A live query that runs.
pub struct Live {
    steps: Pin<Box<dyn FuturesStream<Item = Result<Progress, StreamError>> + Send>>,
    /// Shared with one step at a time on the query threads.
    windows: Arc<Mutex<Windows>>,
    engine: Engine,
    every: Duration,
    lateness_us: i64,
    time: EventTime,
    ticks: Interval,
    /// When an event came last.
    came: Instant,
    /// When the last update was returned. The wait for the client is not idle time.
    paused_at: Instant,
    lost: u64,
    places: ResumePoints,
    /// Whether it reads again what was read before: until then no window closes.
    is_resuming: bool,
    tokens: Tokens,
    query_hash: u64,
    /// Late and lost events, and positions, at the last message.
    reported: (u64, u64),
    reported_positions: u64,
    /// Windows that have closed and are not sent yet.
    closed: VecDeque<RecordBatch>,
    closed_memory: Reservation,
    origin: Box<Origin>,
    /// The end of the windows that had closed before a deletion; they close as soon as they are read again.
    reclose_us: Option<i64>,
}

/// A step, and the shards that still read their backlog.
struct Progress {
    shard: ShardId,
    found: Vec<Found>,
    /// Positions that are not delivered.
    lost: std::ops::Range<Seq>,
    /// The position after the step.
    to: Seq,
    behind: Vec<ShardId>,
}

/// The progress of event time.
#[derive(Debug, Default)]
struct EventTime {
    newest: BTreeMap<ShardId, i64>,
    behind: Vec<ShardId>,
}

fn micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}

impl Source<LiveUpdate> for Live {
    fn next(&mut self) -> impl Future<Output = Result<LiveUpdate, StreamError>> + Send {
        self.rows()
    }
}

impl Live {
    pub fn schema(&self) -> SchemaRef {
        self.windows.lock().schema()
    }

    /// A token that resumes after the last update.
    pub fn token(&mut self) -> Vec<u8> {
        // For a client that resumes, windows that were not sent are still open.
        let start_us = |window: &RecordBatch| {
            window
                .column(0)
                .as_primitive::<TimestampMicrosecondType>()
                .value(0)
        };
        let closed_us = self
            .closed
            .front()
            .map_or(self.windows.lock().closed_us(), start_us);
        let place = self
            .places
            .token(closed_us, self.windows.lock().late(), self.lost);
        self.tokens.write_live(&place, self.query_hash)
    }

    /// The updates. The last item is an error.
    pub fn updates(self, streams: &Streams) -> BoxStream<'static, Result<LiveUpdate, StreamError>> {
        streams.interruptions.apply(self).boxed()
    }

    async fn rows(&mut self) -> Result<LiveUpdate, StreamError> {
        self.came += self.paused_at.elapsed();
        self.wait_for_news().await?;
        while !self.closed.is_empty() && self.origin.is_erased().await? {
            Box::pin(self.start_again()).await?;
            self.wait_for_news().await?;
        }
        // One window per update, so that a client can resume after any window.
        let rows = Vec::from_iter(self.closed.pop_front());
        self.closed_memory
            .shrink(rows.iter().map(RecordBatch::get_array_memory_size).sum());
        let late = self.windows.lock().late();
        self.paused_at = Instant::now();
        Ok(LiveUpdate {
            rows,
            late,
            lost: self.lost,
            token: self.token(),
        })
    }

    /// Reads until a window closes or a counter changes.
    async fn wait_for_news(&mut self) -> Result<(), StreamError> {
        while self.closed.is_empty() {
            let closed = tokio::select! {
                step = self.steps.next() => if let Some(step) = step {
                    self.folded(step?).await?
                } else {
                    Box::pin(self.start_again()).await?;
                    continue;
                },
                _ = self.ticks.tick() => self.ticked().await?,
            };
            let (late, lost) = (self.windows.lock().late(), self.lost);
            let positions = self.places.positions();
            if !closed.is_empty()
                || self.reported != (late, lost)
                || positions - self.reported_positions >= PASSED_OVER_MAX
            {
                (self.reported, self.reported_positions) = ((late, lost), positions);
                self.closed
                    .extend(closed.into_iter().filter(|window| window.num_rows() > 0));
                self.closed_memory.force_grow(
                    self.closed
                        .iter()
                        .map(RecordBatch::get_array_memory_size)
                        .sum(),
                );
                break;
            }
        }
        Ok(())
    }

    async fn folded(
        &mut self,
        Progress {
            shard,
            mut found,
            lost,
            to,
            behind,
        }: Progress,
    ) -> Result<Vec<RecordBatch>, StreamError> {
        self.lost += self.places.lost(shard, lost);
        self.is_resuming &= !behind.is_empty();
        self.time.behind = behind;
        for one in &mut found {
            self.came = Instant::now();
            let mut counts = Vec::new();
            for (_, seq, row) in one.rows(shard) {
                let at = time_of(&row);
                self.time.saw(shard, at);
                counts.push(self.places.saw(shard, seq, at));
            }
            let mut counts = counts.into_iter();
            one.wanted.retain(|_| counts.next() == Some(true));
        }
        if !found.is_empty() {
            let windows = Arc::clone(&self.windows);
            let add = async move {
                found
                    .iter()
                    .try_for_each(|one| windows.lock().add(one.rows(shard)))
            };
            self.engine.run_stream_step(add).await?;
        }
        self.places.read(shard, to);
        self.close_by_events().await
    }

    async fn ticked(&mut self) -> Result<Vec<RecordBatch>, StreamError> {
        if let Some(until_us) = self.reclose_us.take_if(|_| !self.is_resuming) {
            return self.close(until_us).await;
        }
        let is_idle = self.time.behind.is_empty()
            && self.came.elapsed()
                >= self.every + Duration::from_micros(self.lateness_us.cast_unsigned());
        let end_us = self.windows.lock().end_us();
        match end_us {
            Some(end) if is_idle => self.close(end.min(now_us())).await,
            _ => self.close_by_events().await,
        }
    }

    async fn close_by_events(&mut self) -> Result<Vec<RecordBatch>, StreamError> {
        let Some(newest) = self.time.newest().filter(|_| !self.is_resuming) else {
            return Ok(Vec::new());
        };
        self.close(newest.min(now_us()).saturating_sub(self.lateness_us))
            .await
    }

    async fn close(&mut self, until_us: i64) -> Result<Vec<RecordBatch>, StreamError> {
        let windows = Arc::clone(&self.windows);
        let is_due = windows.lock().has_due(until_us);
        let close = async move { windows.lock().close(until_us) };
        Ok(if is_due {
            self.engine.run_stream_step(close).await?
        } else {
            close.await?
        })
    }
}

impl EventTime {
    fn saw(&mut self, shard: ShardId, at: i64) {
        let newest = self.newest.entry(shard).or_insert(at);
        *newest = at.max(*newest);
    }

    /// Of all shards, or of that which is furthest behind.
    fn newest(&self) -> Option<i64> {
        let behind = self
            .behind
            .iter()
            .map(|shard| self.newest.get(shard).copied());
        let all = self.newest.values().max().copied();
        behind.chain([all]).min().flatten()
    }
}

/// Every event has a time: the batch was checked when it was born.
fn time_of(row: &Row<'_>) -> i64 {
    row.get(Column::Timestamp)
        .ok()
        .flatten()
        .and_then(Value::as_int)
        .unwrap_or(i64::MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_waits_for_who_is_behind() {
        let mut time = EventTime {
            newest: BTreeMap::new(),
            behind: vec![ShardId(1)],
        };
        assert_eq!(time.newest(), None, "nothing is known");
        time.newest.insert(ShardId(0), 100);
        assert_eq!(time.newest(), None, "shard 1 has not begun");
        time.newest.insert(ShardId(1), 40);
        assert_eq!(time.newest(), Some(40));
        time.behind.clear();
        assert_eq!(time.newest(), Some(100));
    }
}
