//! Replica placement: different zones first, then equal shares, with few moves.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use watershed_schema::{NodeId, ShardId};
use xxhash_rust::xxh3::xxh3_64;

/// A node that can hold replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The node.
    pub node: NodeId,
    /// Its failure domain.
    pub zone: String,
}

/// The nodes that each shard should have, given those that it has. No shard has a zone twice while
/// another is free, and where zones allow it the nodes differ by at most one replica.
///
/// A shard with too many nodes is in the middle of a move to the last one.
#[must_use]
pub fn balanced(shards: &[Vec<NodeId>], members: &[Member], replicas: usize) -> Vec<Vec<NodeId>> {
    let zones: BTreeMap<_, _> = members
        .iter()
        .map(|one| (one.node, one.zone.as_str()))
        .collect();
    let kept = |nodes: &Vec<NodeId>| {
        Vec::from_iter(
            nodes
                .iter()
                .copied()
                .filter(|node| zones.contains_key(node)),
        )
    };
    let mut shards = Vec::from_iter(shards.iter().map(kept));
    let mut loads = Loads {
        counts: zones.keys().map(|node| (*node, 0)).collect(),
        zones,
    };
    for node in shards.iter().flatten() {
        loads.add(*node, 1);
    }
    let zone_count = BTreeSet::from_iter(loads.zones.values())
        .len()
        .min(replicas);
    for nodes in &mut shards {
        loads.trim(nodes, replicas, zone_count);
    }
    for (shard, nodes) in (0..).map(ShardId).zip(&mut shards) {
        loads.fill(shard, nodes, replicas);
    }
    while let Some((shard, from, to)) = loads.next_move(&shards) {
        shards[shard].retain(|node| *node != from);
        shards[shard].push(to);
        loads.add(from, -1);
        loads.add(to, 1);
    }
    shards
}

/// The zone of each member, and its number of replicas.
struct Loads<'a> {
    zones: BTreeMap<NodeId, &'a str>,
    counts: BTreeMap<NodeId, isize>,
}

impl Loads<'_> {
    fn add(&mut self, node: NodeId, replicas: isize) {
        *self.counts.entry(node).or_default() += replicas;
    }

    /// The number of `nodes` in the zone of `node`.
    fn in_zone(&self, nodes: &[NodeId], node: NodeId) -> usize {
        nodes
            .iter()
            .filter(|other| self.zones[other] == self.zones[&node])
            .count()
    }

    /// Removes surplus nodes, and makes space for missing zones.
    fn trim(&mut self, nodes: &mut Vec<NodeId>, replicas: usize, zone_count: usize) {
        let newest = nodes.last().copied();
        loop {
            let zones = BTreeSet::from_iter(nodes.iter().map(|node| self.zones[node])).len();
            let is_spare = |node: &NodeId| {
                (
                    self.in_zone(nodes, *node) > 1,
                    Some(*node) != newest,
                    self.counts[node],
                )
            };
            let has_surplus = nodes.len() + zone_count.saturating_sub(zones) > replicas;
            let Some(spare) = nodes
                .iter()
                .copied()
                .filter(|_| has_surplus)
                .max_by_key(is_spare)
            else {
                return;
            };
            nodes.retain(|node| *node != spare);
            self.add(spare, -1);
        }
    }

    fn fill(&mut self, shard: ShardId, nodes: &mut Vec<NodeId>, replicas: usize) {
        while nodes.len() < replicas {
            let free = self.counts.iter().filter(|(node, _)| !nodes.contains(node));
            let cost = |(node, count): &(&NodeId, &isize)| {
                (
                    self.in_zone(nodes, **node) > 0,
                    **count,
                    score(shard, **node),
                )
            };
            let Some((&best, _)) = free.min_by_key(cost) else {
                return;
            };
            nodes.push(best);
            self.add(best, 1);
        }
    }

    /// A shard to move from a node to one with at least two replicas fewer.
    fn next_move(&self, shards: &[Vec<NodeId>]) -> Option<(usize, NodeId, NodeId)> {
        let mut ranked = Vec::from_iter(self.counts.iter().map(|(node, count)| (*count, *node)));
        ranked.sort_unstable();
        ranked.iter().rev().find_map(|&(most, from)| {
            let mut lighter = ranked
                .iter()
                .take_while(|(count, _)| count + 2 <= most)
                .peekable();
            lighter.peek()?;
            let all = (0..).map(ShardId).zip(shards);
            let held = Vec::from_iter(all.filter(|(_, nodes)| nodes.contains(&from)));
            lighter.find_map(|&(_, to)| {
                let keeps_zones = |nodes: &[NodeId]| {
                    self.zones[&from] == self.zones[&to]
                        || self.in_zone(nodes, to) == 0
                        || self.in_zone(nodes, from) > 1
                };
                let movable = held
                    .iter()
                    .filter(|(_, nodes)| !nodes.contains(&to) && keeps_zones(nodes));
                let (shard, _) = movable.min_by_key(|(shard, _)| score(*shard, to))?;
                Some((usize::from(shard.0), from, to))
            })
        })
    }
}

/// The nodes of a shard by rendezvous hashing, different zones first.
pub(crate) fn place(shard: ShardId, members: &[Member], replicas: usize) -> Vec<NodeId> {
    let mut ranked: Vec<&Member> = members.iter().collect();
    ranked.sort_by_cached_key(|member| Reverse((score(shard, member.node), member.node)));
    let mut zones = BTreeSet::new();
    let (first_of_zone, others): (Vec<_>, Vec<_>) = ranked
        .into_iter()
        .partition(|member| zones.insert(member.zone.as_str()));
    first_of_zone
        .into_iter()
        .chain(others)
        .take(replicas)
        .map(|member| member.node)
        .collect()
}

fn score(shard: ShardId, node: NodeId) -> u64 {
    let mut bytes = [0; 10];
    bytes[..2].copy_from_slice(&shard.0.to_le_bytes());
    bytes[2..].copy_from_slice(&node.0.to_le_bytes());
    xxh3_64(&bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(nodes: u64, zones: u64) -> Vec<Member> {
        (1..=nodes)
            .map(|node| Member {
                node: NodeId(node),
                zone: format!("z{}", node % zones),
            })
            .collect()
    }

    fn all(members: &[Member]) -> Vec<BTreeSet<NodeId>> {
        (0..256)
            .map(|shard| place(ShardId(shard), members, 3).into_iter().collect())
            .collect()
    }

    #[test]
    fn replicas_stand_on_different_nodes_and_zones() {
        let members = members(9, 3);
        for nodes in all(&members) {
            let zone = |node: &NodeId| {
                &members
                    .iter()
                    .find(|member| member.node == *node)
                    .expect("known")
                    .zone
            };
            assert_eq!(nodes.iter().map(zone).collect::<BTreeSet<_>>().len(), 3);
        }
    }

    #[test]
    fn few_zones_still_give_all_replicas() {
        assert!(all(&members(5, 1)).iter().all(|nodes| nodes.len() == 3));
        assert_eq!(place(ShardId(0), &members(2, 2), 3).len(), 2);
    }

    proptest::proptest! {
        #![proptest_config(watershed_test_seed::properties(1, 256))]

        #[test]
        fn balanced_placement_is_even_uses_all_zones_and_stays(
            (nodes, zones) in (1..12u64, 1..5u64),
            before in proptest::collection::vec(proptest::sample::subsequence(Vec::from_iter(1..14u64), 0..5), 1..40),
        ) {
            let members = members(nodes, zones);
            let before = Vec::from_iter(before.into_iter().map(|nodes| Vec::from_iter(nodes.into_iter().map(NodeId))));
            let after = balanced(&before, &members, 3);
            for held in &after {
                assert_eq!(BTreeSet::from_iter(held).len() as u64, nodes.min(3));
                let used = BTreeSet::from_iter(held.iter().map(|node| node.0 % zones));
                assert_eq!(used.len() as u64, zones.min(nodes).min(3));
            }
            for zone in 0..zones.min(nodes) {
                let count = |node| after.iter().filter(|held| held.contains(&NodeId(node))).count();
                let counts = BTreeSet::from_iter((1..=nodes).filter(|node| node % zones == zone).map(count));
                assert!(counts.last().unwrap_or(&0) - counts.first().unwrap_or(&0) <= 1, "{counts:?}");
            }
            assert_eq!(balanced(&after, &members, 3), after);
        }
    }

    #[test]
    fn a_new_node_takes_about_its_share() {
        let (before, after) = (all(&members(4, 1)), all(&members(5, 1)));
        let moved: usize = before
            .iter()
            .zip(&after)
            .map(|(old, new)| new.difference(old).count())
            .sum();
        let share = 256 * 3 / 5;
        assert!(
            moved > share * 7 / 10 && moved < share * 13 / 10,
            "{moved} of {} replicas moved",
            256 * 3
        );
    }
}
