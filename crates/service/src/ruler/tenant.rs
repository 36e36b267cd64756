//! The resources that the groups of one tenant share, so that it cannot take those of others.

use std::sync::Arc;
use std::time::Instant;

use tokio::sync::{Mutex, Semaphore};
use watershed_alerts::Silences;
use watershed_cluster::ControlView;
use watershed_memory::request;
use watershed_schema::TenantId;

use crate::alerts::{Held, Share, now_ms};
use crate::objects::SILENCE;

/// Half of the queries that the rules of all tenants run at once on a node.
const FAST_MAX: usize = 8;

pub(super) struct Tenant {
    pub(super) id: TenantId,
    /// The evaluations that run at once. Slow rules wait only for each other.
    pub(super) fast_lane: Semaphore,
    pub(super) slow_lane: Semaphore,
    pub(super) share: Share,
    /// The time since which this node has taken events.
    pub(super) node_started: Instant,
    computing: Semaphore,
    /// With their versions.
    silences: Mutex<(u64, Arc<Silences>, Held)>,
}

impl Tenant {
    pub(super) fn new(id: TenantId, share: Share, nodes: usize, node_started: Instant) -> Self {
        Self {
            id,
            node_started,
            fast_lane: Semaphore::new((2 * nodes).clamp(2, FAST_MAX)),
            slow_lane: Semaphore::new(1),
            computing: Semaphore::new(1),
            silences: Mutex::new((0, Arc::default(), share.hold())),
            share,
        }
    }

    /// Runs work on a state, which may take long, on the one thread that the tenant has for that.
    pub(super) async fn compute<T>(&self, work: impl FnOnce() -> T) -> T {
        let _turn = self.computing.acquire().await;
        request::compute(work)
    }

    /// Compiles the silences if they have changed.
    pub(super) async fn silences(&self, view: &ControlView) -> Arc<Silences> {
        let stored = || view.objects.list(&self.id, SILENCE);
        let current = stored().fold(0, |all, one| all ^ one.version);
        let (versions, silences, held) = &mut *self.silences.lock().await;
        if *versions != current {
            let values = || stored().map(|one| &one.value[..]);
            let mut all = self.compute(|| Silences::read(values(), now_ms())).await;
            if let Err(reason) = held.try_resize(all.bytes()) {
                tracing::warn!(tenant = self.id.as_str(), reason, "silences have no effect");
                all = Silences::default();
            }
            (*versions, *silences) = (current, Arc::new(all));
        }
        Arc::clone(silences)
    }
}
