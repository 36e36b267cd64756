//! Administrative operations on the cluster, from any node: for the controller and for operators.

mod routing;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use prost::Message as _;
use watershed_cluster::{GroupError, Node, Outcome, next_step, release_name};
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{
    DescribeClusterResponse, NodeState, NodeStatus, PeerDamage, PeerTransfer, PeerVoters,
    ReplicaStatus, SetNodeState,
};
use watershed_schema::{GroupId, NodeId, TenantId};
use watershed_supervision::boxed;

use crate::control::ControlHandle;
use crate::control::health::{GroupHealth, Health, damage, group_names};
use crate::control::shards::Shards;
use crate::control::status::seen;
use crate::control::{members, status};
use crate::shard::ShardHandle;
use crate::shard::route::Route;
use crate::{Method, OperatorError};

const NO_LEADER: GroupError = GroupError::NotLeader { leader: None };
const CHANGE_DEADLINE: Duration = Duration::from_secs(30);
/// A node may be drained while the cluster elects a leader.
const STATE_DEADLINE: Duration = Duration::from_secs(5);
const STATUS_DEADLINE: Duration = Duration::from_secs(1);

/// The reports of the nodes.
#[derive(Debug, Default)]
pub struct Reports {
    /// Every replica, as its node sees it.
    pub replicas: Vec<ReplicaStatus>,
    /// The events of the busiest tenants in the last minute.
    pub rates: BTreeMap<TenantId, u64>,
    /// The replicas whose files were damaged.
    pub damage: Vec<PeerDamage>,
}

/// Cheap to clone.
#[derive(Clone)]
pub struct Operator {
    control: ControlHandle,
    shards: Shards,
    /// Set once this node has had all its replicas. It stays set: replicas that are due later, after
    /// another node's failure, must not make every node unready.
    has_caught_up: Arc<AtomicBool>,
}

impl Operator {
    pub(crate) fn new(control: ControlHandle, shards: Shards) -> Self {
        Self {
            control,
            shards,
            has_caught_up: Arc::default(),
        }
    }

    fn route(&self, group: GroupId) -> Option<&Route> {
        match group.shard() {
            None => Some(self.control.route()),
            Some(shard) => self
                .shards
                .all()
                .get(usize::from(shard.0))
                .map(ShardHandle::route),
        }
    }

    /// Asks all nodes; those that do not answer are missing.
    #[boxed]
    pub async fn reports(&self) -> Reports {
        let route = self.control.route();
        let report_of = async |node: NodeId| {
            let requested =
                route.request_node(node, Method::Replicas, Bytes::new(), STATUS_DEADLINE);
            requested.await.unwrap_or_default()
        };
        let others = self
            .control
            .others()
            .into_iter()
            .filter(|(node, _)| self.control.is_reachable(*node));
        let reported = join_all(others.map(|(node, _)| report_of(node))).await;
        let mut all = Reports::default();
        for report in [status::report(&route.local)].into_iter().chain(reported) {
            all.replicas.extend(report.replicas);
            all.damage.extend(report.damage);
            for rate in report.rates {
                if let Ok(tenant) = TenantId::new(&rate.tenant) {
                    *all.rates.entry(tenant).or_default() += rate.events;
                }
            }
        }
        all
    }

    /// The nodes, replicas and problems of the cluster.
    #[boxed]
    pub async fn describe(&self) -> DescribeClusterResponse {
        let Reports {
            replicas,
            rates,
            damage,
        } = self.reports().await;
        let (mut health, mut nodes) = (self.health(), self.nodes());
        let repair = damage::next_step(&damage);
        health.damage = damage;
        // A node that went back to release 0.1.0 does not announce that.
        for node in &mut nodes {
            if let Some(report) = status::of_control(&replicas, NodeId(node.node)) {
                release_name(&report.version).clone_into(&mut node.version);
            }
        }
        DescribeClusterResponse {
            cluster_id: health.view.cluster_id.clone(),
            minimum_version: release_name(&health.view.minimum.version).to_owned(),
            next_step: repair
                .or_else(|| self.next_step(&replicas))
                .unwrap_or_default(),
            outages: health.outages(),
            warnings: [health.warnings(), health.failing_jobs(true)].concat(),
            shards: health.view.routing.shards().into(),
            tenants: routing::tenants(&health.view.routing, rates, &seen(&replicas)),
            nodes,
            replicas,
        }
    }

    /// Every node that ever was.
    fn nodes(&self) -> Vec<NodeStatus> {
        let controller = self.control.route().live_leader();
        let view = self.control.view();
        let voters = self
            .control
            .route()
            .group()
            .map(|group| group.status().voters)
            .unwrap_or_default();
        let holds = |id: &NodeId| {
            view.shards
                .iter()
                .filter(|nodes| nodes.contains(id))
                .count()
        };
        let status = |(id, node): (&NodeId, &Node)| NodeStatus {
            node: id.0,
            address: node.address.clone(),
            zone: node.zone.clone(),
            state: state_name(node.state).to_owned(),
            reachable: self.control.is_reachable(*id),
            controller: controller == Some(*id),
            shards: u32::try_from(holds(id)).unwrap_or(u32::MAX),
            votes_in_control: voters.contains(id),
            version: release_name(&node.version).to_owned(),
        };
        view.nodes.iter().map(status).collect()
    }

    /// The state of the cluster as this node sees it.
    #[must_use]
    pub fn health(&self) -> Health {
        let mut health = Health::of(&self.control);
        if !self.has_caught_up.load(Ordering::Relaxed) {
            health.awaited = health.incomplete(&self.control);
            self.has_caught_up
                .fetch_or(health.awaited.is_empty(), Ordering::Relaxed);
        }
        health
    }

    /// Whether the cluster may be storing events that this node does not receive.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        GroupHealth::of(self.control.route(), GroupId::CONTROL).is_cut_off()
    }

    /// Returns when the control log records that this node was removed.
    #[boxed]
    pub async fn removed(&self) {
        let me = self.control.route().me;
        let removed = self.control.wait_for(|view| {
            view.nodes
                .get(&me)
                .is_some_and(|node| node.state == NodeState::Removed)
        });
        if removed.await.is_none() {
            std::future::pending::<()>().await;
        }
    }

    /// The controller's next step, or what it waits for; `None` if there is nothing to move.
    fn next_step(&self, replicas: &[ReplicaStatus]) -> Option<String> {
        let (health, seen) = (self.health(), seen(replicas));
        let (view, silent) = (&health.view, &health.unreachable);
        let missing = view.node_names(silent.iter().copied());
        if !health.has_quorum() {
            return Some(format!("restore the quorum: start {missing}"));
        }
        let groups = health.groups.iter().map(|group| group.id);
        let leaderless: Vec<_> = groups.filter(|id| !seen.contains_key(id)).collect();
        if !leaderless.is_empty() {
            return Some(format!("elect a leader of {}", group_names(&leaderless)));
        }
        let all = view.nodes.keys().copied().collect();
        if let Some(step) = next_step(view, &all, silent, &seen) {
            return Some(view.explain(&step));
        }
        if usize::from(view.routing.shards()) < view.shards.len() && silent.is_empty() {
            return Some("elect the leaders of the new shards".to_owned());
        }
        let later = next_step(view, &(&all - silent), &BTreeSet::new(), &seen)?;
        Some(format!(
            "wait for {missing}; after five minutes or `watershed cluster remove`, {}",
            view.explain(&later)
        ))
    }

    /// Hands over all groups that this node leads, so that its exit causes no election.
    #[boxed]
    pub async fn resign(&self) {
        self.control.route().local.begin_stop();
        let hand_over = async |route: &Route| {
            if let Some(group) = route.group() {
                group.hand_over().await;
            }
        };
        let mut transfers = vec![hand_over(self.control.route())];
        for shard in self.shards.all() {
            transfers.push(hand_over(shard.route()));
        }
        join_all(transfers).await;
    }

    /// Drains a node, cancels its drain, or removes it.
    ///
    /// # Errors
    /// [`OperatorError`].
    #[boxed]
    pub async fn set_state(&self, node: NodeId, state: NodeState) -> Result<(), OperatorError> {
        self.check_state(node, state)?;
        let command = Command::SetNodeState(SetNodeState {
            node: node.0,
            state: state.into(),
        });
        match self.command(command).await? {
            Err(_) if state != NodeState::Removed => {
                Err(OperatorError::Invalid(format!("node: {node} was removed")))
            }
            _ => Ok(()),
        }
    }

    /// Proposes an idempotent command, again after an unknown outcome.
    async fn command(&self, command: Command) -> Result<Outcome, OperatorError> {
        let attempt = |_leader, _left| self.control.propose(command.clone());
        let again = |error: &GroupError| !matches!(error, GroupError::Stopped(_));
        let route = self.control.route();
        let applied = route.until_led(STATE_DEADLINE, || NO_LEADER, attempt, again);
        applied.await.map_err(|error| self.unavailable(error))
    }

    fn unavailable(&self, error: GroupError) -> OperatorError {
        match self.health() {
            health if health.has_quorum() => error.into(),
            health => OperatorError::NoQuorum(health.outages().join("; ")),
        }
    }

    fn check_state(&self, node: NodeId, state: NodeState) -> Result<(), OperatorError> {
        let health = self.health();
        let invalid = |reason: &str| Err(OperatorError::Invalid(format!("node: {node} {reason}")));
        match health.view.nodes.get(&node) {
            None => return invalid("is not known"),
            Some(known) if known.state == NodeState::Removed => {
                return match state {
                    // A retry, or the cluster has removed a replaced node first.
                    NodeState::Removed => Ok(()),
                    NodeState::Active | NodeState::Draining => invalid("was removed"),
                };
            }
            Some(_) => {}
        }
        let groups: Vec<_> = health
            .groups
            .iter()
            .filter(|group| group.voters.contains(&node))
            .collect();
        let has_replicas = !groups.is_empty() || health.view.shards_of(node).next().is_some();
        match state {
            NodeState::Active => Ok(()),
            _ if health
                .view
                .members()
                .iter()
                .all(|member| member.node == node) =>
            {
                invalid(
                    "is the only active node, so no other can take its replicas; add a node first",
                )
            }
            NodeState::Removed if has_replicas && self.control.is_reachable(node) => {
                invalid("answers and holds replicas: drain it first")
            }
            // A removed node can never return, and these groups may need its vote.
            NodeState::Removed if groups.iter().any(|group| !group.has_quorum()) => {
                Err(OperatorError::NoQuorum(health.outages().join("; ")))
            }
            NodeState::Draining | NodeState::Removed => Ok(()),
        }
    }

    /// Hands a group over to one of its voters.
    ///
    /// # Errors
    /// [`OperatorError`].
    #[boxed]
    pub async fn transfer(&self, group: GroupId, to: NodeId) -> Result<(), OperatorError> {
        let route = self.route(group).ok_or(NO_LEADER)?;
        match route.leader().ok_or(NO_LEADER)? {
            leader if leader == route.me => {
                Ok(route.group().ok_or(NO_LEADER)?.transfer_leader(to).await?)
            }
            leader => {
                forward(
                    route,
                    leader,
                    Method::Transfer,
                    PeerTransfer { to: to.0 }.encode_to_vec(),
                )
                .await
            }
        }
    }

    /// Makes exactly these nodes the voters of a group.
    pub(crate) async fn voters(
        &self,
        group: GroupId,
        voters: BTreeSet<NodeId>,
    ) -> Result<(), OperatorError> {
        let route = self.route(group).ok_or(NO_LEADER)?;
        match route.leader().ok_or(NO_LEADER)? {
            leader if leader == route.me => {
                Ok(members::change(&route.group().ok_or(NO_LEADER)?, voters).await?)
            }
            leader => {
                let voters = voters.iter().map(|node| node.0).collect();
                forward(
                    route,
                    leader,
                    Method::Voters,
                    PeerVoters { voters }.encode_to_vec(),
                )
                .await
            }
        }
    }
}

/// Sends a change to the presumed leader, and to the leader that this node names in turn.
async fn forward(
    route: &Route,
    mut leader: NodeId,
    method: Method,
    body: Vec<u8>,
) -> Result<(), OperatorError> {
    let body = Bytes::from(body);
    let mut response = route
        .request(leader, method, body.clone(), CHANGE_DEADLINE)
        .await;
    if response.as_ref().is_err_and(|error| error.is_elsewhere()) {
        leader = route.leader().ok_or(NO_LEADER)?;
        response = route.request(leader, method, body, CHANGE_DEADLINE).await;
    }
    response.map(drop).map_err(|error| OperatorError::Remote {
        leader,
        reason: error.to_string(),
    })
}

fn state_name(state: NodeState) -> &'static str {
    match state {
        NodeState::Active => "active",
        NodeState::Draining => "draining",
        NodeState::Removed => "removed",
    }
}
