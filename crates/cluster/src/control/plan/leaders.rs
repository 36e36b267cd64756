//! Shares the leaderships among the nodes: first those of each spread tenant, then all.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use watershed_schema::{GroupId, NodeId, ShardId};

use super::{Seen, Step};
use crate::{Layout, Member, Routing};

/// A possible hand-over.
struct Move {
    group: GroupId,
    from: NodeId,
    to: NodeId,
    /// Positive if it makes one node lead more shards of one tenant, negative if fewer.
    crowding: isize,
}

/// One hand-over towards the balance, if any.
pub(super) fn balance(
    routing: &Routing,
    members: &[Member],
    seen: &BTreeMap<GroupId, Seen>,
) -> Option<Step> {
    let seen_of = |shard: ShardId| seen.get(&GroupId::of_shard(shard));
    // For each shard: the leaders of every tenant that is spread over it and others.
    let mut tenants = BTreeMap::<ShardId, Vec<Vec<NodeId>>>::new();
    for tenant in routing.spread_tenants() {
        if let Layout::Listed(places) = routing.layout(tenant) {
            let leaders = Vec::from_iter(
                places
                    .iter()
                    .filter_map(|shard| Some(seen_of(*shard)?.leader)),
            );
            for shard in places {
                tenants.entry(shard).or_default().push(leaders.clone());
            }
        }
    }
    let mut leads: BTreeMap<NodeId, usize> =
        members.iter().map(|member| (member.node, 0)).collect();
    let mut moves = Vec::new();
    for shard in (0..routing.shards()).map(ShardId) {
        let Some(Seen { leader, voters }) = seen_of(shard) else {
            continue;
        };
        *leads.entry(*leader).or_default() += 1;
        let is_member = |node: &&NodeId| members.iter().any(|member| member.node == **node);
        for to in voters
            .iter()
            .filter(|node| *node != leader)
            .filter(is_member)
        {
            let crowding = |leaders: &Vec<NodeId>| {
                let count = |node| {
                    leaders
                        .iter()
                        .filter(|other| *other == node)
                        .count()
                        .cast_signed()
                };
                count(to) + 1 - count(leader)
            };
            moves.push(Move {
                group: GroupId::of_shard(shard),
                from: *leader,
                to: *to,
                crowding: tenants
                    .get(&shard)
                    .into_iter()
                    .flatten()
                    .map(crowding)
                    .sum(),
            });
        }
    }
    moves.retain(|one| one.crowding <= 0);
    moves.sort_by_key(|one| leads[&one.to]);
    let counts: BTreeSet<usize> = leads.values().copied().collect();
    let found = moves.iter().find(|one| one.crowding < 0).or_else(|| {
        let mut counts = counts.into_iter().rev();
        counts.find_map(|count| relieving(count, &leads, &moves))
    });
    found.map(|&Move { group, to, .. }| Step::Transfer { group, to })
}

/// The last move of the shortest chain from a node with `count` leaderships to one with two fewer.
/// The two may share no group. After that move the chain is shorter.
fn relieving<'a>(
    count: usize,
    leads: &BTreeMap<NodeId, usize>,
    moves: &'a [Move],
) -> Option<&'a Move> {
    let mut reached: BTreeSet<NodeId> = leads
        .keys()
        .copied()
        .filter(|node| leads[node] == count)
        .collect();
    let mut next = VecDeque::from_iter(reached.iter().copied());
    while let Some(node) = next.pop_front() {
        for one in moves.iter().filter(|one| one.from == node) {
            if leads[&one.to] + 2 <= count {
                return Some(one);
            }
            next.extend(reached.insert(one.to).then_some(one.to));
        }
    }
    None
}
