//! The planner against a model of a cluster.

use super::*;
use std::sync::Arc;

use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{AddShards, AssignShard, RoutingChange};

use crate::control::Node;
use crate::{CONTROL_REVISION, Routing, minimum_for};

/// A cluster that executes each step at once.
struct Model {
    view: ControlView,
    alive: BTreeSet<NodeId>,
    silent: BTreeSet<NodeId>,
    seen: BTreeMap<GroupId, Seen>,
    moved: usize,
}

impl Model {
    fn founded(shards: u16) -> Self {
        let first = Seen {
            leader: NodeId(1),
            voters: [NodeId(1)].into(),
        };
        let groups = (0..shards)
            .map(|shard| GroupId::of_shard(ShardId(shard)))
            .chain([GroupId::CONTROL]);
        let view = ControlView {
            replicas: 3,
            shards: vec![vec![NodeId(1)]; usize::from(shards)],
            routing: Arc::new(Routing::new(shards)),
            minimum: minimum_for(CONTROL_REVISION).expect("known"),
            ..ControlView::default()
        };
        let seen = groups.map(|group| (group, first.clone())).collect();
        let mut model = Self {
            view,
            alive: BTreeSet::new(),
            silent: BTreeSet::new(),
            seen,
            moved: 0,
        };
        model.join(1);
        model
    }

    fn join(&mut self, node: u64) {
        let new = Node {
            join_id: node.to_string(),
            address: format!("host-{node}"),
            zone: String::new(),
            state: NodeState::Active,
            revision: 0,
            version: String::new(),
        };
        self.view.nodes.insert(NodeId(node), new);
        self.alive.insert(NodeId(node));
    }

    fn of(nodes: u64) -> Self {
        let mut model = Self::founded(16);
        (2..=nodes).for_each(|node| model.join(node));
        model.settle();
        model
    }

    fn node(&mut self, node: u64) -> &mut Node {
        self.view.nodes.get_mut(&NodeId(node)).expect("known")
    }

    fn is_ready(&self, node: u64) -> bool {
        let current = self.view.current_nodes().map(|(id, _)| id).collect();
        let unreachable = &current - &(&self.alive - &self.silent);
        let control = &self.seen[&GroupId::CONTROL].voters;
        let due = due_groups(&self.view, NodeId(node), &unreachable, control);
        due.iter().all(|(group, has_predecessor)| {
            !has_predecessor && self.seen[group].voters.contains(&NodeId(node))
        })
    }

    /// Steps until nothing is left to do.
    fn settle(&mut self) -> &mut Self {
        self.moved = 0;
        for _ in 0..5_000 {
            let Some(step) = next_step(&self.view, &self.alive, &self.silent, &self.seen) else {
                return self;
            };
            self.carry_out(step);
        }
        panic!(
            "it never settles: {:?}",
            next_step(&self.view, &self.alive, &self.silent, &self.seen)
        );
    }

    fn carry_out(&mut self, step: Step) {
        match step {
            Step::Assign { shard, nodes } => {
                let seen = &self.seen[&GroupId::of_shard(shard)];
                assert!(
                    seen.voters.iter().all(|voter| nodes.contains(voter)),
                    "a voter's replica is not closed"
                );
                self.moved += nodes
                    .len()
                    .saturating_sub(self.view.replicas_of(shard).len());
                self.view.shards[usize::from(shard.0)] = nodes;
            }
            Step::Voters { group, voters } => {
                let before = self.seen.get_mut(&group).expect("seen");
                assert_eq!(
                    before.voters.symmetric_difference(&voters).count(),
                    1,
                    "one at a time"
                );
                assert!(
                    voters.contains(&before.leader),
                    "a leader does not remove itself"
                );
                let shard = group
                    .shard()
                    .map(|shard| self.view.replicas_of(shard).to_vec());
                assert!(
                    shard.is_none_or(|nodes| voters.iter().all(|voter| nodes.contains(voter))),
                    "opened before"
                );
                before.voters = voters;
            }
            Step::Transfer { group, to } => {
                let now = self.seen.get_mut(&group).expect("seen");
                assert!(now.voters.contains(&to) && now.leader != to);
                now.leader = to;
            }
            Step::Use { shards } => self.reroute(RoutingChange {
                shards: shards.into(),
                ..RoutingChange::default()
            }),
            Step::Spread { tenant, places } => self.reroute(RoutingChange {
                tenant: tenant.to_string(),
                places: places.iter().map(|shard| shard.0.into()).collect(),
                ..RoutingChange::default()
            }),
            Step::Retire { node, state } => {
                let votes = self.seen.values().any(|seen| seen.voters.contains(&node));
                assert!(state == NodeState::Draining || !votes, "a voter is removed");
                self.view.nodes.get_mut(&node).expect("known").state = state;
            }
        }
    }

    fn reroute(&mut self, change: RoutingChange) {
        self.view.apply(Command::Reroute(change)).expect("fits");
    }

    /// Adds shards, which have no leaders yet.
    fn add_shards(&mut self, count: usize) {
        let mut all = self.view.shards.clone();
        all.resize(count, Vec::new());
        let placed = (0..)
            .zip(balanced(&all, &self.view.members(), 3))
            .skip(self.view.shards.len());
        let shards = placed.map(|(shard, nodes)| AssignShard {
            shard,
            nodes: nodes.iter().map(|node| node.0).collect(),
        });
        self.view
            .apply(Command::AddShards(AddShards {
                shards: shards.collect(),
            }))
            .expect("fits");
    }

    fn elect(&mut self, shards: std::ops::Range<u16>) {
        for shard in shards.map(ShardId) {
            let voters = BTreeSet::from_iter(self.view.replicas_of(shard).iter().copied());
            let leader = *voters.first().expect("a node");
            self.seen
                .insert(GroupId::of_shard(shard), Seen { leader, voters });
        }
    }

    /// Spreads a tenant as its rate demands, and returns the leaders of its shards.
    fn spread(&mut self, tenant: &TenantId, rate: u64, threshold: u64) -> Vec<NodeId> {
        let rates = BTreeMap::from([(tenant.clone(), rate)]);
        let threshold = Threshold {
            events_per_minute: threshold,
            is_set: true,
            ..Threshold::default()
        };
        let now = std::time::Instant::now();
        if let Some((tenant, count)) = Loads::default().observe(&self.view, &rates, &threshold, now)
        {
            let places = places_for(&self.view.routing, &tenant, count, &self.seen);
            self.carry_out(Step::Spread { tenant, places });
        }
        let shards = self.view.routing.layout(tenant).shards();
        shards
            .iter()
            .map(|shard| self.seen[&GroupId::of_shard(*shard)].leader)
            .collect()
    }

    /// It is dead, and given up.
    fn die(&mut self, node: u64) {
        self.fall_silent(node);
        self.silent.remove(&NodeId(node));
        self.alive.remove(&NodeId(node));
    }

    /// It does not answer; others lead instead.
    fn fall_silent(&mut self, node: u64) {
        self.silent.insert(NodeId(node));
        for seen in self
            .seen
            .values_mut()
            .filter(|seen| seen.leader == NodeId(node))
        {
            seen.leader = *seen
                .voters
                .iter()
                .find(|voter| !self.silent.contains(voter))
                .expect("a quorum");
        }
    }

    fn leads(&self, node: u64) -> usize {
        let shards = self
            .seen
            .iter()
            .filter(|(group, _)| group.shard().is_some());
        shards
            .filter(|(_, seen)| seen.leader == NodeId(node))
            .count()
    }

    fn placed(&self) -> bool {
        let voters = |shard: usize| {
            &self.seen[&GroupId::of_shard(ShardId(u16::try_from(shard).expect("small")))].voters
        };
        self.view.shards.iter().enumerate().all(|(shard, nodes)| {
            let nodes: BTreeSet<NodeId> = nodes.iter().copied().collect();
            nodes == *voters(shard) && nodes.len() == 3
        })
    }
}

#[test]
fn three_nodes_hold_everything_and_share_the_leaders() {
    let mut model = Model::founded(16);
    assert!(
        next_step(&model.view, &model.alive, &model.silent, &model.seen).is_none(),
        "alone there is nothing to do"
    );
    (2..=3).for_each(|node| model.join(node));
    assert!(model.settle().placed());
    assert_eq!(model.seen[&GroupId::CONTROL].voters.len(), 3);
    assert!((1..=3).all(|node| (5..=6).contains(&model.leads(node))));
}

#[test]
fn a_fourth_node_takes_its_share_and_no_more() {
    let mut model = Model::founded(64);
    (2..=3).for_each(|node| model.join(node));
    model.settle();
    model.join(4);
    assert!(model.settle().placed());
    let ideal = 64 * 3 / 4;
    assert!(
        model.moved * 10 <= ideal * 13,
        "{} replicas moved, ideal is {ideal}",
        model.moved
    );
    assert!((1..=4).all(|node| model.leads(node) <= 17));
}

#[test]
fn a_dead_node_is_replaced_where_another_can_take_its_place() {
    let mut model = Model::founded(16);
    (2..=3).for_each(|node| model.join(node));
    model.settle();
    model.die(2);
    let before = model.view.clone();
    assert_eq!(
        model.settle().view,
        before,
        "two nodes cannot hold three replicas: the place is kept"
    );
    model.join(4);
    model.settle();
    assert!(
        model
            .view
            .shards
            .iter()
            .all(|nodes| nodes.len() == 3 && !nodes.contains(&NodeId(2)))
    );
    assert!(!model.seen[&GroupId::CONTROL].voters.contains(&NodeId(2)));
}

/// Otherwise leadership would be handed to a dead node repeatedly, each time with seconds without a leader; and a
/// node that joined in its place pushed out a voter that lived.
#[test]
fn while_a_voter_is_silent_its_groups_are_left_alone() {
    let mut model = Model::founded(16);
    (2..=3).for_each(|node| model.join(node));
    model.settle();
    model.fall_silent(3);
    let (before, seen) = (model.view.clone(), model.seen.clone());
    assert_eq!(
        model.settle().seen,
        seen,
        "a silent node is not made leader"
    );
    model.join(4);
    assert_eq!(
        model.settle().view.shards,
        before.shards,
        "a new node waits until the silent one is given up"
    );
    model.die(3);
    model.settle();
    assert!(
        model.placed()
            && model
                .view
                .shards
                .iter()
                .all(|nodes| !nodes.contains(&NodeId(3)))
    );
    assert!(model.leads(4) > 0);
}

#[test]
fn who_drains_gives_everything_away() {
    let mut model = Model::founded(16);
    (2..=4).for_each(|node| model.join(node));
    model.settle();
    model.view.nodes.get_mut(&NodeId(1)).expect("known").state = NodeState::Draining;
    model.settle();
    assert!(
        model
            .view
            .shards
            .iter()
            .all(|nodes| nodes.len() == 3 && !nodes.contains(&NodeId(1)))
    );
    assert!(
        model
            .seen
            .values()
            .all(|seen| !seen.voters.contains(&NodeId(1)) && seen.leader != NodeId(1))
    );
}

#[test]
fn new_node_at_a_silent_address_takes_over_and_is_ready_only_then() {
    for nodes in 3..=7 {
        let (mut model, new) = (Model::of(nodes), nodes + 1);
        model.fall_silent(2);
        assert!(!model.is_ready(new), "before it has read its own join");
        model.join(new);
        model.node(new).address = "host-2".to_owned();
        while let Some(step) = next_step(&model.view, &model.alive, &model.silent, &model.seen) {
            let is_needed = |seen: &Seen| seen.voters.contains(&NodeId(2));
            assert!(!model.is_ready(new) || !model.seen.values().any(is_needed));
            model.carry_out(step);
            assert!(model.seen.values().all(|seen| seen.voters.len() >= 3));
        }
        assert!(model.placed() && model.is_ready(new), "{nodes} nodes");
        assert_eq!(model.node(2).state, NodeState::Removed);
    }
}

#[test]
fn node_is_not_replaced_while_it_answers_or_by_a_member_that_moved() {
    let mut model = Model::of(3);
    model.join(4);
    model.node(4).address = "host-2".to_owned();
    assert_eq!(model.settle().node(2).state, NodeState::Active);
    assert!(model.is_ready(4));
    model.fall_silent(2);
    assert_eq!(model.settle().node(2).state, NodeState::Active);
}

#[test]
fn replaced_node_is_not_removed_while_a_shard_lacks_its_quorum() {
    let mut model = Model::of(3);
    model.fall_silent(2);
    model.seen.remove(&GroupId::of_shard(ShardId(5)));
    model.join(4);
    model.node(4).address = "host-2".to_owned();
    assert_eq!(model.settle().node(2).state, NodeState::Draining);
    assert!(model.view.shards_of(NodeId(2)).eq([ShardId(5)]));
}

#[test]
fn every_node_becomes_ready_and_stays_so_when_another_is_down() {
    for nodes in 1..=7 {
        let mut model = Model::of(nodes);
        assert!((1..=nodes).all(|node| model.is_ready(node)));
        if nodes >= 3 {
            model.fall_silent(1);
            assert!((2..=nodes).all(|node| model.is_ready(node)));
            model.die(1);
        }
        model.join(nodes + 1);
        assert!(!model.is_ready(nodes + 1));
        assert!(model.settle().is_ready(nodes + 1));
    }
}

#[test]
fn replicas_and_leaders_differ_by_one_after_more_shards_and_more_nodes() {
    for (nodes, shards) in [(5, 16), (6, 12), (7, 128), (20, 200)] {
        let mut model = Model::founded(4);
        (2..nodes).for_each(|node| model.join(node));
        model.settle().add_shards(shards.into());
        model.elect(4..shards - 1);
        assert_eq!(
            model.settle().view.routing.shards(),
            4,
            "one has no leader yet"
        );
        model.elect(shards - 1..shards);
        assert_eq!(model.settle().view.routing.shards(), shards);
        model.join(nodes);
        assert!(model.settle().placed());
        assert!(
            model.moved as u64 <= u64::from(shards) * 3 / nodes + 1,
            "{}",
            model.moved
        );
        let replicas =
            BTreeSet::from_iter((1..=nodes).map(|node| model.view.shards_of(NodeId(node)).count()));
        let leads = BTreeSet::from_iter((1..=nodes).map(|node| model.leads(node)));
        for counts in [replicas, leads] {
            assert!(
                counts.last().unwrap() - counts.first().unwrap() <= 1,
                "{nodes} nodes: {counts:?}"
            );
        }
    }
}

#[test]
fn tenant_gets_the_shards_that_its_rate_needs_on_different_leaders() {
    let (mut model, tenant) = (Model::of(5), TenantId::default());
    assert_eq!(model.spread(&tenant, 1_000_000, 0).len(), 1, "turned off");
    for (rate, shards) in [(100, 1), (101, 2), (300, 3), (10, 3), (1_000_000, 5)] {
        let leaders = model.spread(&tenant, rate, 100);
        assert_eq!(
            (leaders.len(), BTreeSet::from_iter(&leaders).len()),
            (shards, shards),
            "{rate}"
        );
    }
    assert_eq!(
        Model::of(1).spread(&tenant, 1_000_000, 100).len(),
        1,
        "one node gains nothing"
    );
}

#[test]
fn shards_of_a_tenant_get_different_leaders_again_after_a_failure() {
    let (mut model, tenant) = (Model::of(3), TenantId::default());
    model.spread(&tenant, 300, 100);
    model.fall_silent(2);
    model.silent.clear();
    let leaders = model.settle().spread(&tenant, 0, 100);
    assert_eq!(BTreeSet::from_iter(leaders).len(), 3);
    assert!((1..=3).all(|node| (5..=6).contains(&model.leads(node))));
}

#[test]
fn beside_release_0_1_2_replicas_go_where_its_nodes_wait_for_them() {
    let mut model = Model::founded(16);
    model.view.minimum = minimum_for(4).expect("known");
    (2..=5).for_each(|node| model.join(node));
    for (shard, nodes) in (0..).map(ShardId).zip(model.settle().view.shards.clone()) {
        assert_eq!(
            BTreeSet::from_iter(nodes),
            BTreeSet::from_iter(place(shard, &model.view.members(), 3))
        );
    }
}
