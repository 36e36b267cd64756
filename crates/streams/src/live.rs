//! A live query: a subscription without a rate limit whose events are aggregated into windows on
//! this node.
//!
//! Windows follow [event time](time). When no event arrives for a window's length plus the lateness,
//! the windows that have ended close too.
//!
//! Every update has a token, from which any node computes the open windows again. Each window is
//! delivered once, with all its events. After a deletion the query resumes from its own token, so that
//! no window contains deleted events. It does the same when the tenant's shards change.

mod feed;
mod member;
mod merge;
mod place;
mod queue;
mod start;
mod time;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::{SchemaRef, TimestampMicrosecondType};
use parking_lot::Mutex;
use tokio::time::Instant;
use watershed_actors::{count_work, now_us};
use watershed_memory::Reservation;
use watershed_query::Windows;
use watershed_schema::{TenantId, proto};

use crate::error::StreamError;
use crate::token::LivePlace;
use crate::{PASSED_OVER_MAX, Streams};
pub(crate) use feed::Group;
pub use member::LiveMember;
use merge::{Merge, Merged, Stop};
use queue::Event;

/// A query that reads for so long without another update sends a new token.
const READING_MAX: Duration = Duration::from_secs(1);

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
struct Live {
    streams: Streams,
    tenant: TenantId,
    request: LiveRequest,
    query_hash: u64,
    merge: Box<Merge>,
    /// Shared with one step at a time on the query threads.
    windows: Arc<Mutex<Windows>>,
    /// When an event came last.
    came: Instant,
    /// The time up to which windows close once the tails are reached, unless an event comes first.
    idle_until_us: Option<i64>,
    /// The end of the windows that had closed before a deletion; they close as soon as they are read again.
    reclose_us: Option<i64>,
    /// Late and lost events, and positions, at the last message.
    reported: (u64, u64),
    reported_positions: u64,
    /// Windows that have closed and are not sent yet. No event is added meanwhile.
    closed: VecDeque<RecordBatch>,
    closed_memory: Reservation,
}

fn micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}

impl Live {
    fn schema(&self) -> SchemaRef {
        self.windows.lock().schema()
    }

    /// The content of a token that resumes after the last update.
    fn place(&mut self) -> LivePlace {
        // For a client that resumes, windows that were not sent are still open.
        let start_us = |window: &RecordBatch| {
            window
                .column(0)
                .as_primitive::<TimestampMicrosecondType>()
                .value(0)
        };
        let windows = self.windows.lock();
        let closed_us = self.closed.front().map_or(windows.returned_us(), start_us);
        LivePlace {
            closed_us,
            late: windows.late(),
            lost: self.merge.lost(),
            shards: self.merge.places(closed_us),
        }
    }

    /// The rows of the next update, and the place after it.
    async fn rows(&mut self) -> Result<(Vec<RecordBatch>, LivePlace), StreamError> {
        while let Err(stop) = self.wait_for_news().await {
            match stop {
                Stop::Outdated => Box::pin(self.start_again()).await?,
                Stop::Failed(error) => return Err(error),
            }
        }
        // One window per update, so that a client can resume after any window.
        let rows = Vec::from_iter(self.closed.pop_front());
        self.closed_memory.shrink(bytes_of(&rows));
        (self.reported, self.reported_positions) = (self.counts(), self.merge.positions());
        Ok((rows, self.place()))
    }

    /// The totals of late and of lost events.
    fn counts(&self) -> (u64, u64) {
        (self.windows.lock().late(), self.merge.lost())
    }

    /// Reads until a window closes, a counter changes, or a new token is due.
    async fn wait_for_news(&mut self) -> Result<(), Stop> {
        let mut reading_since = Instant::now();
        while self.closed.is_empty() {
            if self.windows.lock().has_closed() {
                self.compute_closed().await?;
                continue;
            }
            let passed = self.merge.positions() - self.reported_positions;
            let is_slow = passed > 0 && reading_since.elapsed() >= READING_MAX;
            if self.counts() != self.reported || passed >= PASSED_OVER_MAX || is_slow {
                return Ok(());
            }
            match self.merge.step().await? {
                Merged::Events(events) if events.is_empty() => {}
                Merged::Events(events) => self.add(events).await?,
                Merged::Close(until_us) => self.close(until_us),
                Merged::Tail => {
                    self.rest().await?;
                    reading_since = Instant::now();
                }
            }
        }
        self.merge.check_erasures().await
    }

    async fn add(&mut self, events: Vec<Event>) -> Result<(), StreamError> {
        (self.came, self.idle_until_us) = (Instant::now(), None);
        count_work("window");
        let windows = Arc::clone(&self.windows);
        let add = async move {
            let rows = (events.iter()).map(|one| (one.shard, one.seq, one.batch.row(one.row)));
            windows.lock().add(rows)
        };
        Ok(self.streams.engine.run_stream_step(add).await?)
    }

    /// At the tails: closes the windows for which no event comes, or waits.
    async fn rest(&mut self) -> Result<(), Stop> {
        if let Some(until_us) = self.idle_until_us.take().max(self.reclose_us.take()) {
            self.close(until_us);
            return Ok(());
        }
        let Some(ends_us) = self.windows.lock().ends_us() else {
            return self.merge.wait(Duration::MAX).await;
        };
        let (now_us, quiet) = (now_us(), self.request.every + self.request.lateness);
        let left_us = ends_us.start().saturating_sub(now_us).max(0);
        let left = Duration::from_micros(left_us.cast_unsigned());
        let left = left.max(quiet.saturating_sub(self.came.elapsed()));
        if !left.is_zero() {
            return self.merge.wait(left).await;
        }
        // The silence may be that of a shard which elects a leader.
        self.idle_until_us = Some(now_us.min(*ends_us.end()));
        self.merge.complete().await
    }

    fn close(&mut self, until_us: i64) {
        self.merge.time.close(until_us);
        self.windows.lock().close(until_us);
    }

    async fn compute_closed(&mut self) -> Result<(), StreamError> {
        let windows = Arc::clone(&self.windows);
        let compute = async move { windows.lock().take_closed() };
        let mut closed = self.streams.engine.run_stream_step(compute).await?;
        closed.retain(|window| window.num_rows() > 0);
        self.closed_memory.force_grow(bytes_of(&closed));
        self.closed = closed.into();
        Ok(())
    }
}

fn bytes_of(windows: &[RecordBatch]) -> usize {
    windows.iter().map(RecordBatch::get_array_memory_size).sum()
}
