//! The links of the tenants that this node has queried recently, within a limit of bytes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

use hashlink::LruCache;
use parking_lot::Mutex;
use watershed_lake::{Version, Watermark};
use watershed_schema::{Placeholders, TenantId};

use super::links::{BYTES_MAX, Links};
use crate::QueryError;

/// The most tenants whose links are kept.
const TENANTS_MAX: usize = 10_000;

type Slot = Arc<tokio::sync::Mutex<Known>>;

/// The links of a tenant, and the events that they were read from.
#[derive(Debug)]
pub struct Known {
    /// A running query keeps the links that it started with.
    pub links: Arc<Links>,
    /// The events below these positions.
    pub seen: Watermark,
    /// The lake as it was then. `None` before the first reading.
    pub lake: Option<Version>,
    /// That of the events of the last complete reading.
    pub lake_changed: Option<Instant>,
    /// The sum of the positions below which the hot tier's retention had deleted events.
    pub expired: u64,
    /// The time at which the links did not fit.
    pub overflowed: Option<Instant>,
}

#[derive(Debug)]
pub struct LinkCache {
    placeholders: Placeholders,
    bytes_max: usize,
    total_bytes: Arc<AtomicUsize>,
    tenants: Mutex<LruCache<TenantId, Slot>>,
}

impl LinkCache {
    pub fn new(placeholders: Placeholders, bytes_max: usize) -> Self {
        Self {
            placeholders,
            bytes_max,
            total_bytes: Arc::default(),
            tenants: Mutex::new(LruCache::new(TENANTS_MAX)),
        }
    }

    pub fn placeholders(&self) -> &Placeholders {
        &self.placeholders
    }

    pub fn empty(&self) -> Known {
        let links = Links::new(self.placeholders.clone(), Arc::clone(&self.total_bytes));
        Known {
            links: Arc::new(links),
            seen: Watermark::new(),
            lake: None,
            lake_changed: None,
            expired: 0,
            overflowed: None,
        }
    }

    pub fn slot(&self, tenant: &TenantId) -> Slot {
        let mut tenants = self.tenants.lock();
        if let Some(slot) = tenants.get(tenant) {
            return Arc::clone(slot);
        }
        let slot = Arc::new(tokio::sync::Mutex::new(self.empty()));
        tenants.insert(tenant.clone(), Arc::clone(&slot));
        slot
    }

    /// Counts links that have grown, and evicts those of idle tenants if the limit requires it.
    /// Links that running queries hold may take as much again.
    pub fn fit(&self, links: &mut Links) -> Result<(), QueryError> {
        links.count_bytes();
        let limit = self.bytes_max.min(BYTES_MAX);
        if links.bytes() > limit {
            return Err(QueryError::Links);
        }
        let total = || self.total_bytes.load(Relaxed);
        let mut tenants = self.tenants.lock();
        while total() > self.bytes_max {
            let idle = (tenants.iter()).find(|(_, slot)| Arc::strong_count(slot) == 1);
            let Some(idle) = idle.map(|(tenant, _)| tenant.clone()) else {
                break;
            };
            tenants.remove(&idle);
        }
        if total() / 2 > self.bytes_max {
            return Err(QueryError::LinksBusy);
        }
        Ok(())
    }
}
