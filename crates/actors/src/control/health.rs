//! The state of the cluster as one node sees it, from its sessions and its own replicas.
//!
//! It needs no request to another node, so it is available when nothing else is. Readiness, status,
//! metrics and the log all use it. The texts contain no times: a text identifies its condition.

pub(crate) mod damage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use watershed_cluster::{ControlView, Group, due_groups, group_name};
use watershed_schema::proto::{MaintenanceJob, NodeState, PeerDamage};
use watershed_schema::{GroupId, NodeId, ShardId};

use crate::control::ControlHandle;
use crate::shard::replica::Replica;
use crate::shard::route::Route;

/// A missing leader or a stalled disk is an outage after this time; an election takes less.
const GRACE: Duration = Duration::from_secs(3);

/// Silence after which streams go elsewhere: more than an election, less than three seconds.
const CUT_OFF: Duration = Duration::from_millis(2_500);

/// The state of one Raft group.
#[derive(Clone, Debug)]
pub struct GroupHealth {
    /// The group.
    pub id: GroupId,
    /// Its voters.
    pub voters: Vec<NodeId>,
    /// The voters that this node is not connected to.
    pub unreachable: Vec<NodeId>,
    /// The local replica, if there is one.
    pub replica: Option<ReplicaHealth>,
}

/// The state of a replica on this node.
#[derive(Clone, Debug, Default)]
pub struct ReplicaHealth {
    /// The leader that it is in contact with.
    pub leader: Option<NodeId>,
    /// Time since the last contact with its group.
    pub silence: Duration,
    /// Time for which its disk has not completed a pending write.
    pub stalled_for: Duration,
    /// The error that stopped it.
    pub failure: Option<String>,
    /// On the leader: the log entries that each other replica lacks.
    pub lag: BTreeMap<NodeId, u64>,
}

impl ReplicaHealth {
    fn of(group: &Group) -> Self {
        let status = group.live_status();
        Self {
            leader: status.leader,
            silence: group.silence(),
            stalled_for: group.stalled_for(),
            failure: group.failure(),
            lag: status.lag,
        }
    }
}

impl GroupHealth {
    pub(crate) fn of(route: &Route, id: GroupId) -> Self {
        let voters = route.voters_of(id);
        Self {
            id,
            unreachable: voters
                .iter()
                .copied()
                .filter(|node| !route.is_reachable(*node))
                .collect(),
            voters,
            replica: route.member_of(id).as_ref().map(ReplicaHealth::of),
        }
    }

    /// Whether the group may be committing entries that this node does not receive.
    pub(crate) fn is_cut_off(&self) -> bool {
        // With a hanging disk, streams read from the other nodes.
        let is_silent =
            |replica: &ReplicaHealth| replica.silence >= CUT_OFF && replica.stalled_for.is_zero();
        self.voters.len() > 1
            && (!self.has_quorum() || self.replica.as_ref().is_some_and(is_silent))
    }

    fn reachable(&self) -> usize {
        self.voters.len() - self.unreachable.len()
    }

    /// Whether a majority of the voters is reachable.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.reachable() * 2 > self.voters.len()
    }

    /// Whether it has a leader. Without a local replica, a quorum is taken to have elected one.
    #[must_use]
    pub fn has_leader(&self) -> bool {
        self.has_quorum()
            && self
                .replica
                .as_ref()
                .is_none_or(|replica| replica.leader.is_some())
    }

    fn outage(&self) -> Option<Outage<'_>> {
        match &self.replica {
            Some(ReplicaHealth {
                failure: Some(error),
                ..
            }) => Some(Outage::Failed(error)),
            _ if !self.has_quorum() && !self.voters.is_empty() => {
                Some(Outage::NoQuorum(&self.unreachable))
            }
            Some(replica) if replica.stalled_for >= GRACE => Some(Outage::Stalled),
            Some(replica) if replica.silence >= GRACE => Some(Outage::NoLeader),
            _ => None,
        }
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Outage<'a> {
    NoQuorum(&'a [NodeId]),
    Failed(&'a str),
    Stalled,
    NoLeader,
}

/// The state of the cluster.
#[derive(Clone, Debug)]
pub struct Health {
    /// The node that sees it.
    pub me: NodeId,
    /// Members and placement.
    pub view: Arc<ControlView>,
    /// The members that this node is not connected to, except drained ones, which may be stopped.
    pub unreachable: BTreeSet<NodeId>,
    /// The control group, then the shards.
    pub groups: Vec<GroupHealth>,
    /// The groups that this node has been waiting for since its start.
    pub awaited: Vec<GroupId>,
    /// Whether a replica on this node refuses writes for lack of space.
    pub is_disk_full: bool,
    /// The reason why this node does not trust its clock.
    pub clock: Option<String>,
    /// The replicas on this node whose files were damaged.
    pub damage: Vec<PeerDamage>,
}

impl Health {
    pub(crate) fn of(control: &ControlHandle) -> Self {
        let (route, view) = (control.route(), control.view());
        let is_unreachable = |node: &NodeId| !route.is_reachable(*node);
        let group = |id| GroupHealth::of(route, id);
        let shards = (0..view.routing.shards())
            .map(ShardId)
            .map(GroupId::of_shard);
        let voters = route.voters_of(GroupId::CONTROL);
        let members = view.current_nodes().filter(|(id, node)| {
            node.state == NodeState::Active
                || voters.contains(id)
                || view.shards_of(*id).next().is_some()
        });
        Self {
            me: route.me,
            awaited: Vec::new(),
            clock: control.clock().warning(),
            is_disk_full: route.local.replicas().iter().any(Replica::is_full),
            damage: damage::reports(&route.local),
            unreachable: members.map(|(id, _)| id).filter(is_unreachable).collect(),
            groups: [GroupId::CONTROL]
                .into_iter()
                .chain(shards)
                .map(group)
                .collect(),
            view,
        }
    }

    /// The groups that would not survive the loss of another node as well as they should, because of this one.
    pub(crate) fn incomplete(&self, control: &ControlHandle) -> Vec<GroupId> {
        let voters = self.groups[0].voters.iter().copied().collect();
        let is_member = |id: GroupId| {
            let group = control.route().local.group(id);
            group.is_some_and(|group| group.is_full_member())
        };
        due_groups(&self.view, self.me, &self.unreachable, &voters)
            .into_iter()
            .filter(|(id, has_predecessor)| *has_predecessor || !is_member(*id))
            .map(|(id, _)| id)
            .collect()
    }

    /// Whether this node has its replicas, and their groups work.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.awaited.is_empty()
            && !self.damage.iter().any(|damage| damage.is_outage)
            && self
                .groups
                .iter()
                .all(|group| group.replica.is_none() || group.outage().is_none())
    }

    /// Whether every group has a quorum.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.groups.iter().all(GroupHealth::has_quorum)
    }

    /// The replicas that a shard should have: one on a node that is not part of a cluster.
    fn replicas_wanted(&self) -> usize {
        let has_address = self
            .view
            .nodes
            .get(&self.me)
            .is_some_and(|me| !me.address.is_empty());
        if has_address && self.view.nodes.len() > 1 {
            self.view.replicas
        } else {
            1
        }
    }

    /// The number of replicas of a group that do not exist or are unreachable.
    #[must_use]
    pub fn replicas_missing(&self, group: &GroupHealth) -> usize {
        self.replicas_wanted().saturating_sub(group.reachable())
    }

    /// The conditions under which requests fail, one sentence each.
    #[must_use]
    pub fn outages(&self) -> Vec<String> {
        let mut affected = BTreeMap::<Outage<'_>, Vec<GroupId>>::new();
        for group in &self.groups {
            if let Some(outage) = group.outage() {
                affected.entry(outage).or_default().push(group.id);
            }
        }
        let me = self.view.node_name(self.me);
        let describe = |(outage, groups): (Outage<'_>, Vec<GroupId>)| {
            let groups = group_names(&groups);
            match outage {
                Outage::NoQuorum(nodes) => format!(
                    "no quorum for {groups}: cannot reach {}; start or reconnect the missing nodes, \
                     or see `watershed cluster recover --help` if their data is lost",
                    self.view.node_names(nodes.iter().copied())
                ),
                Outage::Failed(error) => format!(
                    "replication of {groups} has stopped on {me}: {error}; restart the node"
                ),
                Outage::Stalled => {
                    format!("the disk of {me} is full or hangs: writes of {groups} do not complete")
                }
                Outage::NoLeader => format!("{me} has no contact with a leader of {groups}"),
            }
        };
        let outages = affected.into_iter().map(describe);
        outages.chain(damage::texts(&self.damage, true)).collect()
    }

    /// The conditions that need attention although requests succeed, one sentence each.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let unreachable = self
            .unreachable
            .iter()
            .map(|node| format!("{} is unreachable", self.view.node_name(*node)));
        let degraded: Vec<_> = self
            .groups
            .iter()
            .filter(|group| {
                group.id.shard().is_some() && group.has_quorum() && self.replicas_missing(group) > 0
            })
            .map(|group| group.id)
            .collect();
        let degraded = (!degraded.is_empty()).then(|| {
            format!(
                "fewer than {} replicas of {} are available: one more failure stops writes",
                self.replicas_wanted(),
                group_names(&degraded)
            )
        });
        let me = self.view.node_name(self.me);
        let awaited = (!self.awaited.is_empty()).then(|| {
            format!(
                "{me} is not ready: it is still catching up with {}",
                group_names(&self.awaited)
            )
        });
        let full = self.is_disk_full.then(|| {
            format!(
                "a disk is full: {me} refuses writes to the shards that it leads; enlarge the disk, \
                 or set `lake.retention` or, without a lake, `hot_max_size`"
            )
        });
        unreachable
            .chain(degraded)
            .chain(awaited)
            .chain(full)
            .chain(self.clock.clone())
            .chain(damage::texts(&self.damage, false))
            .collect()
    }

    /// One line for each maintenance job that keeps failing. The reasons may name other tenants' tables.
    #[must_use]
    pub fn failing_jobs(&self, with_reasons: bool) -> Vec<String> {
        let describe = |job: MaintenanceJob| {
            let reason = if with_reasons {
                job.failed.as_str()
            } else {
                "an operator can see the reason"
            };
            format!("lake maintenance keeps failing: {}: {reason}", job.job)
        };
        crate::control::jobs::failing(&self.view)
            .into_iter()
            .map(describe)
            .collect()
    }
}

/// `the control group and shards 0, 1, 2`.
pub(crate) fn group_names(groups: &[GroupId]) -> String {
    const LISTED_MAX: usize = 16;
    match groups {
        [group] => group_name(*group),
        [GroupId::CONTROL, shards @ ..] => format!("the control group and {}", group_names(shards)),
        shards if shards.len() > LISTED_MAX => format!("{} shards", shards.len()),
        shards => {
            let numbers: Vec<_> = shards
                .iter()
                .filter_map(|group| Some(group.shard()?.to_string()))
                .collect();
            format!("shards {}", numbers.join(", "))
        }
    }
}
