//! The controller: on the control group's leader, moves replicas and leaders towards where they should be, and spreads busy tenants.
//!
//! It keeps no plan: each step is computed from fresh reports, so a new leader continues where the old one stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ractor::ActorProcessingErr;
use watershed_cluster::{
    ControlView, GroupError, Loads, Step, Threshold, minimum_for, next_step, places_for,
};
use watershed_schema::NodeId;
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{AssignShard, NodeState, ReplicaStatus};

use crate::OperatorError;
use crate::common::tick::Tick;
use crate::control::ControlHandle;
use crate::control::operator::{Operator, Reports};
use crate::control::status::{of_control, seen};

/// The steps between two checks of which nodes are reachable.
const STEPS_MAX: usize = 8;
/// A node that has been silent for so long is given up: others get its replicas.
const GIVEN_UP: Duration = Duration::from_secs(300);
/// The time between two reports while nothing is to be done, and the members are the same.
const REST: Duration = Duration::from_secs(2);

pub(crate) struct Controller {
    control: ControlHandle,
    operator: Operator,
    /// When a node was last connected.
    last_seen: BTreeMap<NodeId, Instant>,
    /// The step that failed last; its retries are not logged.
    failed: Option<Step>,
    threshold: Threshold,
    loads: Loads,
    /// When the last reports had nothing to do, and the cluster at that time.
    settled: Option<(Instant, Arc<ControlView>)>,
}

impl Controller {
    pub(crate) fn new(control: ControlHandle, operator: Operator, threshold: Threshold) -> Self {
        Self {
            control,
            operator,
            last_seen: BTreeMap::new(),
            failed: None,
            threshold,
            loads: Loads::default(),
            settled: None,
        }
    }

    /// Nodes that answer, or have not been silent for long enough; not those that were removed.
    fn alive(&mut self) -> BTreeSet<NodeId> {
        let (now, view) = (Instant::now(), self.control.view());
        let is_member = |node: &NodeId| {
            view.nodes
                .get(node)
                .is_some_and(|known| known.state != NodeState::Removed)
        };
        self.last_seen.retain(|node, _| is_member(node));
        for node in view.nodes.keys().filter(|node| is_member(node)) {
            let last_seen = self.last_seen.entry(*node).or_insert(now);
            if self.control.is_reachable(*node) {
                *last_seen = now;
            }
        }
        self.last_seen
            .iter()
            .filter(|(_, last_seen)| last_seen.elapsed() < GIVEN_UP)
            .map(|(node, _)| *node)
            .collect()
    }

    async fn look(&mut self) {
        self.control.update_peers().await;
        if !self.control.is_leader() {
            self.loads = Loads::default();
            return self.last_seen.clear();
        }
        let alive = self.alive();
        if !self.is_in_charge() {
            return;
        }
        if let Err(error) = self.learners(&alive).await {
            tracing::debug!(%error, "a node does not follow the control group yet");
        }
        let view = self.control.view();
        let is_resting = |(at, then): &(Instant, Arc<ControlView>)| {
            at.elapsed() < REST
                && then.nodes == view.nodes
                && then.shards == view.shards
                && then.minimum == view.minimum
        };
        if self.settled.as_ref().is_some_and(is_resting) {
            return;
        }
        for _ in 0..STEPS_MAX {
            let Reports {
                replicas, rates, ..
            } = self.operator.reports().await;
            if !self.is_in_charge() {
                return;
            }
            self.raise_minimum(&replicas).await;
            // A session proves nothing here: it outlives a frozen node by seconds.
            let reported = replicas
                .iter()
                .map(|replica| NodeId(replica.node))
                .collect();
            let (view, silent, seen) = (self.control.view(), &alive - &reported, seen(&replicas));
            let change = (self.loads).observe(&view, &rates, &self.threshold, Instant::now());
            let step = change.map(|(tenant, count)| Step::Spread {
                places: places_for(&view.routing, &tenant, count, &seen),
                tenant,
            });
            let Some(step) = step.or_else(|| next_step(&view, &alive, &silent, &seen)) else {
                let is_whole = silent.is_empty() && seen.len() > view.shards.len();
                self.settled = is_whole.then(|| (Instant::now(), view));
                return;
            };
            let explained = view.explain(&step);
            if let Err(error) = self.carry_out(step.clone()).await {
                if self.failed.as_ref() != Some(&step) {
                    tracing::info!(%error, "will retry: {explained}");
                }
                self.failed = Some(step);
                return;
            }
            self.failed = None;
            tracing::info!("done: {explained}");
        }
    }

    /// Raises the minimum version to that of the oldest member. Its announcement is not enough,
    /// because a node may have gone back to release 0.1.0 since.
    async fn raise_minimum(&self, replicas: &[ReplicaStatus]) {
        let view = self.control.view();
        let running = |(node, _)| of_control(replicas, node).map_or(0, |report| report.revision);
        let revision = view
            .current_nodes()
            .map(running)
            .fold(view.revision(), u32::min);
        let Some(minimum) =
            minimum_for(revision).filter(|new| new.revision > view.minimum.revision)
        else {
            return;
        };
        let version = minimum.version.clone();
        if let Ok(Ok(_)) = self.control.propose(Command::RaiseMinimum(minimum)).await {
            tracing::debug!(version, "raised the minimum version");
        }
    }

    fn is_in_charge(&self) -> bool {
        let route = self.control.route();
        route.live_leader() == Some(route.me) && !route.local.is_stopping()
    }

    /// Every node follows the control group, so that it knows the cluster.
    async fn learners(&self, alive: &BTreeSet<NodeId>) -> Result<(), GroupError> {
        let (group, view) = (self.control.group(), self.control.view());
        let status = group.status();
        let is_removed = |node: &&NodeId| {
            view.nodes
                .get(node)
                .is_some_and(|known| known.state == NodeState::Removed)
        };
        for node in status.learners.iter().filter(is_removed) {
            group.remove(*node).await?;
        }
        for node in alive.difference(&(&status.learners | &status.voters)) {
            group.add_learner(*node).await?;
        }
        Ok(())
    }

    async fn carry_out(&self, step: Step) -> Result<(), OperatorError> {
        match step {
            Step::Assign { shard, nodes } => {
                let nodes = nodes.iter().map(|node| node.0).collect();
                let command = Command::Assign(AssignShard {
                    shard: u32::from(shard.0),
                    nodes,
                });
                self.control
                    .propose(command)
                    .await
                    .map(drop)
                    .map_err(Into::into)
            }
            Step::Voters { group, voters } => self.operator.voters(group, voters).await,
            Step::Transfer { group, to } => self.operator.transfer(group, to).await,
            Step::Use { shards } => self.operator.use_shards(shards).await,
            Step::Spread { tenant, places } => self.operator.place(&tenant, &places).await,
            Step::Retire { node, state } => self.operator.set_state(node, state).await,
        }
    }
}

impl Tick for Controller {
    const NAME: &str = "controller";
    const EVERY: Duration = Duration::from_millis(500);

    async fn tick(&mut self) -> Result<(), ActorProcessingErr> {
        self.look().await;
        Ok(())
    }
}
