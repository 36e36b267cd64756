//! Counts the work of a thread, and interrupts computations that exceed their limits.
//!
//! A step is about one byte that is read, written or allocated. Pure code calls [`spend`] and needs
//! no knowledge of limits: [`interruptible`] has the check, and ends the computation by unwinding.
//! Code must therefore not call [`spend`] while it changes shared state.

use std::any::Any;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// The steps between two checks.
pub const CHECKED_STEPS: u64 = 256 << 10;
/// The steps of an item such as a record or a row, besides its bytes.
pub const ITEM_STEPS: usize = 64;

/// Returns the payload to unwind with, if the computation must end.
type Check = Box<dyn FnMut() -> Option<Box<dyn Any + Send>>>;

thread_local! {
    static SPENT: Cell<u64> = const { Cell::new(0) };
    /// The value of `SPENT` at which the next check is due.
    static DUE: Cell<u64> = const { Cell::new(u64::MAX) };
    static CHECK: Cell<Option<Check>> = const { Cell::new(None) };
}

struct Interruption<E>(E);

/// Counts steps without a check. It allocates nothing, so an allocator can call it.
#[inline]
pub fn count(steps: usize) {
    SPENT.set(SPENT.get().wrapping_add(steps as u64));
}

/// Counts steps. Within [`interruptible`], it does not return if a limit is exceeded.
#[inline]
pub fn spend(steps: usize) {
    count(steps);
    if SPENT.get() >= DUE.get() {
        run_check();
    }
}

/// The steps of this thread so far.
#[must_use]
pub fn spent() -> u64 {
    SPENT.get()
}

#[cold]
fn run_check() {
    let Some(mut check) = CHECK.take() else {
        return;
    };
    let interruption = check();
    install(check);
    if let Some(interruption) = interruption.filter(|_| !std::thread::panicking()) {
        resume_unwind(interruption);
    }
}

/// Returns the former check, and the time at which it is due.
fn install(check: Check) -> (Option<Check>, u64) {
    let due = SPENT.get().saturating_add(CHECKED_STEPS);
    (CHECK.replace(Some(check)), DUE.replace(due))
}

/// Runs `work`, and `check` after every [`CHECKED_STEPS`] of it. An outer check pauses meanwhile.
///
/// # Errors
/// The first error of `check`. All that `work` owned is then dropped.
pub fn interruptible<T, E: Send + 'static>(
    mut check: impl FnMut() -> Result<(), E> + 'static,
    work: impl FnOnce() -> T,
) -> Result<T, E> {
    let (outer, due) = install(Box::new(move || {
        Some(Box::new(Interruption(check().err()?)))
    }));
    let done = catch_unwind(AssertUnwindSafe(work));
    CHECK.set(outer);
    DUE.set(due);
    done.map_err(|payload| match payload.downcast::<Interruption<E>>() {
        Ok(interruption) => interruption.0,
        Err(panic) => resume_unwind(panic),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(checks: u32) -> impl FnMut() -> Result<(), u32> {
        let mut made = 0;
        move || {
            made += 1;
            if made < checks { Ok(()) } else { Err(made) }
        }
    }

    fn spend_indefinitely() {
        loop {
            spend(1 << 10);
        }
    }

    #[test]
    fn failed_check_ends_the_innermost_work() {
        let before = spent();
        let outer = interruptible(after(3), || {
            assert_eq!(interruptible(after(2), spend_indefinitely), Err(2));
            spend_indefinitely();
        });
        // The first outer check is overdue after the inner work.
        let steps = 4 * CHECKED_STEPS + (1 << 10);
        assert_eq!((outer, spent() - before), (Err(3), steps));
        spend(usize::MAX / 4);
    }

    #[test]
    fn panic_passes_and_leaves_no_check() {
        let panicked = catch_unwind(|| interruptible(after(1), || panic!("a defect")));
        assert_eq!(panicked.unwrap_err().downcast_ref(), Some(&"a defect"));
        spend(usize::MAX / 4);
    }
}
