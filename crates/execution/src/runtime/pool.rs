//! The memory of sorts, joins and aggregates: limited per query, and drawn from the node's budget.

use std::fmt;
use std::sync::Arc;

use datafusion::common::{Result, resources_err};
use datafusion::execution::memory_pool::{MemoryLimit, MemoryPool, MemoryReservation};
use parking_lot::Mutex;
use watershed_memory::Reservation;

use super::Scope;
use super::scope::Refusal;

#[derive(Debug)]
pub struct QueryPool {
    scope: Arc<Scope>,
    limit_bytes: usize,
    reserved: Mutex<Reservation>,
}

impl QueryPool {
    pub fn new(limit_bytes: usize) -> Self {
        let scope = Scope::current();
        Self {
            reserved: Mutex::new(scope.reservation()),
            scope,
            limit_bytes,
        }
    }
}

impl fmt::Display for QueryPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "query pool of {} bytes", self.limit_bytes)
    }
}

impl MemoryPool for QueryPool {
    fn name(&self) -> &'static str {
        "query"
    }

    fn grow(&self, _: &MemoryReservation, bytes: usize) {
        self.reserved.lock().force_grow(bytes);
    }

    fn shrink(&self, _: &MemoryReservation, bytes: usize) {
        self.reserved.lock().shrink(bytes);
    }

    fn try_grow(&self, operator: &MemoryReservation, bytes: usize) -> Result<()> {
        let mut reserved = self.reserved.lock();
        let needed = reserved.bytes().saturating_add(bytes);
        let limit = if needed <= self.limit_bytes {
            self.limit_bytes
        } else {
            self.scope.fair_share(self.limit_bytes, reserved.bytes())
        };
        *self.scope.refusal.lock() = match (needed <= limit).then(|| reserved.try_grow(bytes)) {
            Some(Ok(())) => return Ok(()),
            Some(Err(exhausted)) => Some(Refusal::Budget(exhausted)),
            None => Some(Refusal::Limit(limit)),
        };
        resources_err!("{} needs {bytes} more bytes", operator.consumer().name())
    }

    fn reserved(&self) -> usize {
        self.reserved.lock().bytes()
    }

    fn memory_limit(&self) -> MemoryLimit {
        let held_bytes = self.reserved();
        let limit = self.scope.fair_share(self.limit_bytes, held_bytes);
        MemoryLimit::Finite(limit.min(self.scope.reachable_bytes(held_bytes)))
    }
}

#[cfg(test)]
mod tests {
    use datafusion::execution::memory_pool::MemoryConsumer;
    use watershed_memory::{MemoryBudget, Purpose};

    use super::*;
    use crate::optimization::Switches;
    use crate::runtime::Overflow;

    const MIB: usize = 1 << 20;

    async fn operator(budget: &MemoryBudget, is_sharing: bool) -> MemoryReservation {
        let overflow = Overflow {
            is_sharing,
            disk: None,
        };
        let scope = Scope::new(
            budget.clone(),
            Purpose::Query,
            8 * MIB,
            overflow,
            Switches::default(),
        );
        let pool: Arc<dyn MemoryPool> = scope
            .enter(async { Arc::new(QueryPool::new(8 * MIB)) })
            .await;
        MemoryConsumer::new("").register(&pool)
    }

    /// Grows the operators in turns until all are refused, and returns their sizes in MiB.
    fn fill<const N: usize>(operators: [&MemoryReservation; N]) -> [usize; N] {
        while operators
            .map(|one| one.try_grow(MIB).is_ok())
            .contains(&true)
        {}
        operators.map(|one| one.size() / MIB)
    }

    #[tokio::test]
    async fn query_takes_half_of_what_the_others_leave() {
        let budget = MemoryBudget::new(240 * MIB);
        let (first, second) = (operator(&budget, true).await, operator(&budget, true).await);
        assert_eq!(fill([&first]), [60]);
        assert_eq!(fill([&second]), [30]);
        assert_eq!(fill([&operator(&budget, false).await]), [8]);
        first.free();
        second.free();
        assert_eq!(fill([&first, &second]), [40, 40]);
    }
}
