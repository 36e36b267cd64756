//! The controller: on the control group's leader, moves replicas and leaders towards where they should be.
//!
//! It keeps no plan: each step is computed from fresh reports, so a new leader continues where the old one stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use ractor::ActorProcessingErr;
use watershed_cluster::{CONTROL_REVISION, GroupError, Step, next_step, own_minimum};
use watershed_schema::NodeId;
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{AssignShard, NodeState, ReplicaStatus};

use crate::OperatorError;
use crate::control::ControlHandle;
use crate::operator::Operator;
use crate::status::{of_control, seen};
use crate::tick::Tick;

/// The steps between two checks of which nodes are reachable.
const STEPS_MAX: usize = 8;
/// A node that has been silent for so long is given up: others get its replicas.
const GIVEN_UP: Duration = Duration::from_secs(300);

pub(crate) struct Controller {
    control: ControlHandle,
    operator: Operator,
    /// When a node was last connected.
    last_seen: BTreeMap<NodeId, Instant>,
    /// The step that failed last; its retries are not logged.
    failed: Option<Step>,
}

impl Controller {
    pub(crate) fn new(control: ControlHandle, operator: Operator) -> Self {
        Self {
            control,
            operator,
            last_seen: BTreeMap::new(),
            failed: None,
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
            return self.last_seen.clear();
        }
        let alive = self.alive();
        if !self.is_in_charge() {
            return;
        }
        if let Err(error) = self.learners(&alive).await {
            tracing::debug!(%error, "a node does not follow the control group yet");
        }
        for _ in 0..STEPS_MAX {
            let replicas = self.operator.replicas().await;
            if !self.is_in_charge() {
                return;
            }
            self.raise_minimum(&replicas).await;
            // A session proves nothing here: it outlives a frozen node by seconds.
            let reported = replicas
                .iter()
                .map(|replica| NodeId(replica.node))
                .collect();
            let view = self.control.view();
            let Some(step) = next_step(&view, &alive, &(&alive - &reported), &seen(&replicas))
            else {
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

    /// Raises the minimum version once every member runs this revision. Its announcement is not
    /// enough, because a node may have gone back to release 0.1.0 since.
    async fn raise_minimum(&self, replicas: &[ReplicaStatus]) {
        let view = self.control.view();
        let is_upgraded = |node| {
            of_control(replicas, node).is_some_and(|report| report.revision >= CONTROL_REVISION)
        };
        if view.minimum.revision >= CONTROL_REVISION
            || view.revision() < CONTROL_REVISION
            || !view.current_nodes().all(|(node, _)| is_upgraded(node))
        {
            return;
        }
        let command = Command::RaiseMinimum(own_minimum());
        if let Ok(Ok(_)) = self.control.propose(command).await {
            tracing::debug!(
                version = own_minimum().version,
                "raised the minimum version"
            );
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
