//! An allocator that counts, and the measurement of a computation.
#![expect(unsafe_code, reason = "an allocator is an unsafe trait")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

thread_local! {
    static HELD: Cell<i64> = const { Cell::new(0) };
    static PEAK: Cell<i64> = const { Cell::new(0) };
}

struct Counting;

pub(crate) fn signed(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}

fn count(before: usize, after: usize) {
    watershed_work::count(after.saturating_sub(before));
    HELD.set(HELD.get() + signed(after) - signed(before));
    PEAK.set(PEAK.get().max(HELD.get()));
}

// SAFETY: All blocks come from `System`, and go back to it with the caller's arguments.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(0, layout.size());
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(layout.size(), 0);
        unsafe { System.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        count(layout.size(), new_size);
        unsafe { System.realloc(block, layout, new_size) }
    }
}

/// The cost of a computation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cost {
    pub(crate) steps: i64,
    pub(crate) peak_bytes: i64,
    /// Of its input and its output.
    pub(crate) bytes: i64,
}

/// `work` returns the size of its input and its output.
pub(crate) fn measure(work: impl FnOnce() -> usize) -> Cost {
    let (steps, held) = (watershed_work::spent(), HELD.get());
    PEAK.set(held);
    let bytes = signed(work());
    Cost {
        steps: signed(watershed_work::spent() - steps),
        peak_bytes: PEAK.get() - held,
        bytes,
    }
}
