//! The controller's next step, as a pure function.
//!
//! Voters change one at a time, and a replica is opened before it votes. A silent node keeps its
//! replicas until another node can take them, and groups with a silent voter are left alone.
//!
//! A silent node is not waited for once a new node has joined at its address: it is drained, and
//! removed when it holds nothing. Until then its folder can still return and complete a quorum.

mod leaders;
mod load;
mod spread;

use std::collections::{BTreeMap, BTreeSet};

use watershed_schema::proto::NodeState;
use watershed_schema::{GroupId, NodeId, ShardId, TenantId};

use super::ControlView;
use crate::placement::{Member, balanced, place};

pub use load::{Loads, Threshold};
pub use spread::places_for;

/// Voters of the control group: enough to lose one, or two of a larger cluster.
const CONTROL_VOTERS_MAX: usize = 5;

/// A group as its leader reports it; fetched again for each step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// The leader.
    pub leader: NodeId,
    /// The voters.
    pub voters: BTreeSet<NodeId>,
}

/// One change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Note in the control log which nodes hold a shard, so that they open or close their replicas.
    Assign {
        /// The shard.
        shard: ShardId,
        /// Its nodes.
        nodes: Vec<NodeId>,
    },
    /// Changes the group's voters through its leader; a new one becomes a learner first.
    Voters {
        /// The group.
        group: GroupId,
        /// Its voters.
        voters: BTreeSet<NodeId>,
    },
    /// Have the group's leader hand over.
    Transfer {
        /// The group.
        group: GroupId,
        /// The new leader.
        to: NodeId,
    },
    /// Routes events to the shards that were added.
    Use {
        /// The new number of shards.
        shards: u16,
    },
    /// Gives a tenant more shards.
    Spread {
        /// The tenant.
        tenant: TenantId,
        /// Its shards.
        places: Vec<ShardId>,
    },
    /// Drains or removes a node that another has replaced.
    Retire {
        /// The replaced node.
        node: NodeId,
        /// Its next state.
        state: NodeState,
    },
}

/// The next step towards where replicas should be, if any. `alive`: nodes that answer, or have not been silent for
/// long enough to be given up. `silent`: those of them that do not answer now. `seen`: the groups whose leader answers;
/// others are left alone, and so are those with a silent voter: it comes back or is given up, and until then another voter
/// taken out, or named a successor, would be one too many.
#[must_use]
pub fn next_step(
    view: &ControlView,
    alive: &BTreeSet<NodeId>,
    silent: &BTreeSet<NodeId>,
    seen: &BTreeMap<GroupId, Seen>,
) -> Option<Step> {
    let members: Vec<Member> = view
        .members()
        .into_iter()
        .filter(|member| alive.contains(&member.node))
        .collect();
    if members.is_empty() {
        return None;
    }
    let mut silent = silent.clone();
    let answering = alive - &silent;
    for (node, known) in view.current_nodes() {
        if answering.contains(&node) || view.successors(node).next().is_none() {
            continue;
        }
        let control = &seen.get(&GroupId::CONTROL)?.voters;
        let is_empty = |node| view.shards_of(node).next().is_none() && !control.contains(&node);
        let state = match known.state {
            // A successor with replicas may be a member that has only moved to this address.
            NodeState::Active if view.successors(node).any(is_empty) => NodeState::Draining,
            NodeState::Draining if is_empty(node) => NodeState::Removed,
            NodeState::Draining => {
                silent.remove(&node);
                continue;
            }
            NodeState::Active | NodeState::Removed => continue,
        };
        return Some(Step::Retire { node, state });
    }
    let added = (0..).map(ShardId).take(view.shards.len());
    let mut added = added.skip(view.routing.shards().into()).peekable();
    let is_founded = |shard| {
        let now = seen.get(&GroupId::of_shard(shard));
        now.is_some_and(|now| now.voters.is_disjoint(&silent))
    };
    if added.peek().is_some() && added.all(is_founded) {
        let shards = u16::try_from(view.shards.len()).ok()?;
        return Some(Step::Use { shards });
    }
    let whole = seen
        .iter()
        .filter(|(_, now)| now.voters.is_disjoint(&silent));
    let seen = &whole.map(|(group, now)| (*group, now.clone())).collect();
    let wanted = placement(view, &members);
    // A move that has begun is finished first, because the placement of others may depend on it.
    let mut shards = Vec::from_iter((0..view.routing.shards()).map(ShardId).zip(&wanted));
    shards.sort_by_key(|(shard, _)| view.replicas_of(*shard).len() <= view.replicas);
    control_step(view, &members, seen)
        .or_else(|| {
            let mut shards = shards.into_iter();
            shards.find_map(|(shard, wanted)| shard_step(view, shard, wanted, seen))
        })
        .or_else(|| leaders::balance(&view.routing, &members, seen))
}

/// Where the replicas should be. Nodes before release 0.1.3 wait for those that rendezvous hashing gives them.
fn placement(view: &ControlView, members: &[Member]) -> Vec<Vec<NodeId>> {
    if view.has_generations() {
        return balanced(&view.shards, members, view.replicas);
    }
    let shards = (0..).map(ShardId).take(view.shards.len());
    shards
        .map(|shard| place(shard, members, view.replicas))
        .collect()
}

/// The groups that `me` waits for before another node may stop: those that it should vote in
/// (`false`), and those that still count on the node that it replaces (`true`).
///
/// Only the controller knows which silent nodes are given up. A group is therefore named only if it
/// is due both with and without them, so that no node waits for a replica that never comes.
#[must_use]
pub fn due_groups(
    view: &ControlView,
    me: NodeId,
    unreachable: &BTreeSet<NodeId>,
    control: &BTreeSet<NodeId>,
) -> BTreeMap<GroupId, bool> {
    // A view from before the node's own join cannot tell what is due.
    if !view.nodes.contains_key(&me) {
        return BTreeMap::from([(GroupId::CONTROL, true)]);
    }
    let is_replaced = |node: &NodeId| {
        let is_gone =
            unreachable.contains(node) || !view.current_nodes().any(|(id, _)| id == *node);
        is_gone && view.successors(*node).any(|successor| successor == me)
    };
    let mut all = view.members();
    all.retain(|member| !is_replaced(&member.node));
    let mut reachable = all.clone();
    reachable.retain(|member| !unreachable.contains(&member.node));
    let mut due = BTreeMap::new();
    if !all.iter().any(|member| member.node == me) {
        return due;
    }
    let staying = all.iter().filter(|member| control.contains(&member.node));
    let has_predecessor = control.iter().any(is_replaced);
    if has_predecessor || control.contains(&me) || staying.count() < control_voters(reachable.len())
    {
        due.insert(GroupId::CONTROL, has_predecessor);
    }
    let placements = [&all, &reachable].map(|members| placement(view, members));
    for (shard, nodes) in (0..view.routing.shards()).map(ShardId).zip(&view.shards) {
        let is_placed = |wanted: &Vec<Vec<NodeId>>| wanted[usize::from(shard.0)].contains(&me);
        let has_predecessor = nodes.iter().any(is_replaced);
        if has_predecessor || placements.iter().all(is_placed) {
            due.insert(GroupId::of_shard(shard), has_predecessor);
        }
    }
    due
}

fn control_voters(members: usize) -> usize {
    match members {
        CONTROL_VOTERS_MAX.. => CONTROL_VOTERS_MAX,
        count => count.min(3),
    }
}

/// An odd number of voters, those that are there first.
fn control_step(
    view: &ControlView,
    members: &[Member],
    seen: &BTreeMap<GroupId, Seen>,
) -> Option<Step> {
    let now = seen.get(&GroupId::CONTROL)?;
    let count = control_voters(members.len());
    let stay = members
        .iter()
        .filter(|member| now.voters.contains(&member.node));
    let come = members
        .iter()
        .filter(|member| !now.voters.contains(&member.node));
    let wanted = stay
        .chain(come)
        .take(count)
        .map(|member| member.node)
        .collect();
    voters(GroupId::CONTROL, now, &filled(view, wanted, &now.voters, 3))
}

/// A silent node stays a voter until another can replace it: fewer voters would not tolerate more failures.
fn filled(
    view: &ControlView,
    mut wanted: BTreeSet<NodeId>,
    has: &BTreeSet<NodeId>,
    count: usize,
) -> BTreeSet<NodeId> {
    if wanted.len() >= count {
        return wanted;
    }
    let members = view.members();
    let silent = has.iter().filter(|node| {
        members.iter().any(|member| member.node == **node) && !wanted.contains(node)
    });
    let missing: Vec<NodeId> = silent
        .copied()
        .take(count.saturating_sub(wanted.len()))
        .collect();
    wanted.extend(missing);
    wanted
}

/// Towards `wanted` by one node: first they come, then the others go.
fn voters(group: GroupId, now: &Seen, wanted: &BTreeSet<NodeId>) -> Option<Step> {
    let mut next = now.voters.clone();
    if let Some(new) = wanted.difference(&now.voters).next() {
        next.insert(*new);
        return Some(Step::Voters {
            group,
            voters: next,
        });
    }
    let mut leaving: Vec<NodeId> = now.voters.difference(wanted).copied().collect();
    leaving.sort_by_key(|node| *node == now.leader);
    let gone = leaving.first()?;
    if *gone == now.leader {
        let to = *wanted.first()?;
        return Some(Step::Transfer { group, to });
    }
    next.remove(gone);
    Some(Step::Voters {
        group,
        voters: next,
    })
}

fn shard_step(
    view: &ControlView,
    shard: ShardId,
    wanted: &[NodeId],
    seen: &BTreeMap<GroupId, Seen>,
) -> Option<Step> {
    let (group, assigned) = (GroupId::of_shard(shard), view.replicas_of(shard));
    let now = seen.get(&group)?;
    let has: BTreeSet<NodeId> = assigned.iter().copied().collect();
    let wanted = filled(view, wanted.iter().copied().collect(), &has, view.replicas);
    if let Some(new) = wanted.difference(&has).next() {
        let nodes = assigned.iter().copied().chain([*new]).collect();
        return Some(Step::Assign { shard, nodes });
    }
    if let Some(step) = voters(group, now, &wanted) {
        return Some(step);
    }
    (has != wanted).then(|| Step::Assign {
        shard,
        nodes: wanted.into_iter().collect(),
    })
}

#[cfg(test)]
mod tests;
