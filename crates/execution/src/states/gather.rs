//! Finds the states of a scan's units in the cache, or computes and keeps them.
//!
//! The state of a period or a file is merged from those of its parts. One that is too large to keep
//! goes to the query as it is made, and so do the other parts of the units above it.
//!
//! Each unit is a task. A future that its parent does not poll would keep its place in the queue of
//! a channel, a semaphore or a shared load, and block those behind it, the parent included.

mod prepare;

use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::{DataFusionError, Result, exec_datafusion_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchReceiverStream;
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc};
use watershed_lake::{FileFilter, Pinned};
use watershed_memory::Reservation;

use super::ahead::Ahead;
use super::recipe::Recipe;
use super::stored;
use super::times::Times;
use super::units::{DAYS, DAYS_AND_HOURS, Rows, Unit, WEEKS};
use crate::Progress;
use crate::limits::checkpoint;
use crate::packs::aggregate::Keep;
use crate::plans::Plan;
use crate::runtime::{Scope, check_cancelled, cores, width};
use crate::scan::lake::portable::{FilePart, LakeScan};

/// In a bucket, a scan takes a turn for this much of a file.
const TURN_BYTES: u64 = 2 << 20;
/// The memory of a turn.
const TURN_MEMORY_BYTES: usize = 4 << 20;
/// The rows of a state may be this many times as large as the largest that is kept.
const COMPRESSION: usize = 2;

/// The states of one scan.
#[derive(Debug)]
pub struct Gather {
    pub(super) recipe: Arc<Recipe>,
    pub(super) times: Times,
    pub(super) filter: FileFilter,
    pub(super) pinned: Pinned,
    pub(super) parts: Vec<FilePart>,
    pub(super) progress: Progress,
    /// Set if no query waits. Then one scan runs at a time, and only uncut units are computed.
    pub(super) ahead: Option<Arc<Mutex<Ahead>>>,
    /// Set for a built-in view. The files from this time on keep the states of their slices.
    pub(super) recent_us: Option<i64>,
}

impl Gather {
    pub(super) fn of(scan: &LakeScan<'_>, recipe: Recipe, times: Times) -> Result<Self> {
        Ok(Self {
            recipe: Arc::new(recipe),
            times,
            filter: scan.filter.clone(),
            pinned: scan.pinned.clone(),
            parts: scan.parts()?,
            progress: scan.progress.clone(),
            ahead: None,
            recent_us: None,
        })
    }

    fn units(&self, times: Times) -> Vec<Arc<Unit>> {
        let is_prepared = self.is_prepared();
        let periods_us = match self.recipe.packer() {
            Some(packer) if packer.keep == Keep::All => &[],
            Some(_) => WEEKS,
            None if is_prepared => DAYS,
            None => DAYS_AND_HOURS,
        };
        let now_us = chrono::Utc::now().timestamp_micros();
        let units = Unit::all(&self.parts, times, now_us, is_prepared, periods_us);
        units.into_iter().map(Arc::new).collect()
    }

    pub fn start(self: Arc<Self>, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let mut states = RecordBatchReceiverStream::builder(Arc::clone(&self.recipe.schema), 1);
        let turns = match self.pinned.requests_max() {
            _ if self.ahead.is_some() => 1,
            Some(requests) => {
                let fitting = Scope::current().spare_bytes() / TURN_MEMORY_BYTES;
                requests.min(fitting).max(cores())
            }
            None => cores(),
        };
        let run = Arc::new(Run {
            gather: self,
            context,
            out: states.tx(),
            turns,
            scans: Semaphore::new(turns),
            files: Semaphore::new(turns),
        });
        states.spawn(async move { run.all().await });
        states.build()
    }
}

/// The rows of a state that is small enough to keep, and their memory.
struct State {
    batches: Vec<RecordBatch>,
    memory: Reservation,
}

/// The outcome of a plan for a state.
enum Computed {
    Whole(State),
    /// Its first rows, and the others.
    TooLarge(State, SendableRecordBatchStream),
}

impl State {
    fn empty() -> Self {
        Self {
            batches: Vec::new(),
            memory: Scope::current().reservation(),
        }
    }

    /// Returns whether the state is still within the limit, and within the memory that is free.
    fn add(&mut self, batch: RecordBatch, bytes_max: usize) -> bool {
        let bytes = width::of_batch(&batch);
        let fits = self.memory.bytes() + bytes <= bytes_max && self.memory.try_grow(bytes).is_ok();
        if !fits {
            self.memory.force_grow(bytes);
        }
        self.batches.push(batch);
        fits
    }
}

struct Run {
    gather: Arc<Gather>,
    context: Arc<TaskContext>,
    out: mpsc::Sender<Result<RecordBatch>>,
    turns: usize,
    scans: Semaphore,
    /// The files whose slices are in progress.
    files: Semaphore,
}

impl Run {
    async fn all(self: &Arc<Self>) -> Result<()> {
        let gather = &*self.gather;
        if let Some((ahead, recent_us)) = gather.ahead.as_ref().zip(gather.recent_us) {
            return self.prepare(ahead, recent_us).await;
        }
        let mut units = gather.units(gather.times);
        if gather.recipe.packer().is_some() {
            units = self.without_unprepared_periods(&units);
        }
        let Some(ahead) = &gather.ahead else {
            return self.merged(units, false, false).await.map(drop);
        };
        units.retain(|unit| ahead.lock().needs(unit.lasting_hash()));
        for unit in units {
            let hash = unit.lasting_hash();
            Arc::clone(self).state(unit, false, false).await?;
            ahead.lock().finished.insert(hash);
        }
        Ok(())
    }

    /// Merging packs costs more than reading them, so only the work ahead does it.
    fn without_unprepared_periods(&self, units: &[Arc<Unit>]) -> Vec<Arc<Unit>> {
        let own = |unit: &Arc<Unit>| match &unit.rows {
            Rows::Period(units) if !self.has(unit) => self.without_unprepared_periods(units),
            _ => vec![Arc::clone(unit)],
        };
        units.iter().flat_map(own).collect()
    }

    fn has(&self, unit: &Unit) -> bool {
        let Gather { recipe, pinned, .. } = &*self.gather;
        pinned.states().has(&recipe.tenant, self.key(unit))
    }

    fn key(&self, unit: &Unit) -> u128 {
        self.key_in(self.gather.recipe.key.0, unit)
    }

    fn key_in(&self, recipe: u128, unit: &Unit) -> u128 {
        let all = [recipe, self.gather.pinned.table_id(), unit.hash].map(u128::to_le_bytes);
        xxhash_rust::xxh3::xxh3_128(all.as_flattened())
    }

    fn bytes_max(&self) -> usize {
        let spare = Scope::current().spare_bytes() / self.turns;
        spare.min(COMPRESSION * self.gather.pinned.states().state_bytes_max())
    }

    async fn cached(&self, unit: &Unit) -> Result<Option<State>> {
        let Gather { recipe, pinned, .. } = &*self.gather;
        let uncut = match &unit.rows {
            Rows::Slices(part) | Rows::Scanned(part) => Some(Unit::uncut(part)),
            Rows::Period(_) => None,
        };
        let whole = uncut
            .as_ref()
            .filter(|_| recipe.applied(unit.times).is_unbounded());
        let key = self.key(whole.unwrap_or(unit));
        let Some(bytes) = pinned.states().get(&recipe.tenant, key).await else {
            return Ok(match uncut {
                Some(file) if self.lacks_partition(&file).await => Some(State::empty()),
                _ => None,
            });
        };
        let mut state = State::empty();
        if let Some(batch) = stored::decode(&bytes, &recipe.schema)? {
            state.add(batch, usize::MAX);
        }
        Ok(Some(state))
    }

    /// Returns whether it is small enough. A unit that the range cuts serves only the same range.
    async fn keep(&self, unit: &Unit, state: &State, is_spare: bool) -> Result<bool> {
        let Gather { recipe, pinned, .. } = &*self.gather;
        let bytes = stored::encode(&state.batches, recipe)?;
        let paths = Vec::from_iter(unit.parts().iter().map(|part| part.file.path.clone()));
        let (key, is_spare) = (self.key(unit), is_spare || !unit.times.is_unbounded());
        let states = pinned.states();
        Ok(states
            .insert(&recipe.tenant, key, bytes, &paths, is_spare)
            .await)
    }

    async fn send(&self, state: State) -> Result<()> {
        for batch in state.batches {
            let sent = self.out.send(Ok(batch)).await;
            sent.map_err(|_closed| exec_datafusion_err!("the query has ended"))?;
        }
        Ok(())
    }

    /// Sends the states of these units, or, if it `joins` them and they are small, returns them as one.
    async fn merged(
        self: &Arc<Self>,
        units: Vec<Arc<Unit>>,
        joins: bool,
        are_slices: bool,
    ) -> Result<Option<State>> {
        let (mut held, mut left) = (joins.then(State::empty), units.len());
        let run = Arc::clone(self);
        let task = move |unit| {
            let state = Arc::clone(&run).state(unit, are_slices, are_slices && joins);
            SpawnedTask::spawn(state).join_unwind()
        };
        let mut states = stream::iter(units)
            .map(task)
            .buffer_unordered(self.turns + 1);
        while let Some(state) = states.next().await {
            let state =
                state.map_err(|error| DataFusionError::ExecutionJoin(Box::new(error)))??;
            left -= 1;
            held = match (held, state) {
                (Some(held), Some(state)) => self.joined(held, state, left == 0).await?,
                (Some(alone), None) | (None, Some(alone)) => {
                    self.send(alone).await.map(|()| None)?
                }
                (None, None) => None,
            };
        }
        Ok(held)
    }

    /// Merges at the end, and before that when the rows have grown too large.
    async fn joined(&self, mut held: State, more: State, is_last: bool) -> Result<Option<State>> {
        let (mut fits, bytes_max) = (true, self.bytes_max());
        for batch in more.batches {
            fits &= held.add(batch, bytes_max);
        }
        if fits && (!is_last || held.batches.len() < 2) {
            return Ok(Some(held));
        }
        let plan = self.gather.recipe.over_states(held.batches)?;
        let merged = self.compute(plan, bytes_max).await?;
        match self.unless_too_large(merged).await? {
            Some(large) if !is_last && large.memory.bytes() > bytes_max / 2 => {
                self.send(large).await.map(|()| None)
            }
            other => Ok(other),
        }
    }

    /// The state of a unit; `None` if it was sent instead.
    fn state(
        self: Arc<Self>,
        unit: Arc<Unit>,
        is_slice: bool,
        is_spare: bool,
    ) -> BoxFuture<'static, Result<Option<State>>> {
        Box::pin(async move {
            check_cancelled()?;
            let unit = &*unit;
            let state = match (self.cached(unit).await?, &unit.rows) {
                (Some(state), _) => Some(state),
                (None, Rows::Period(units)) => {
                    let state = self.merged(units.clone(), true, false).await?;
                    if let Some(state) = &state {
                        self.keep(unit, state, false).await?;
                    }
                    return Ok(state);
                }
                (None, Rows::Slices(part)) => self.of_slices(unit, part).await?,
                (None, Rows::Scanned(part)) => self.of_rows(part, unit.times, is_spare).await?,
            };
            for FilePart { file, bytes } in unit.parts().into_iter().filter(|_| !is_slice) {
                self.gather.progress.read_bytes(file, bytes);
            }
            Ok(state)
        })
    }

    /// The units of the slices within these times; `None` for a file that is one slice.
    async fn slices(&self, part: &FilePart, times: Times) -> Result<Option<Vec<Arc<Unit>>>> {
        let slices = self.gather.pinned.slices(&part.file).await;
        let mut slices = slices.map_err(|error| DataFusionError::External(Box::new(error)))?;
        if slices.len() < 2 {
            return Ok(None);
        }
        slices.retain(|slice| part.bytes.contains(&slice.start));
        let units = slices.into_iter().filter_map(|slice| {
            let (file, bytes) = (part.file.clone(), slice.bytes);
            let cutting = times.cutting_rows(slice.times_us, slice.max_seen_us)?;
            let unit = Unit::of_part(FilePart { file, bytes }, cutting, Rows::Scanned);
            Some(Arc::new(unit))
        });
        Ok(Some(units.collect()))
    }

    async fn of_slices(self: &Arc<Self>, unit: &Unit, part: &FilePart) -> Result<Option<State>> {
        let _open = self.files.acquire().await;
        let Some(units) = self.slices(part, unit.times).await? else {
            return self.of_rows(part, unit.times, false).await;
        };
        let state = self.merged(units, unit.times.is_unbounded(), true).await?;
        if let Some(state) = &state {
            self.keep(unit, state, false).await?;
        }
        Ok(state)
    }

    async fn of_rows(
        &self,
        part: &FilePart,
        times: Times,
        is_spare: bool,
    ) -> Result<Option<State>> {
        let (ahead, times) = (
            self.gather.ahead.as_ref(),
            self.gather.recipe.applied(times),
        );
        if ahead.is_some_and(|ahead| !times.is_unbounded() || ahead.lock().is_futile) {
            return Ok(None);
        }
        let wanted = 1 + (part.bytes.end - part.bytes.start) / TURN_BYTES;
        let most = u32::try_from(self.turns / cores()).unwrap_or(1).max(1);
        let turns = u32::try_from(wanted).unwrap_or(most).min(most);
        let _turns = self.scans.acquire_many(turns).await;
        let Gather { recipe, pinned, .. } = &*self.gather;
        let unit = Unit::of_part(part.clone(), times, Rows::Scanned);
        let claim = pinned.states().claim(self.key(&unit)).await;
        if let Some(state) = self.cached(&unit).await? {
            return Ok(Some(state));
        }
        let plan = recipe.over_rows(pinned, std::slice::from_ref(part), times, &self.context)?;
        let mut computed = self.compute(plan, self.bytes_max()).await?;
        let is_kept = match &mut computed {
            Computed::Whole(state) => self.keep(&unit, state, is_spare).await?,
            Computed::TooLarge(..) => false,
        };
        if let Some(ahead) = ahead.filter(|_| !is_kept) {
            ahead.lock().is_futile = true;
            return Ok(None);
        }
        // Other queries must not wait for the reader of this one.
        drop(claim);
        self.unless_too_large(computed).await
    }

    async fn compute(&self, plan: Plan, bytes_max: usize) -> Result<Computed> {
        let mut batches = checkpoint::insert(plan)?.execute(0, Arc::clone(&self.context))?;
        let mut state = State::empty();
        while let Some(batch) = batches.try_next().await? {
            if !state.add(
                stored::relabelled(&batch, &self.gather.recipe.schema)?,
                bytes_max,
            ) {
                return Ok(Computed::TooLarge(state, batches));
            }
        }
        Ok(Computed::Whole(state))
    }

    /// Sends a state that is too large.
    async fn unless_too_large(&self, computed: Computed) -> Result<Option<State>> {
        let (first, mut rest) = match computed {
            Computed::Whole(state) => return Ok(Some(state)),
            Computed::TooLarge(first, rest) => (first, rest),
        };
        self.send(first).await?;
        let schema = &self.gather.recipe.schema;
        while let Some(batch) = rest.try_next().await?
            && self
                .out
                .send(stored::relabelled(&batch, schema))
                .await
                .is_ok()
        {}
        Ok(None)
    }
}
