//! The registry of this node's replicas.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;
use watershed_cluster::Group;
use watershed_schema::{GroupId, NodeId, ShardId};
use watershed_usage::{Meter, MeterId};

use crate::common::appending::Appending;
use crate::common::rates::Rates;
use crate::shard::damage::Damages;
use crate::shard::replica::Replica;
use crate::{Backlog, Budget, Clock};

/// The open replicas and the budgets that they share. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Local(Arc<Inner>);

struct Inner {
    me: NodeId,
    budget: Budget,
    backlog: Backlog,
    rates: Rates,
    appending: Appending,
    meter: Meter,
    clock: Clock,
    damages: Damages,
    open: RwLock<Open>,
}

#[derive(Default)]
struct Open {
    is_stopping: bool,
    groups: BTreeMap<GroupId, Group>,
    replicas: BTreeMap<ShardId, Replica>,
}

impl Local {
    pub(crate) fn new(me: NodeId, budget: Budget, backlog: Backlog) -> Self {
        Self(Arc::new(Inner {
            me,
            budget,
            backlog,
            rates: Rates::new(),
            appending: Appending::default(),
            meter: Meter::new(MeterId::drawn(uuid::Uuid::now_v7().as_u64_pair().1)),
            clock: Clock::default(),
            damages: Damages::default(),
            open: RwLock::default(),
        }))
    }

    pub(crate) fn me(&self) -> NodeId {
        self.0.me
    }

    pub(crate) fn budget(&self) -> &Budget {
        &self.0.budget
    }

    pub(crate) fn backlog(&self) -> &Backlog {
        &self.0.backlog
    }

    pub(crate) fn rates(&self) -> &Rates {
        &self.0.rates
    }

    pub(crate) fn appending(&self) -> &Appending {
        &self.0.appending
    }

    pub(crate) fn meter(&self) -> &Meter {
        &self.0.meter
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.0.clock
    }

    pub(crate) fn damages(&self) -> &Damages {
        &self.0.damages
    }

    pub(crate) fn begin_stop(&self) {
        self.0.open.write().is_stopping = true;
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.0.open.read().is_stopping
    }

    pub(crate) fn open_group(&self, id: GroupId, group: Group) {
        self.0.open.write().groups.insert(id, group);
    }

    pub(crate) fn open_replica(&self, replica: Replica) {
        self.0.open.write().replicas.insert(replica.id(), replica);
    }

    /// Unregisters a replica and its group.
    pub(crate) fn close_replica(&self, shard: ShardId) -> Option<Replica> {
        let mut open = self.0.open.write();
        open.groups.remove(&GroupId::of_shard(shard));
        open.replicas.remove(&shard)
    }

    pub(crate) fn group(&self, id: GroupId) -> Option<Group> {
        self.0.open.read().groups.get(&id).cloned()
    }

    pub(crate) fn live_leader(&self, id: GroupId) -> Option<NodeId> {
        self.0.open.read().groups.get(&id)?.live_leader()
    }

    pub(crate) fn replica(&self, shard: ShardId) -> Option<Replica> {
        self.0.open.read().replicas.get(&shard).cloned()
    }

    /// All replicas, ordered by shard.
    pub(crate) fn replicas(&self) -> Vec<Replica> {
        self.0.open.read().replicas.values().cloned().collect()
    }
}
