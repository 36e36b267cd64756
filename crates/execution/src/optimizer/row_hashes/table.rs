//! A table of row hashes, with open addressing and linear probing.
//!
//! Slots are in the order of the hashes' high bits, so growing reads and writes memory sequentially.

use datafusion::common::Result;
use datafusion::execution::memory_pool::MemoryReservation;

/// Not zero: the kernel maps zeroed pages read-only at first, and a later write stalls all cores.
const EMPTY: u128 = u128::MAX;

/// No hash may have all bits set.
#[derive(Debug, Default)]
pub(crate) struct Table {
    /// A power of two, at most three quarters full.
    slots: Vec<u128>,
    len: usize,
}

impl Table {
    /// Makes space for these hashes and loads their slots. The loads do not depend on each other, so
    /// their cache misses overlap.
    pub(crate) fn prepare(
        &mut self,
        hashes: impl ExactSizeIterator<Item = u128>,
        memory: &MemoryReservation,
    ) -> Result<()> {
        self.reserve(hashes.len(), memory)?;
        let first_slots = hashes.map(|hash| self.slots[self.home(hash)]);
        std::hint::black_box(first_slots.fold(0, |all, slot| all ^ slot));
        Ok(())
    }

    /// Adds a hash, and returns whether it is new. It must have been prepared.
    pub(crate) fn insert(&mut self, entry: u128) -> bool {
        let mut index = self.home(entry);
        while self.slots[index] != EMPTY {
            if self.slots[index] == entry {
                return false;
            }
            index = (index + 1) & (self.slots.len() - 1);
        }
        self.slots[index] = entry;
        self.len += 1;
        true
    }

    fn home(&self, hash: u128) -> usize {
        let home = ((hash >> 64) * self.slots.len() as u128) >> 64;
        usize::try_from(home).expect("invariant: below the number of slots")
    }

    fn reserve(&mut self, more: usize, memory: &MemoryReservation) -> Result<()> {
        let needed = (self.len + more) * 4 / 3 + 1;
        if needed <= self.slots.len() {
            return Ok(());
        }
        let count = needed.next_power_of_two();
        memory.try_grow(count * size_of::<u128>())?;
        let before = std::mem::replace(&mut self.slots, vec![EMPTY; count]);
        self.len = 0;
        for entry in before.iter().filter(|entry| **entry != EMPTY) {
            self.insert(*entry);
        }
        memory.shrink(size_of_val(before.as_slice()));
        Ok(())
    }
}
