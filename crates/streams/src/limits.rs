//! Limits on the number and the rate of streams.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use watershed_schema::TenantId;

use crate::error::StreamError;
use crate::pace::Pace;

/// A guess: the node cannot know when a stream will end.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The limits of streams.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Streams of a node, without the reserve for other tenants.
    pub per_node: u32,
    /// Streams of one tenant on a node.
    pub per_tenant: u32,
    /// Events a second to one stream; 0 = no limit.
    pub rate: u32,
    /// Events that a stream may get at once after a pause.
    pub burst: u32,
    /// Unacknowledged bytes for a client that acknowledges.
    pub window_bytes: usize,
    /// The time between keep-alive messages.
    pub ping_interval: Duration,
}

/// Counts open streams. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Slots(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    limits: Limits,
    taken: Mutex<HashMap<TenantId, u32>>,
}

/// Counts as one stream until it is dropped.
#[derive(Debug)]
pub(super) struct Slot {
    slots: Slots,
    tenant: TenantId,
}

impl Limits {
    pub(super) fn pace(&self) -> Pace {
        Pace::new(self.rate, self.burst)
    }

    /// Streams above `per_node`, for a node that one tenant is allowed to fill.
    fn reserve(&self) -> u32 {
        if self.per_tenant < self.per_node {
            0
        } else {
            self.per_node.div_ceil(2)
        }
    }
}

impl Slots {
    pub(crate) fn new(limits: Limits) -> Self {
        Self(Arc::new(Inner {
            limits,
            taken: Mutex::default(),
        }))
    }

    pub(crate) fn limits(&self) -> &Limits {
        &self.0.limits
    }

    /// Counts one more stream, if the limits allow it.
    pub(super) fn take(&self, tenant: &TenantId) -> Result<Slot, StreamError> {
        let mut taken = self.0.taken.lock();
        let (all, own) = (
            taken.values().sum::<u32>(),
            taken.get(tenant).copied().unwrap_or_default(),
        );
        let Limits {
            per_node,
            per_tenant,
            ..
        } = self.0.limits;
        // The reserve is for tenants that have fewer streams than it has free places.
        let reserve = self.0.limits.reserve().saturating_sub(own);
        for (open, limit, whose) in [
            (own, per_tenant, "this tenant"),
            (all, per_node.saturating_add(reserve), "this node"),
        ] {
            if open >= limit {
                let reason = format!(
                    "streams: {whose} has {open} open, limit {limit}; close some, or raise the settings streams.max and streams.max_per_tenant"
                );
                return Err(StreamError::Overloaded {
                    reason,
                    retry_after: RETRY_AFTER,
                });
            }
        }
        taken.insert(tenant.clone(), own + 1);
        gauge(all + 1);
        Ok(Slot {
            slots: self.clone(),
            tenant: tenant.clone(),
        })
    }
}

impl Slot {
    /// Whether its tenant has other streams.
    pub(super) fn has_company(&self) -> bool {
        (self.slots.0.taken.lock().get(&self.tenant)).is_some_and(|own| *own > 1)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut taken = self.slots.0.taken.lock();
        match taken.get_mut(&self.tenant) {
            Some(own) if *own > 1 => *own -= 1,
            _ => drop(taken.remove(&self.tenant)),
        }
        gauge(taken.values().sum());
    }
}

fn gauge(open: u32) {
    metrics::gauge!("watershed_streams_open").set(open);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slots(per_node: u32, per_tenant: u32) -> Slots {
        Slots::new(Limits {
            per_node,
            per_tenant,
            rate: 0,
            burst: 0,
            window_bytes: 0,
            ping_interval: Duration::ZERO,
        })
    }

    #[test]
    fn take_leaves_streams_for_other_tenants() {
        let slots = slots(100, 10_000);
        let take_all = |name| {
            let tenant = TenantId::new(name).unwrap();
            std::iter::from_fn(|| slots.take(&tenant).ok()).collect::<Vec<_>>()
        };
        let taken = ["a", "b", "c", "d", "e", "f", "g", "h"].map(take_all);
        assert_eq!(taken.each_ref().map(Vec::len), [100, 25, 13, 6, 3, 2, 1, 0]);
    }

    #[test]
    fn a_place_is_free_again() {
        let slots = slots(3, 2);
        let (a, b) = (TenantId::new("a").unwrap(), TenantId::new("b").unwrap());
        let first = slots.take(&a).unwrap();
        let _second = slots.take(&a).unwrap();
        assert!(
            slots
                .take(&a)
                .unwrap_err()
                .to_string()
                .contains("this tenant has 2 open, limit 2")
        );
        let _third = slots.take(&b).unwrap();
        assert!(
            slots
                .take(&b)
                .unwrap_err()
                .to_string()
                .contains("this node has 3 open, limit 3")
        );
        drop(first);
        assert!(slots.take(&b).is_ok());
    }
}
