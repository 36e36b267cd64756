//! A set of 128-bit hashes that several threads fill, a batch at a time.

use arrow::array::{BooleanArray, BooleanBufferBuilder};
use datafusion::common::Result;
use datafusion::execution::memory_pool::MemoryReservation;
use parking_lot::Mutex;

use crate::optimizer::row_hashes::Table;

/// Threads rarely want the same table, and growing one needs little time and extra memory.
const TABLES: usize = 64;

#[derive(Debug)]
pub(super) struct Seen {
    tables: [Mutex<Table>; TABLES],
    memory: MemoryReservation,
}

impl Seen {
    pub(super) fn new(memory: MemoryReservation) -> Self {
        Self {
            tables: std::array::from_fn(|_| Mutex::default()),
            memory,
        }
    }

    /// Adds hashes, and returns for each whether it was new.
    pub(super) fn insert(&self, hashes: &[u128]) -> Result<BooleanArray> {
        let mut rows: [Vec<usize>; TABLES] =
            std::array::from_fn(|_| Vec::with_capacity(2 * hashes.len() / TABLES));
        for (row, hash) in hashes.iter().enumerate() {
            if row == 0 || hashes[row - 1] != *hash {
                rows[usize::from(hash.to_le_bytes()[0]) % TABLES].push(row);
            }
        }
        let mut is_new = BooleanBufferBuilder::new(hashes.len());
        is_new.append_n(hashes.len(), false);
        for (table, rows) in self.tables.iter().zip(&rows) {
            if rows.is_empty() {
                continue;
            }
            let mut table = table.lock();
            table.prepare(rows.iter().map(|row| hashes[*row]), &self.memory)?;
            for row in rows {
                // All hashes of a table have the same lowest bit, so clearing it loses nothing.
                if table.insert(hashes[*row] & !1) {
                    is_new.set_bit(*row, true);
                }
            }
        }
        Ok(BooleanArray::new(is_new.finish(), None))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Arc;

    use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryConsumer, MemoryPool};

    use super::*;

    fn seen(limit_bytes: usize) -> (Seen, Arc<dyn MemoryPool>) {
        let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(limit_bytes));
        (Seen::new(MemoryConsumer::new("").register(&pool)), pool)
    }

    #[test]
    fn each_hash_is_new_once() {
        let mut random = fastrand::Rng::with_seed(1);
        // Small and large ones collide at the two ends of a table.
        let values = (0..300).flat_map(|n| [n, u128::MAX - n]);
        let values = Vec::from_iter(values.chain((0..20_000).map(|_| random.u128(..))));
        let (seen, mut expected) = (seen(usize::MAX).0, HashSet::new());
        for _ in 0..60 {
            let rows = 0..random.usize(..3_000);
            let hashes = Vec::from_iter(rows.map(|_| *random.choice(&values).unwrap()));
            let is_new = Vec::from_iter(hashes.iter().map(|hash| expected.insert(*hash)));
            assert_eq!(seen.insert(&hashes).unwrap(), BooleanArray::from(is_new));
        }
    }

    #[test]
    fn memory_is_limited_and_released() {
        let (seen, pool) = seen(1 << 20);
        let mut random = fastrand::Rng::with_seed(1);
        let mut insert = || seen.insert(&Vec::from_iter((0..1_000).map(|_| random.u128(..))));
        let batches = (0..100).take_while(|_| insert().is_ok()).count();
        assert!((20..50).contains(&batches), "{batches}");
        drop(seen);
        assert_eq!(pool.reserved(), 0);
    }
}
