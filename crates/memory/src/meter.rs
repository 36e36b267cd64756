//! The memory that the current thread has allocated without a reservation.
//!
//! The allocator adds to it, and reservations subtract from it. Only differences have a meaning.

use std::cell::Cell;

thread_local! {
    static UNRESERVED: Cell<isize> = const { Cell::new(0) };
}

/// Counts an allocation, or with a negative size a release. It allocates nothing itself.
#[inline]
pub fn count_allocation(bytes: isize) {
    watershed_work::count(bytes.max(0).cast_unsigned());
    add(bytes);
}

#[inline]
fn add(bytes: isize) {
    UNRESERVED.set(UNRESERVED.get().wrapping_add(bytes));
}

pub(crate) fn reserved(bytes: usize) {
    add(bytes.cast_signed().wrapping_neg());
}

pub(crate) fn released(bytes: usize) {
    add(bytes.cast_signed());
}

/// The current value.
#[must_use]
pub fn unreserved_bytes() -> isize {
    UNRESERVED.get()
}
