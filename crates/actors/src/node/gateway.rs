//! The entry point for requests of other nodes.

mod answer;
mod refusal;

use std::sync::Arc;

use parking_lot::RwLock;
use watershed_schema::NodeId;

use crate::archiver::ArchiverHandle;
use crate::control::ControlHandle;
use crate::shard::local::Local;
use crate::{Backlog, Budget, Health};

/// Serves the requests of other nodes. Cheap to clone.
#[derive(Clone)]
pub struct Gateway {
    pub(crate) local: Local,
    services: Arc<RwLock<Services>>,
}

/// The parts of the node that have started.
#[derive(Default)]
struct Services {
    control: Option<ControlHandle>,
    archiver: Option<Arc<ArchiverHandle>>,
}

impl Gateway {
    /// Forwarded appends count against `budget`, committed events against `backlog`.
    #[must_use]
    pub fn new(me: NodeId, budget: Budget, backlog: Backlog) -> Self {
        Self {
            local: Local::new(me, budget, backlog),
            services: Arc::default(),
        }
    }

    /// The state of the cluster, as soon as the control group is open.
    #[must_use]
    pub fn health(&self) -> Option<Health> {
        self.control().as_ref().map(Health::of)
    }

    /// Starts to accept join requests.
    pub(crate) fn open_control(&self, control: ControlHandle) {
        self.services.write().control = Some(control);
    }

    /// Starts to accept requests about the lake.
    pub(crate) fn open_lake(&self, archiver: Arc<ArchiverHandle>) {
        self.services.write().archiver = Some(archiver);
    }

    /// Releases the services. They refer to the gateway, so neither would be dropped otherwise.
    pub(crate) fn close(&self) {
        *self.services.write() = Services::default();
    }

    fn archiver(&self) -> Option<Arc<ArchiverHandle>> {
        self.services.read().archiver.clone()
    }

    fn control(&self) -> Option<ControlHandle> {
        self.services.read().control.clone()
    }
}
