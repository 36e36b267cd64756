//! Chooses the shards of a tenant that outgrows one.

use std::collections::BTreeMap;

use watershed_schema::{GroupId, ShardId, TenantId};

use super::Seen;
use crate::{Layout, Routing};

/// `count` shards for a tenant, starting with those that it has. Each further one has the leader, and
/// then the followers, that do least for the tenant; of equal shards, that with the fewest spread tenants.
#[must_use]
pub fn places_for(
    routing: &Routing,
    tenant: &TenantId,
    count: usize,
    seen: &BTreeMap<GroupId, Seen>,
) -> Vec<ShardId> {
    let listed = |tenant| match routing.layout(tenant) {
        Layout::Listed(places) => places,
        Layout::All(_) => Vec::new(),
    };
    let mut tenants = BTreeMap::<ShardId, usize>::new();
    for shard in routing.spread_tenants().flat_map(listed) {
        *tenants.entry(shard).or_default() += 1;
    }
    let seen_of = |shard: &ShardId| seen.get(&GroupId::of_shard(*shard));
    let mut places = listed(tenant);
    places.truncate(count);
    while places.len() < count {
        let (mut leads, mut holds) = (BTreeMap::new(), BTreeMap::new());
        for now in places.iter().filter_map(seen_of) {
            *leads.entry(now.leader).or_insert(0) += 1;
            for voter in &now.voters {
                *holds.entry(*voter).or_insert(0) += 1;
            }
        }
        let cost = |shard: &ShardId| {
            let work = seen_of(shard).map_or((usize::MAX, 0), |now| {
                let held = now.voters.iter().filter_map(|voter| holds.get(voter));
                (
                    leads.get(&now.leader).copied().unwrap_or(0),
                    held.sum::<usize>(),
                )
            });
            (work, tenants.get(shard).copied())
        };
        let free = (0..routing.shards())
            .map(ShardId)
            .filter(|shard| !places.contains(shard));
        let Some(best) = free.min_by_key(cost) else {
            break;
        };
        places.push(best);
    }
    places
}
