//! The scope of a request: one deadline and one reservation for all that its task does.
//!
//! The memory is measured, not estimated: it is what the task has allocated while it was polled,
//! less what it has freed or reserved itself. The scope is checked whenever the task waits. Code
//! that computes for long, or whose output is a product of its inputs, calls [`check`] as it goes.
//! Within a [`step`], `watershed_work::spend` does that.
//!
//! Ingest has a limit of CPU time instead of a deadline, so that a busy machine refuses no request.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytesize::ByteSize;
use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::time::Instant;

use crate::{Exhausted, MemoryBudget, Purpose, Reservation, cpu, meter};

/// One request may have this part of the budget, and at least so many bytes.
const BUDGET_PARTS: usize = 8;
const LIMIT_BYTES_MIN: usize = 64 << 20;
/// The reservation changes in these steps.
const STEP_BYTES: usize = 64 << 10;
/// Up to this size a request is counted but not refused, so that a full node can be administered.
const SMALL_BYTES: usize = 1 << 20;
/// The CPU time of each step of ingest: the first for any request, and the second for each MiB of it.
const CPU: Duration = Duration::from_secs(1);
const CPU_PER_MIB: Duration = Duration::from_millis(500);
/// A build without optimization gets this multiple.
const CPU_FACTOR: u32 = if cfg!(debug_assertions) { 10 } else { 1 };

thread_local! {
    /// The scope whose task is being polled, and the meter when it was last read.
    static ENTERED: RefCell<Option<(Scope, isize)>> = const { RefCell::new(None) };
}

/// The limit that ends a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Exceeded {
    /// Its deadline, which this is the length of.
    #[error(
        "the request took longer than {} ms: ask for less, or raise the deadline (setting query_deadline)",
        .0.as_millis()
    )]
    Deadline(Duration),
    /// The CPU time of a step.
    #[error("the request needs more than {} ms of CPU time", .0.as_millis())]
    Cpu(Duration),
    /// The bytes that one request may have.
    #[error(
        "the request needs more memory than {}, which is the limit for one: ask for less, or raise the setting memory_budget",
        ByteSize(*.0 as u64)
    )]
    Memory(usize),
    /// The node's budget.
    #[error(transparent)]
    Budget(Exhausted),
    /// Its client is gone.
    #[error("the request was cancelled")]
    Cancelled,
}

/// The limits of one request, and its use of them. Clones share it.
#[derive(Clone, Debug)]
pub struct Scope(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    began: Instant,
    deadline: Duration,
    cpu_max: Option<Duration>,
    /// The CPU time of the thread at the first check of the current step.
    cpu_began: Option<Duration>,
    limit_bytes: usize,
    /// The part of `bytes` that was reserved before the scope began.
    prepaid_bytes: usize,
    /// Negative if the task has reserved or freed more than it has allocated.
    bytes: isize,
    reservation: Reservation,
    is_cancelled: bool,
}

impl State {
    fn new(reservation: Reservation, deadline: Duration, limit_bytes: usize) -> Self {
        Self {
            began: Instant::now(),
            deadline,
            cpu_max: None,
            cpu_began: None,
            limit_bytes,
            prepaid_bytes: 0,
            bytes: 0,
            reservation,
            is_cancelled: false,
        }
    }

    fn check_time(&mut self) -> Result<(), Exceeded> {
        if self.is_cancelled {
            return Err(Exceeded::Cancelled);
        }
        if let Some(max) = self.cpu_max {
            let now = cpu::thread_time();
            let used = now.saturating_sub(*self.cpu_began.get_or_insert(now));
            return (used <= max).then_some(()).ok_or(Exceeded::Cpu(max));
        }
        let is_in_time = self.began.elapsed() <= self.deadline;
        (is_in_time.then_some(())).ok_or(Exceeded::Deadline(self.deadline))
    }

    fn add(&mut self, bytes: isize) -> Result<(), Exceeded> {
        self.bytes = self.bytes.saturating_add(bytes);
        let wanted = usize::try_from(self.bytes).unwrap_or(0) / STEP_BYTES * STEP_BYTES;
        if wanted > self.limit_bytes {
            return Err(Exceeded::Memory(self.limit_bytes));
        }
        let wanted = wanted.saturating_sub(self.prepaid_bytes);
        if wanted <= SMALL_BYTES && wanted > self.reservation.bytes() {
            let more = wanted - self.reservation.bytes();
            self.reservation.force_grow(more);
        }
        (self.reservation.try_resize(wanted)).map_err(Exceeded::Budget)
    }
}

/// Leaves the scope of this thread, also after a panic.
struct Entered(Option<(Scope, isize)>);

impl Drop for Entered {
    fn drop(&mut self) {
        ENTERED.set(self.0.take());
    }
}

impl Scope {
    /// A scope that begins now.
    #[must_use]
    pub fn new(budget: &MemoryBudget, deadline: Duration) -> Self {
        let limit_bytes = LIMIT_BYTES_MIN.max(budget.total_bytes() / BUDGET_PARTS);
        let state = State::new(budget.empty(Purpose::Query), deadline, limit_bytes);
        Self(Arc::new(Mutex::new(state)))
    }

    /// A scope for [`Self::run`] that turns `body_bytes` into events, for which the caller has
    /// reserved `prepaid_bytes`. What it needs beyond them stays reserved until it is dropped.
    #[must_use]
    pub fn of_ingest(budget: &MemoryBudget, body_bytes: usize, prepaid_bytes: usize) -> Self {
        let allowed = CPU + CPU_PER_MIB.mul_f64(body_bytes as f64 / f64::from(1 << 20));
        let limit_bytes = prepaid_bytes.max(budget.total_bytes() / 2);
        Self(Arc::new(Mutex::new(State {
            cpu_max: Some(allowed * CPU_FACTOR),
            prepaid_bytes,
            ..State::new(budget.empty(Purpose::Ingest), Duration::MAX, limit_bytes)
        })))
    }

    /// The scope of the running task.
    #[must_use]
    pub fn current() -> Option<Self> {
        ENTERED.with_borrow(|entered| entered.as_ref().map(|(scope, _)| scope.clone()))
    }

    /// The time from its beginning to its end.
    #[must_use]
    pub fn deadline(&self) -> Duration {
        self.0.lock().deadline
    }

    /// The time that has passed since its beginning.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.0.lock().began.elapsed()
    }

    /// Makes the deadline at least this long.
    pub fn extend(&self, deadline: Duration) {
        let mut state = self.0.lock();
        state.deadline = state.deadline.max(deadline);
    }

    /// Makes the next [`check`] fail.
    pub fn cancel(&self) {
        self.0.lock().is_cancelled = true;
    }

    /// Runs a computation in this scope, as a [`step`].
    ///
    /// # Errors
    /// When it exceeds a limit.
    pub fn run<T>(&self, work: impl FnOnce() -> T) -> Result<T, Exceeded> {
        let _outer = self.entered();
        step(work)
    }

    fn entered(&self) -> Entered {
        Entered(ENTERED.replace(Some((self.clone(), meter::unreserved_bytes()))))
    }

    /// Runs `work` in this scope.
    ///
    /// # Errors
    /// When `work` waits while it holds too much memory. It is then dropped.
    pub async fn enter<F: Future + Unpin>(self, mut work: F) -> Result<F::Output, Exceeded> {
        std::future::poll_fn(|context| {
            let _outer = self.entered();
            match std::pin::Pin::new(&mut work).poll(context) {
                Poll::Ready(output) => Poll::Ready(Ok(output)),
                Poll::Pending => match settle(|_| Ok(())) {
                    Ok(()) => Poll::Pending,
                    Err(exceeded) => Poll::Ready(Err(exceeded)),
                },
            }
        })
        .await
    }
}

/// Brings the reservation up to date, and then applies `test`. Does nothing outside a scope.
fn settle(test: impl FnOnce(&mut State) -> Result<(), Exceeded>) -> Result<(), Exceeded> {
    ENTERED.with_borrow_mut(|entered| {
        let Some((scope, mark)) = entered else {
            return Ok(());
        };
        let mut state = scope.0.lock();
        let added = state.add(meter::unreserved_bytes().wrapping_sub(*mark));
        *mark = meter::unreserved_bytes();
        added.and_then(|()| test(&mut state))
    })
}

/// Checks the limits of the current request, if there is one. It takes well under a microsecond.
///
/// # Errors
/// When one is exceeded.
pub fn check() -> Result<(), Exceeded> {
    settle(State::check_time)
}

/// Runs a computation, and interrupts it if it exceeds a limit of the current request. Each step
/// has its own CPU time.
///
/// # Errors
/// The limit.
pub fn step<T>(work: impl FnOnce() -> T) -> Result<T, Exceeded> {
    let begin = || {
        ENTERED.with_borrow(|entered| {
            if let Some((scope, _)) = entered {
                scope.0.lock().cpu_began = None;
            }
        });
    };
    begin();
    let done = watershed_work::interruptible(check, work);
    begin();
    let settled = settle(|_| Ok(()));
    done.and_then(|done| settled.map(|()| done))
}

/// Counts memory that the current request has taken over from another task.
pub fn adopt(bytes: usize) {
    meter::released(bytes);
}

/// Runs `work` in the current scope, while another thread takes over the tasks that wait for this one.
pub fn compute<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// A response that is checked against the limits of the current request while it grows.
#[derive(Debug, Default)]
pub struct Output {
    /// The bytes so far.
    pub bytes: Vec<u8>,
    /// The reason why a write failed.
    pub exceeded: Option<Exceeded>,
}

impl io::Write for Output {
    fn write(&mut self, more: &[u8]) -> io::Result<usize> {
        if more.len() > self.bytes.capacity() - self.bytes.len() {
            let step = (self.bytes.len() / 4).max(1 << 10);
            self.bytes.reserve_exact(more.len() + step);
            if self.bytes.capacity() > SMALL_BYTES {
                self.exceeded = check().err();
            }
        }
        if let Some(exceeded) = self.exceeded {
            return Err(io::Error::other(exceeded));
        }
        self.bytes.extend_from_slice(more);
        Ok(more.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[tokio::test(start_paused = true)]
    async fn scope_reserves_what_its_task_has_not_reserved_itself() {
        let budget = MemoryBudget::new(1024 * MIB);
        let used = || budget.used_bytes(Purpose::Query) / MIB;
        let work = Box::pin(async {
            let own = budget.try_reserve(Purpose::Query, 30 * MIB).unwrap();
            adopt(40 * MIB);
            assert_eq!((check(), used()), (Ok(()), 40));
            drop(own);
            assert_eq!((check(), used()), (Ok(()), 40));
            adopt(100 * MIB);
            tokio::task::yield_now().await;
            unreachable!("the scope ends where the task waits");
        });
        let ended: Result<(), _> = Scope::new(&budget, Duration::MAX).enter(work).await;
        assert_eq!((ended, used()), (Err(Exceeded::Memory(128 * MIB)), 0));
    }

    #[test]
    fn ingest_reserves_what_exceeds_its_estimate_and_ends_at_half_of_the_budget() {
        let budget = MemoryBudget::new(256 * MIB);
        let used = || budget.used_bytes(Purpose::Ingest) / MIB;
        let allocate = |mib: usize| {
            for _ in 0..mib {
                meter::count_allocation(1 << 20);
                watershed_work::spend(0);
            }
        };
        let scope = Scope::of_ingest(&budget, MIB, 3 * MIB);
        assert_eq!((scope.run(|| allocate(10)), used()), (Ok(()), 7));
        let ended = scope.run(|| allocate(usize::MAX));
        assert_eq!((ended, used()), (Err(Exceeded::Memory(128 * MIB)), 125));
        drop(scope);
        assert_eq!(used(), 0);
    }

    #[test]
    fn each_step_of_ingest_has_its_own_cpu_time() {
        let scope = Scope::of_ingest(&MemoryBudget::unlimited(), 4 * MIB, 0);
        let max = Duration::from_millis(20);
        let documented = scope.0.lock().cpu_max.replace(max);
        assert_eq!(documented, Some(Duration::from_secs(3) * CPU_FACTOR));
        let steps = scope.run(|| {
            let endless = step(|| (0..u64::MAX).for_each(|_| watershed_work::spend(1)));
            (0..3).for_each(|_| watershed_work::spend(MIB));
            endless
        });
        assert_eq!(steps, Ok(Err(Exceeded::Cpu(max))));
    }

    #[tokio::test(start_paused = true)]
    async fn check_fails_after_the_deadline_and_on_a_full_node_for_large_requests() {
        let (budget, second) = (MemoryBudget::new(64 * MIB), Duration::from_secs(1));
        let _others = budget.try_reserve(Purpose::Query, 32 * MIB).unwrap();
        let work = Box::pin(async {
            adopt(MIB);
            assert_eq!(check(), Ok(()));
            tokio::time::sleep(2 * second).await;
            assert_eq!(check(), Err(Exceeded::Deadline(second)));
            adopt(MIB);
            check()
        });
        let last = Scope::new(&budget, second).enter(work).await.unwrap();
        assert!(matches!(last, Err(Exceeded::Budget(_))), "{last:?}");
        assert_eq!(check(), Ok(()));
    }
}
