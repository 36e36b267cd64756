//! A byte buffer whose capacity is reserved in the memory budget.

use bytes::Bytes;
use watershed_memory::{Exhausted, MemoryBudget, Purpose, Reservation};

/// Small buffers grow faster, which saves most of the copying for requests of the usual size.
const SMALL_BYTES: usize = 64 << 10;
/// A buffer that grows beyond this gets its final address space at once.
const COPIED_BYTES_MAX: usize = 1 << 20;

pub(super) struct Buffer {
    pub(super) data: Vec<u8>,
    reservation: Reservation,
    capacity_max: usize,
}

impl Buffer {
    pub(super) fn new(memory: &MemoryBudget, capacity_max: usize) -> Self {
        Self {
            data: Vec::new(),
            reservation: memory.empty(Purpose::Ingest),
            capacity_max,
        }
    }

    /// Makes space for `more` bytes.
    pub(super) async fn reserve(&mut self, more: usize) -> Result<(), Exhausted> {
        let needed = self.data.len() + more;
        if needed > self.reservation.bytes() {
            let factor = if needed < SMALL_BYTES { 8 } else { 2 };
            let capacity = (needed * factor).min(self.capacity_max).max(needed);
            self.reservation
                .grow(capacity - self.reservation.bytes())
                .await?;
            // Copying megabytes would stall the thread, and unused pages take no memory.
            let allocated = if capacity > COPIED_BYTES_MAX {
                self.capacity_max.max(capacity)
            } else {
                capacity
            };
            self.data.reserve_exact(allocated - self.data.len());
        }
        Ok(())
    }

    pub(super) fn freeze(self) -> Bytes {
        self.reservation.attach(self.data)
    }
}
