//! `ORDER BY timestamp LIMIT n` in two steps that read only the newest (or oldest) data.
//!
//! 1. Lake files and runs of hot batches are examined in the order of their time bounds, reading
//!    only the timestamp and the filtered columns, until no remaining one can be among the first n.
//! 2. The original plan runs over those that had a match, with the time found as an extra filter.
//!
//! The extra filter is inclusive, so the second step always yields a prefix of the full result. A
//! slow search runs it several times and sends only the new rows. Both steps use one snapshot. Only
//! time bounds decide what is read, never the tier, so late events are found.
//!
//! The first step may examine rows that are not among the first n, depending on the time bounds of
//! other tenants' rows. An error in them must not fail the search. So after an error it starts again
//! and counts the rows that fail as matches: the second step reports those that are in the result.

mod candidates;
mod conditions;
mod joined;
mod longest;
mod matches;
mod overlap;
mod shape;
mod source;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use datafusion::common::runtime::SpawnedTask;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::stream::{self, FuturesOrdered, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use watershed_schema::TenantId;

use crate::Engine;
use crate::Optimization;
use crate::SearchIncomplete;
use crate::keys_first;
use crate::runtime::{self, Scope, cores};
use crate::session::Planner;
use candidates::Candidates;
use conditions::{OnError, is_caused_by_a_value};
use shape::Rank;
use source::Sources;

pub(crate) use shape::Shape;

/// The time until the rows found so far are sent. It doubles whenever there are new ones.
const FIRST_FLUSH: Duration = Duration::from_millis(250);
/// A search stops a fifth of its time before the deadline, at most this, to send its last rows.
const DEADLINE_MARGIN_MAX: Duration = Duration::from_secs(2);
/// If `HAVING` rejects too many of this many candidates, the original plan runs over all data.
const CANDIDATES_MAX: usize = 100_000;

/// Runs an optimized plan: as a search if it has that shape, otherwise as it is.
pub(crate) async fn execute(
    engine: &Engine,
    tenant: &TenantId,
    planner: Planner,
    plan: LogicalPlan,
    deadline: Instant,
) -> Result<SendableRecordBatchStream> {
    let Some(shape) = Shape::of(&plan) else {
        if let Some(rows) = Box::pin(longest::execute(&planner, &plan)).await? {
            return Ok(rows);
        }
        if let Some(rows) = Box::pin(joined::execute(&planner, &plan, deadline)).await? {
            return Ok(rows);
        }
        let plan = Box::pin(keys_first::apply(&planner, plan)).await?;
        return engine.execute(tenant, planner.physical(&plan).await?).await;
    };
    start(planner, shape, deadline).await
}

/// Runs a plan with few rows to its end. Returns their number, and the rows.
async fn held(planner: &Planner, plan: &LogicalPlan) -> Result<(usize, SendableRecordBatchStream)> {
    let mut rows = planner.physical(plan).await?.execute()?;
    let (schema, mut held) = (rows.schema(), Vec::new());
    while let Some(batch) = rows.try_next().await? {
        held.push((Scope::current().reserve(crate::batch_bytes(&batch))?, batch));
    }
    let count = held.iter().map(|(_, batch)| batch.num_rows()).sum();
    let batches = stream::iter(held).map(|(_, batch)| Ok(batch));
    Ok((
        count,
        Box::pin(RecordBatchStreamAdapter::new(schema, batches)),
    ))
}

async fn start(
    planner: Planner,
    shape: Shape,
    deadline: Instant,
) -> Result<SendableRecordBatchStream> {
    let sources = Arc::new(Sources::list(planner, shape).await?);
    if sources.may_have_null_times() || !runtime::applies(Optimization::Search) {
        return sources
            .planner
            .physical(&sources.shape.plan)
            .await?
            .execute();
    }
    let now = Instant::now();
    let schema = Arc::clone(sources.shape.plan.schema().inner());
    let search = Search {
        candidates: Arc::new(Mutex::new(Candidates::new(sources.shape.candidates))),
        sources,
        running: FuturesOrdered::new(),
        examined: Vec::new(),
        output: None,
        rows_to_skip: 0,
        rows_sent: 0,
        sent_to: None,
        flush_interval: FIRST_FLUSH,
        stop_at: deadline - (deadline.saturating_duration_since(now) / 5).min(DEADLINE_MARGIN_MAX),
        state: State::Searching,
        on_error: OnError::Fail,
    };
    let batches = stream::try_unfold(Box::new(search), |mut search| async move {
        Ok(Box::pin(search.next()).await?.map(|batch| (batch, search)))
    });
    Ok(Box::pin(RecordBatchStreamAdapter::new(
        schema,
        batches.fuse(),
    )))
}

#[derive(Clone, Copy)]
enum State {
    Searching,
    /// The requested number of candidates was found.
    Found,
    /// All data was examined.
    Exhausted,
    OutOfTime(Rank),
}

struct Search {
    sources: Arc<Sources>,
    candidates: Arc<Mutex<Candidates>>,
    running: FuturesOrdered<SpawnedTask<Result<Option<Rank>>>>,
    /// The best match of each source that was examined.
    examined: Vec<Option<Rank>>,
    /// The running second step.
    output: Option<SendableRecordBatchStream>,
    rows_to_skip: usize,
    rows_sent: usize,
    /// Rows of this rank and above have been sent once `output` ends.
    sent_to: Option<Rank>,
    flush_interval: Duration,
    stop_at: Instant,
    state: State,
    on_error: OnError,
}

impl Search {
    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            match self.step().await {
                Err(error) if self.on_error == OnError::Fail && is_caused_by_a_value(&error) => {
                    (self.on_error, self.output, self.sent_to) = (OnError::Match, None, None);
                    self.restart(self.sources.shape.candidates);
                }
                result => return result,
            }
        }
    }

    fn restart(&mut self, capacity: usize) {
        self.running = FuturesOrdered::new();
        self.candidates = Arc::new(Mutex::new(Candidates::new(capacity)));
        self.examined.clear();
        self.state = State::Searching;
    }

    async fn step(&mut self) -> Result<Option<RecordBatch>> {
        while self.rows_sent < self.sources.shape.rows {
            if let Some(output) = &mut self.output {
                if let Some(batch) = output.try_next().await? {
                    let skipped = self.rows_to_skip.min(batch.num_rows());
                    self.rows_to_skip -= skipped;
                    self.rows_sent += batch.num_rows() - skipped;
                    return Ok(Some(batch.slice(skipped, batch.num_rows() - skipped)));
                }
                self.output = None;
            }
            match self.state {
                State::Searching => self.advance().await?,
                State::Found => self.widen().await?,
                State::Exhausted => break,
                State::OutOfTime(rank) => {
                    return Err(DataFusionError::External(Box::new(SearchIncomplete {
                        searched_to_us: self.sources.shape.time_us(rank),
                        is_descending: self.sources.shape.is_descending,
                        rows: self.rows_sent,
                    })));
                }
            }
        }
        Ok(None)
    }

    /// Examines sources until the search is complete or a flush is due.
    async fn advance(&mut self) -> Result<()> {
        let now = Instant::now();
        let mut flush_at = now + self.flush_interval;
        if now < self.stop_at {
            flush_at = flush_at.min(self.stop_at);
        }
        loop {
            let threshold = self.candidates.lock().threshold();
            let next = self.sources.best_possible(self.examined.len());
            let Some(frontier) = next.filter(|_| next >= threshold) else {
                self.running = FuturesOrdered::new();
                self.state = threshold.map_or(State::Exhausted, |_| State::Found);
                return self.flush(threshold.unwrap_or(Rank::LAST)).await;
            };
            if Instant::now() >= flush_at {
                if next < self.sources.best_possible(0) {
                    self.flush(frontier.next_better()).await?;
                }
                if let Some(rank) = self.sent_to.filter(|_| flush_at >= self.stop_at) {
                    self.running = FuturesOrdered::new();
                    self.state = State::OutOfTime(rank);
                }
                return Ok(());
            }
            // A quick lookup that needs all of its sources would read each of them twice.
            if self.sent_to.is_none()
                && self.on_error == OnError::Fail
                && let Some(rest) = self.sources.few_remaining(self.examined.len())
                && self.candidates.lock().are_rare(rest.start, rest.end)
            {
                self.running = FuturesOrdered::new();
                self.state = State::Exhausted;
                return self.start_output(Rank::LAST, rest).await;
            }
            self.spawn(threshold);
            let overlap = self.sources.overlap();
            let next = tokio::select! {
                next = timeout_at(flush_at, self.running.next()) => next,
                () = overlap.first_miss() => continue,
            };
            if let Ok(Some(joined)) = next {
                let best =
                    joined.map_err(|error| DataFusionError::ExecutionJoin(Box::new(error)))?;
                self.sources.count_examined(self.examined.len());
                self.examined.push(best?);
            }
        }
    }

    /// The first source often suffices, so concurrency starts at one.
    fn spawn(&mut self, threshold: Option<Rank>) {
        let done = self.examined.len();
        while self.running.len() < (1 + done / 2).min(2 * cores())
            || self
                .sources
                .may_overlap(done..done + self.running.len() + 1)
        {
            let index = self.examined.len() + self.running.len();
            if self
                .sources
                .best_possible(index)
                .is_none_or(|best| Some(best) < threshold)
            {
                return;
            }
            let (sources, candidates) = (Arc::clone(&self.sources), Arc::clone(&self.candidates));
            let on_error = self.on_error;
            self.running.push_back(SpawnedTask::spawn(async move {
                sources.examine(index, &candidates, on_error).await
            }));
        }
    }

    /// Starts the second step for the rows of rank `to` and above, unless all of them were sent.
    async fn flush(&mut self, to: Rank) -> Result<()> {
        // A row that fails is no new candidate if its group was sent, but the last run must report it.
        let may_fail = self.on_error == OnError::Match && !matches!(self.state, State::Searching);
        if may_fail || self.candidates.lock().has_any(to, self.sent_to) {
            self.start_output(to, 0..0).await?;
            self.flush_interval *= 2;
        }
        self.sent_to = Some(self.sent_to.map_or(to, |before| before.min(to)));
        Ok(())
    }

    async fn start_output(&mut self, to: Rank, unexamined: Range<usize>) -> Result<()> {
        let matching = (0..self.examined.len()).filter(|index| self.examined[*index] >= Some(to));
        let indices = matching.chain(unexamined).collect();
        self.output = Some(matches::execute(&self.sources, indices, to).await?);
        self.rows_to_skip = self.rows_sent;
        Ok(())
    }

    /// Starts again with more candidates, because the plan has rejected some.
    async fn widen(&mut self) -> Result<()> {
        let capacity = self.candidates.lock().capacity() * 8;
        if capacity > CANDIDATES_MAX {
            let Sources { planner, shape, .. } = self.sources.as_ref();
            self.output = Some(planner.physical(&shape.plan).await?.execute()?);
            self.rows_to_skip = self.rows_sent;
            self.state = State::Exhausted;
        } else {
            self.restart(capacity);
        }
        Ok(())
    }
}
