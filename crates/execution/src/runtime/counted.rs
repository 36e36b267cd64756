//! Runs a function that counts its work. Its memory is measured and reserved, and it can be cancelled.

use datafusion::common::{DataFusionError, Result};
use watershed_memory::unreserved_bytes;
use watershed_work::{interruptible, spent};

use super::{Scope, check_cancelled, threads};

/// A call is long after so many steps, and so many more for each byte of its arguments.
const SHORT_STEPS: usize = 1 << 24;
const STEPS_PER_BYTE: usize = 32;
/// Less memory is not reserved.
const RESERVED_BYTES_MIN: usize = 1 << 20;

/// Returns the result of `work`, for `rows` rows with arguments of `bytes`. If it turns out to be
/// long, it starts again while another thread takes over the tasks that wait for this one.
pub(crate) fn call<T>(
    function: &'static str,
    rows: usize,
    bytes: usize,
    work: impl Fn() -> T,
) -> Result<T> {
    let attempt = |steps_max: u64| {
        let (first_step, first_bytes) = (spent(), unreserved_bytes());
        let mut memory = None;
        // Its error is `None` if the call is too long.
        let check = move || -> Result<(), Option<DataFusionError>> {
            check_cancelled()?;
            drop(memory.take());
            let held = usize::try_from(unreserved_bytes().wrapping_sub(first_bytes)).unwrap_or(0);
            if held >= RESERVED_BYTES_MIN {
                let scope = Scope::current();
                scope.allow_work(function, rows, held)?;
                memory = Some(scope.reserve(held)?);
            }
            (spent() - first_step <= steps_max)
                .then_some(())
                .ok_or(None)
        };
        interruptible(check, &work)
    };
    let steps_max = SHORT_STEPS + STEPS_PER_BYTE * bytes;
    let done = match attempt(steps_max as u64) {
        Err(None) => threads::compute(true, || attempt(u64::MAX)),
        done => done,
    };
    done.map_err(|error| error.expect("invariant: the second attempt may take any time"))
}
