//! The memory that rules keep between evaluations: compiled rules, silences, states and recorded series.
//!
//! All tenants share a quarter of the budget. Each may grow to half of what the others leave, so
//! none takes the last space.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use watershed_memory::{MemoryBudget, Purpose, Reservation};

const BUDGET_PARTS: usize = 4;

/// The memory of one tenant's rules.
#[derive(Clone)]
pub(crate) struct Share {
    budget: MemoryBudget,
    tenant_bytes: Arc<AtomicUsize>,
    all_bytes: Arc<AtomicUsize>,
}

impl Share {
    pub(crate) fn new(budget: &MemoryBudget) -> Self {
        Self {
            budget: budget.clone(),
            tenant_bytes: Arc::default(),
            all_bytes: Arc::default(),
        }
    }

    /// The share of another tenant of the same node.
    pub(crate) fn beside(&self) -> Self {
        Self {
            tenant_bytes: Arc::default(),
            ..self.clone()
        }
    }

    pub(crate) fn hold(&self) -> Held {
        Held {
            reservation: self.budget.empty(Purpose::Query),
            share: self.clone(),
        }
    }

    fn limit_bytes(&self) -> usize {
        let others = (self.all_bytes.load(Relaxed)).saturating_sub(self.tenant_bytes.load(Relaxed));
        (self.budget.total_bytes() / BUDGET_PARTS).saturating_sub(others) / 2
    }
}

/// A part of a share. It counts against the budget of queries, whose load does not affect it.
pub(crate) struct Held {
    share: Share,
    reservation: Reservation,
}

impl Held {
    /// The size to which it may grow.
    pub(crate) fn bytes_max(&self) -> usize {
        let used = self.share.tenant_bytes.load(Relaxed);
        self.reservation.bytes() + self.share.limit_bytes().saturating_sub(used)
    }

    pub(crate) fn resize(&mut self, bytes: usize) {
        let before = self.reservation.bytes();
        for total in [&self.share.tenant_bytes, &self.share.all_bytes] {
            total.fetch_add(bytes, Relaxed);
            total.fetch_sub(before, Relaxed);
        }
        self.reservation.force_grow(bytes.saturating_sub(before));
        self.reservation.shrink(before.saturating_sub(bytes));
    }

    /// Fails with a reason if the size is beyond [`Self::bytes_max`].
    pub(crate) fn try_resize(&mut self, bytes: usize) -> Result<(), String> {
        if bytes > self.bytes_max() {
            let limit = self.share.limit_bytes();
            return Err(format!(
                "the rules of this tenant need more than {limit} bytes of memory, which is the limit: delete some, or raise the setting memory_budget"
            ));
        }
        self.resize(bytes);
        Ok(())
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.resize(0);
    }
}
