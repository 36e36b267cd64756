//! Opens the replicas that the control group gives to this node, and deletes those that it takes away.
//! It also [replaces](super::healing) those that are damaged.
//!
//! It acts only after a read index of the control group: a starting node applies the log from its
//! beginning, where every shard is on the founder. A shard is bootstrapped only before it is in use, or
//! while this node is the control group's sole voter.

use std::sync::Arc;
use std::time::Duration;

use ractor::ActorProcessingErr;
use watershed_cluster::ControlView;
use watershed_schema::GroupId;
use watershed_schema::ShardId;

use crate::StartError;
use crate::common::tick::Tick;
use crate::control::ControlHandle;
use crate::control::healing::Healer;
use crate::shard::opening::Opening;

/// Keeps this node's replicas as the control group wants them.
pub(crate) struct ReplicaManager {
    pub(crate) opening: Opening,
    pub(crate) control: ControlHandle,
    healer: Healer,
    /// The cluster as it was when nothing was left to do: the same one needs no second look.
    settled: Option<Arc<ControlView>>,
}

impl ReplicaManager {
    pub(crate) fn new(opening: Opening, control: ControlHandle, healer: Healer) -> Self {
        Self {
            opening,
            control,
            healer,
            settled: None,
        }
    }

    /// Opens what is missing.
    pub(crate) async fn open(&mut self) -> Result<(), StartError> {
        let (view, me) = (self.control.view(), self.opening.me);
        if view.has_generations() {
            self.opening.pulse.allow_sleep();
        }
        let missing = view
            .shards_of(me)
            .filter(|shard| self.opening.local.replica(*shard).is_none());
        for shard in missing.collect::<Vec<_>>() {
            watershed_supervision::fail_point!(
                "routing::before_founding",
                shard.0 >= view.routing.shards(),
                |_| Ok(())
            );
            self.healer.open(shard).await?;
        }
        if view.minimum.revision >= watershed_cluster::HEADS_REVISION {
            for replica in self.opening.local.replicas() {
                replica.store.defer_heads();
            }
        }
        for shard in view.shards_of(me) {
            if let Some(group) = self.opening.local.group(GroupId::of_shard(shard)) {
                group.set_replica_count(view.replicas_of(shard).len());
            }
        }
        Ok(())
    }

    /// Deletes what is elsewhere for sure: the log of a node that has just started may be read only in part.
    async fn close(&self) -> std::io::Result<()> {
        if self.surplus(&self.control.view()).is_empty() {
            return Ok(());
        }
        let Ok(view) = self.control.fresh().await else {
            return Ok(());
        };
        for shard in self.surplus(&view) {
            tracing::info!(%shard, "deleting a replica that has moved to another node");
            self.opening.drop_shard(shard).await?;
        }
        Ok(())
    }

    fn surplus(&self, view: &ControlView) -> Vec<ShardId> {
        let replicas = self.opening.local.replicas();
        let elsewhere = replicas
            .iter()
            .filter(|replica| !view.replicas_of(replica.id()).contains(&self.opening.me));
        elsewhere.map(|replica| replica.id()).collect()
    }
}

impl Tick for ReplicaManager {
    const NAME: &str = "replica-manager";
    const EVERY: Duration = Duration::from_millis(50);

    async fn tick(&mut self) -> Result<(), ActorProcessingErr> {
        if self.healer.look().await? {
            self.settled = None;
        }
        let view = self.control.view();
        if self.healer.is_pausing()
            || self
                .settled
                .as_ref()
                .is_some_and(|settled| Arc::ptr_eq(settled, &view))
        {
            return Ok(());
        }
        match self.open().await {
            // The node reports it, and goes on with its other shards.
            Err(StartError::Unrepaired { .. }) => return Ok(()),
            opened => opened?,
        }
        self.close().await?;
        let is_done = self.surplus(&view).is_empty();
        self.settled = is_done.then_some(view);
        Ok(())
    }
}
