//! Many nodes and shards in simulated time: real Raft groups, moved by the controller's planner.
//!
//! `SCALE_NODES=100` gives the 1 024 shards of docs/internals/capacity.md.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};
use watershed_schema::proto::NodeState;
use watershed_schema::{GroupId, NodeId, ShardId};

use super::cluster::Cluster;
use super::net::Net;
use crate::control::Node;
use crate::{
    CONTROL_REVISION, ControlView, Group, Role, Routing, Seen, Step, balanced, minimum_for,
    next_step,
};

struct Simulation {
    view: ControlView,
    groups: BTreeMap<GroupId, Cluster>,
    control_entries: u64,
}

async fn found(voters: &[NodeId]) -> Cluster {
    let mut cluster = Cluster {
        net: Net::default(),
        nodes: BTreeMap::new(),
    };
    for voter in voters {
        cluster.add(*voter).await;
    }
    cluster
        .at(voters[0])
        .group
        .bootstrap(voters)
        .await
        .expect("founded");
    for voter in &voters[1..] {
        cluster
            .at(*voter)
            .group
            .join_elections()
            .await
            .expect("stored");
    }
    cluster
}

fn leader(cluster: &Cluster) -> Option<&Group> {
    let mut replicas = cluster.nodes.values().map(|node| &node.group);
    replicas.find(|replica| replica.live_status().role == Role::Leader)
}

fn seen(cluster: &Cluster) -> Seen {
    let status = leader(cluster).expect("a leader").status();
    Seen {
        leader: status.leader.expect("itself"),
        voters: status.voters,
    }
}

impl Simulation {
    async fn start(count: u16) -> Self {
        let mut view = ControlView {
            replicas: 3,
            ..ControlView::default()
        };
        let nodes: Vec<NodeId> = (1..=count.into()).map(NodeId).collect();
        for id in &nodes {
            let (join_id, address, zone) = Default::default();
            view.nodes.insert(
                *id,
                Node {
                    join_id,
                    address,
                    zone,
                    state: NodeState::Active,
                    revision: 0,
                    version: String::new(),
                },
            );
        }
        let mut control = found(&nodes[..5]).await;
        let first = control.leader().await;
        for learner in &nodes[5..] {
            control.add(*learner).await;
            control
                .at(first)
                .group
                .add_learner(*learner)
                .await
                .expect("added");
        }
        let mut groups = BTreeMap::from([(GroupId::CONTROL, control)]);
        let shards = count * 256 / 25;
        view.minimum = minimum_for(CONTROL_REVISION).expect("known");
        view.routing = Routing::new(shards).into();
        view.shards = balanced(
            &vec![Vec::new(); shards.into()],
            &view.members(),
            view.replicas,
        );
        for (shard, voters) in (0..).map(ShardId).zip(&view.shards) {
            groups.insert(GroupId::of_shard(shard), found(voters).await);
        }
        join_all(groups.values().map(|group| group.write(0..1))).await;
        Self {
            view,
            groups,
            control_entries: 0,
        }
    }

    fn calls(&self) -> u64 {
        self.groups
            .values()
            .flat_map(|group| group.net.traffic().calls.into_values())
            .sum()
    }

    /// Returns the number of groups that the node was in, once they have all committed a write.
    async fn kill(&mut self, node: NodeId) -> usize {
        let mut affected = Vec::new();
        for group in self
            .groups
            .values_mut()
            .filter(|group| group.nodes.contains_key(&node))
        {
            group.stop(node).await;
            group.nodes.remove(&node);
            affected.push(group.write(1..2));
        }
        join_all(affected).await.len()
    }

    /// Executes the planner's steps until only leaderships are left to balance; returns their number.
    async fn replace_replicas(&mut self, alive: &BTreeSet<NodeId>) -> usize {
        let mut all: BTreeMap<_, _> = self
            .groups
            .iter()
            .map(|(id, group)| (*id, seen(group)))
            .collect();
        for steps in 0..1_000 {
            match next_step(&self.view, alive, &BTreeSet::new(), &all) {
                Some(Step::Assign { shard, nodes }) => {
                    self.control_entries += 1;
                    let entry = 1 + self.control_entries;
                    self.groups[&GroupId::CONTROL].write(entry..entry + 1).await;
                    self.view.shards[usize::from(shard.0)] = nodes;
                }
                Some(Step::Voters { group, voters }) => {
                    let cluster = self.groups.get_mut(&group).expect("a group");
                    let leader = leader(cluster).expect("a leader").clone();
                    for new in voters.difference(&all[&group].voters) {
                        if !cluster.nodes.contains_key(new) {
                            cluster.add(*new).await;
                            leader.add_learner(*new).await.expect("added");
                        }
                    }
                    let end = Instant::now() + Duration::from_secs(5);
                    while let Err(error) = leader.change_voters(voters.clone()).await {
                        assert!(Instant::now() < end, "{error}");
                        sleep(Duration::from_millis(5)).await;
                    }
                    cluster
                        .until("the new voters", || leader.status().voters == voters)
                        .await;
                    all.insert(group, seen(cluster));
                }
                Some(_) | None => return steps,
            }
        }
        panic!("the placement does not settle");
    }
}

mod long {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_failure_costs_only_the_work_of_the_failed_nodes_groups() {
        let count = std::env::var_os("SCALE_NODES").map_or(8, |count| {
            count.to_string_lossy().parse().expect("a number")
        });
        let mut simulation = Simulation::start(count).await;
        let shards = simulation.view.shards.len() as u64;
        let before = simulation.calls();
        sleep(Duration::from_secs(1)).await;
        let heartbeats = simulation.calls() - before;
        assert!(
            heartbeats <= 13 * (2 * shards + u64::from(count)),
            "{heartbeats}"
        );

        let failed = seen(&simulation.groups[&GroupId::CONTROL]).leader;
        let began = Instant::now();
        let affected = simulation.kill(failed).await;
        let failover = began.elapsed();
        assert!(failover < Duration::from_secs(3), "{failover:?}");

        let alive: BTreeSet<_> = simulation
            .view
            .nodes
            .keys()
            .copied()
            .filter(|node| *node != failed)
            .collect();
        let steps = simulation.replace_replicas(&alive).await;
        assert!(steps <= 4 * affected, "{steps} steps for {affected} groups");
        for voters in simulation.groups.values().map(|group| seen(group).voters) {
            assert!(voters.len() >= 3 && voters.is_subset(&alive), "{voters:?}");
        }
        let entries = simulation.groups[&GroupId::CONTROL].agreed().await.len();
        let replicas: BTreeSet<_> = alive
            .iter()
            .map(|node| simulation.view.shards_of(*node).count())
            .collect();
        println!(
            "{count} nodes, {shards} shards: {heartbeats} heartbeats/s; {affected} groups write again after {failover:?}; \
         {steps} steps; {entries} control entries on all nodes; {:?} to {:?} replicas per node",
            replicas.first(),
            replicas.last()
        );
    }
}
