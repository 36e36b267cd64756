//! The state that all tasks of one query share: cancellation, limits and optimizations.
//!
//! It is a task-local because DataFusion passes no context to the parser, to constant folding or
//! to accumulators.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, OnceLock, Weak};

use arrow::array::{Array, ArrayRef};
use datafusion::common::{DataFusionError, Result, exec_err, internal_err};
use parking_lot::Mutex;
use watershed_lake::Lake;
use watershed_memory::{Exhausted, MemoryBudget, Purpose, Reservation};
use watershed_schema::NodeId;

use super::disk::{Disk, SpillFile};
use crate::optimization::Switches;
use crate::{Optimization, QueryError};

pub const BATCH_ROWS_MAX: usize = 8192;
pub(crate) const BATCH_BYTES_MAX: usize = 32 << 20;
/// The total size of function results that become constants of a plan, which copies them often.
const FOLDED_BYTES_MAX: usize = 4 << 20;
/// The number of attempts of a query whose rows are trimmed from the hot tier while it runs.
pub(crate) const TRIMMED_ATTEMPTS: usize = 3;

tokio::task_local! {
    static SCOPE: Arc<Scope>;
}

/// The resources of a query beyond the memory that each may use.
#[derive(Clone, Debug, Default)]
pub struct Overflow {
    /// Whether its operators may take a share of the memory that other queries leave.
    pub is_sharing: bool,
    pub disk: Option<Arc<Disk>>,
}

/// The reason why an operator got no more memory.
#[derive(Clone, Copy, Debug)]
pub(super) enum Refusal {
    Limit(usize),
    Budget(Exhausted),
}

#[derive(Debug)]
pub struct Scope {
    budget: MemoryBudget,
    purpose: Purpose,
    memory_bytes: usize,
    overflow: Overflow,
    /// Whether plans are made to spill.
    is_spilling: AtomicBool,
    has_spill_file: AtomicBool,
    switches: Switches,
    /// The optimizations that the query has used.
    applied: [AtomicBool; Optimization::ALL.len()],
    is_cancelled: AtomicBool,
    /// True until the first row is sent.
    can_restart: AtomicBool,
    /// The largest batch of the next attempt.
    batch_rows: AtomicUsize,
    /// While the optimizer runs: the size of the constants that it has computed.
    folded_bytes: Mutex<Option<usize>>,
    /// Output of window functions since a window operator last returned a batch.
    pub(crate) window_bytes: AtomicUsize,
    /// Large function results that may still be in use.
    results: Mutex<Vec<(Weak<dyn Array>, Reservation)>>,
    /// Kept here because the Parquet reader turns errors into text.
    failure: Mutex<Option<QueryError>>,
    /// The last refusal of an operator's memory.
    pub(super) refusal: Mutex<Option<Refusal>>,
    pub placement: Mutex<Placement>,
    /// The lake, once the query has pinned it.
    pub lake: OnceLock<Lake>,
    has_reloaded: AtomicBool,
}

/// The nodes that the next attempt of a query may use.
#[derive(Debug, Default)]
pub struct Placement {
    pub is_local: bool,
    pub lost: Vec<NodeId>,
    /// Whether a distributed attempt has failed, and the next one has not started.
    pub has_failed: bool,
}

/// Fails once the current query is cancelled.
pub fn check_cancelled() -> Result<()> {
    match SCOPE.try_with(|scope| scope.is_cancelled.load(Relaxed)) {
        Ok(true) => exec_err!("the query was cancelled"),
        _ => Ok(()),
    }
}

/// Whether the current query may use an optimization. Outside a query, all are on.
pub fn is_on(optimization: Optimization) -> bool {
    let is_on = SCOPE.try_with(|scope| scope.switches.is_on(optimization));
    is_on.unwrap_or(true)
}

/// Like [`is_on`], for a caller that then takes the fast path: records that the query has used it.
pub fn applies(optimization: Optimization) -> bool {
    let applies = SCOPE.try_with(|scope| {
        let is_on = scope.switches.is_on(optimization);
        if is_on && !scope.applied[optimization as usize].swap(true, Relaxed) {
            scope.switches.count_query(optimization);
        }
        is_on
    });
    applies.unwrap_or(true)
}

impl Scope {
    pub fn new(
        budget: MemoryBudget,
        purpose: Purpose,
        memory_bytes: usize,
        overflow: Overflow,
        switches: Switches,
    ) -> Arc<Self> {
        Arc::new(Self {
            budget,
            purpose,
            memory_bytes,
            overflow,
            is_spilling: AtomicBool::new(false),
            has_spill_file: AtomicBool::new(false),
            switches,
            applied: Default::default(),
            is_cancelled: AtomicBool::new(false),
            can_restart: AtomicBool::new(false),
            batch_rows: AtomicUsize::new(BATCH_ROWS_MAX),
            folded_bytes: Mutex::default(),
            window_bytes: AtomicUsize::new(0),
            results: Mutex::default(),
            failure: Mutex::default(),
            refusal: Mutex::default(),
            placement: Mutex::default(),
            lake: OnceLock::new(),
            has_reloaded: AtomicBool::new(false),
        })
    }

    pub fn enter<F: Future>(self: Arc<Self>, task: F) -> impl Future<Output = F::Output> {
        SCOPE.scope(self, task)
    }

    pub(super) fn entered() -> Option<Arc<Self>> {
        SCOPE.try_with(Arc::clone).ok()
    }

    /// The scope of the current query; outside a query, one that only limits single results.
    pub fn current() -> Arc<Self> {
        Self::entered().unwrap_or_else(|| {
            Self::new(
                MemoryBudget::unlimited(),
                Purpose::Query,
                BATCH_BYTES_MAX,
                Overflow::default(),
                Switches::default(),
            )
        })
    }

    pub fn cancel(&self) {
        self.is_cancelled.store(true, Relaxed);
        // A client that does not read keeps the scope after the work has ended.
        self.results.lock().clear();
    }

    /// Whether the query was cancelled or has exceeded a limit.
    pub fn is_ending(&self) -> bool {
        self.is_cancelled.load(Relaxed) || self.failure.lock().is_some()
    }

    /// The optimizations that the query has used so far.
    pub fn applied(&self) -> Vec<Optimization> {
        let all = Optimization::ALL.iter().copied();
        all.filter(|one| self.applied[*one as usize].load(Relaxed))
            .collect()
    }

    /// An empty reservation in the node's budget.
    pub fn reservation(&self) -> Reservation {
        self.budget.empty(self.purpose)
    }

    /// The memory that work which only saves time may take: a quarter of what is free.
    pub fn spare_bytes(&self) -> usize {
        self.budget.available_bytes(self.purpose) / 4
    }

    /// The memory that this query could have if it held `held_bytes` and took all that is free.
    pub(super) fn reachable_bytes(&self, held_bytes: usize) -> usize {
        self.budget.available_bytes(self.purpose) + held_bytes
    }

    /// The limit for operators that hold `held_bytes`: half of what the other queries leave, so
    /// that n large queries get 1/(n + 1) each, and small ones always find memory.
    pub(super) fn fair_share(&self, at_least: usize, held_bytes: usize) -> usize {
        if self.overflow.is_sharing && self.purpose == Purpose::Query {
            at_least.max(self.reachable_bytes(held_bytes) / 2)
        } else {
            at_least
        }
    }

    pub fn is_spilling(&self) -> bool {
        self.is_spilling.load(Relaxed)
    }

    /// Whether its plans spill, or its timelines have done so.
    pub fn uses_disk(&self) -> bool {
        self.is_spilling() || self.has_spill_file.load(Relaxed)
    }

    pub fn start_spilling(&self) {
        self.is_spilling.store(true, Relaxed);
        self.applied[Optimization::InMemory as usize].store(false, Relaxed);
    }

    /// Whether a refusal of memory would start the query again, to spill.
    pub fn can_still_spill(&self) -> bool {
        self.has_disk() && !self.is_spilling() && self.can_restart.load(Relaxed)
    }

    pub(crate) fn has_disk(&self) -> bool {
        self.overflow.disk.is_some()
    }

    pub(crate) fn spill_file(&self) -> Result<Arc<SpillFile>> {
        self.has_spill_file.store(true, Relaxed);
        match &self.overflow.disk {
            Some(disk) => disk.create(),
            None => internal_err!("this query has no disk to spill to"),
        }
    }

    /// Lowers the batch size to at most `rows`, and returns it.
    pub fn limit_batch_rows(&self, rows: usize) -> usize {
        self.batch_rows.fetch_min(rows, Relaxed).min(rows)
    }

    pub fn can_restart(&self) -> bool {
        self.can_restart.load(Relaxed)
    }

    pub fn allow_restart(&self, is_allowed: bool) {
        self.can_restart.store(is_allowed, Relaxed);
    }

    /// Ends this attempt if `rows` rows of `bytes` are too much for a batch and a restart with
    /// smaller batches is still possible.
    pub(crate) fn restart_if_too_wide(&self, rows: usize, bytes: usize) -> Result<()> {
        if bytes <= BATCH_BYTES_MAX || rows <= 1 || !self.can_restart.load(Relaxed) {
            return Ok(());
        }
        self.limit_batch_rows((BATCH_BYTES_MAX / 4 / bytes.div_ceil(rows)).max(1));
        Err(self.fail(QueryError::Memory {
            limit: BATCH_BYTES_MAX,
            message: format!("a batch of {rows} rows has {bytes} bytes"),
        }))
    }

    /// Runs the optimizer, which evaluates constant expressions.
    pub fn while_folding<T>(&self, optimize: impl FnOnce() -> T) -> T {
        *self.folded_bytes.lock() = Some(0);
        let plan = optimize();
        *self.folded_bytes.lock() = None;
        plan
    }

    /// Checks that `function` may return `bytes` for `rows` rows.
    pub(crate) fn allow_result(&self, function: &str, rows: usize, bytes: usize) -> Result<()> {
        if let Some(folded) = self.folded_bytes.lock().as_mut() {
            if folded.saturating_add(bytes) > FOLDED_BYTES_MAX {
                // The optimizer ignores this and leaves the call in the plan.
                return exec_err!("{function} is too large for a constant");
            }
            *folded += bytes;
        }
        if bytes / rows.max(1) <= self.memory_bytes {
            self.restart_if_too_wide(rows, bytes)?;
        }
        if bytes <= self.memory_bytes {
            return Ok(());
        }
        Err(self.fail(QueryError::Memory {
            limit: self.memory_bytes,
            message: format!("the result of {function} would have up to {bytes} bytes"),
        }))
    }

    /// Checks that `function` may hold `bytes` while it computes `rows` rows.
    pub(super) fn allow_work(&self, function: &str, rows: usize, bytes: usize) -> Result<()> {
        let limit = self.memory_bytes.max(4 * BATCH_BYTES_MAX);
        if bytes <= limit {
            return Ok(());
        }
        self.restart_if_too_wide(rows, bytes)?;
        let message = format!("{function} needs more than {bytes} bytes");
        Err(self.fail(QueryError::Memory { limit, message }))
    }

    /// Reserves memory in the node's budget without waiting.
    pub fn reserve(&self, bytes: usize) -> Result<Reservation> {
        self.results
            .lock()
            .retain(|(result, _)| result.strong_count() > 0);
        let reserved = self.budget.try_reserve(self.purpose, bytes);
        reserved.map_err(|exhausted| self.fail(exhausted.into()))
    }

    /// Counts a function result for as long as it exists.
    pub(crate) fn track(&self, result: &ArrayRef, bytes: usize) -> Result<()> {
        let reservation = self.reserve(bytes)?;
        self.results
            .lock()
            .push((Arc::downgrade(result), reservation));
        Ok(())
    }

    /// Records why the query ends, and returns an error that ends it.
    pub fn fail(&self, cause: QueryError) -> DataFusionError {
        let error = DataFusionError::Execution(cause.to_string());
        *self.failure.lock() = Some(cause);
        error
    }

    /// After the query's first error of the lake, drops the shared tables, which may name files or
    /// credentials that have expired. Returns whether another attempt may help.
    pub fn reloads_after(&self, error: &QueryError) -> bool {
        matches!(error, QueryError::Lake(_))
            && !self.has_reloaded.swap(true, Relaxed)
            && self.lake.get().is_some_and(Lake::forget_tables)
    }

    /// The error to report for a query that ended with `error`.
    pub fn cause_of(&self, error: QueryError) -> QueryError {
        match (self.failure.lock().take(), *self.refusal.lock(), error) {
            (Some(cause), ..) => cause,
            (None, Some(Refusal::Budget(exhausted)), QueryError::Memory { .. }) => exhausted.into(),
            (None, Some(Refusal::Limit(limit)), QueryError::Memory { message, .. }) => {
                QueryError::Memory { limit, message }
            }
            (None, _, error) => error,
        }
    }
}

/// Decides whether a query that has not sent a row starts again: against a newer snapshot when
/// its rows were trimmed or its files are gone, with smaller batches when its rows are very wide,
/// with spill files when its operators were refused memory, or on fewer nodes.
pub struct Attempts {
    scope: Arc<Scope>,
    trimmed: usize,
    batch_rows: usize,
}

impl Attempts {
    pub fn begin() -> Self {
        let scope = Scope::current();
        scope.can_restart.store(true, Relaxed);
        if scope.can_still_spill() && !applies(Optimization::InMemory) {
            scope.is_spilling.store(true, Relaxed);
        }
        Self {
            scope,
            trimmed: 0,
            batch_rows: BATCH_ROWS_MAX,
        }
    }

    pub fn should_retry(&mut self, error: &QueryError) -> bool {
        if std::mem::take(&mut self.scope.placement.lock().has_failed) {
            *self.scope.failure.lock() = None;
            *self.scope.refusal.lock() = None;
            return true;
        }
        if error.is_trimmed() {
            self.trimmed += 1;
            return self.trimmed < TRIMMED_ATTEMPTS;
        }
        if self.scope.reloads_after(error) {
            return true;
        }
        if self.should_spill(error) {
            self.scope.start_spilling();
            return true;
        }
        let rows = self.scope.batch_rows.load(Relaxed);
        let is_smaller = rows < std::mem::replace(&mut self.batch_rows, rows);
        let is_too_wide = |cause: &mut QueryError| {
            matches!(
                cause,
                QueryError::Memory {
                    limit: BATCH_BYTES_MAX,
                    ..
                }
            )
        };
        is_smaller && self.scope.failure.lock().take_if(is_too_wide).is_some()
    }

    fn should_spill(&self, error: &QueryError) -> bool {
        matches!(error, QueryError::Memory { .. })
            && self.scope.can_still_spill()
            && !self.scope.is_ending()
            && self.scope.refusal.lock().take().is_some()
    }
}
