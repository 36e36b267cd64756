//! jemalloc, with a count of each thread's memory, and zeroed memory that stays mapped.
//!
//! A program that uses this crate has this allocator. It is a crate of its own so that a development
//! build can optimize it.
#![expect(unsafe_code, reason = "an allocator is an unsafe trait")]

use std::alloc::{GlobalAlloc, Layout};

use tikv_jemallocator::Jemalloc;
use watershed_memory::count_allocation;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// Larger blocks may never be used completely, so the kernel zeroes them on demand.
const FILLED_BYTES_MAX: usize = 1 << 20;

/// jemalloc zeroes a block of 16 KiB or more by unmapping its pages. That interrupts the other
/// cores, and each page then faults once or twice.
struct Allocator;

// SAFETY: All blocks come from `Jemalloc`, and go back to it with the caller's arguments.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count_allocation(layout.size().cast_signed());
        unsafe { Jemalloc.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count_allocation(-layout.size().cast_signed());
        unsafe { Jemalloc.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        count_allocation(new_size.cast_signed() - layout.size().cast_signed());
        unsafe { Jemalloc.realloc(block, layout, new_size) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count_allocation(layout.size().cast_signed());
        if layout.size() > FILLED_BYTES_MAX {
            return unsafe { Jemalloc.alloc_zeroed(layout) };
        }
        // Otherwise the compiler joins the two steps into `calloc` again.
        let block = std::hint::black_box(unsafe { Jemalloc.alloc(layout) });
        if !block.is_null() {
            // SAFETY: The block has this size.
            unsafe { block.write_bytes(0, layout.size()) };
        }
        block
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reused_blocks_are_zeroed() {
        for size in [1, 100, 16 << 10, FILLED_BYTES_MAX, FILLED_BYTES_MAX + 1] {
            for _ in 0..4 {
                let mut block = std::hint::black_box(vec![0_u8; size]);
                assert!(block.iter().all(|byte| *byte == 0), "{size}");
                block.fill(0xff);
                std::hint::black_box(block);
            }
        }
    }
}
