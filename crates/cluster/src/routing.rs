//! Which shard gets which events, now and in the past.
//!
//! More shards, or another spread of a tenant, start a **generation**. No event moves: writers use
//! the last generation, and readers look wherever any generation has put a tenant.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use watershed_schema::proto::{ControlState, RoutingChange};
use watershed_schema::{ShardId, TenantId};

use crate::ring::{Ring, place_of};

/// The shards of a tenant in one generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Layout {
    /// Some shards, at least one. Their order decides which key goes where.
    Listed(Vec<ShardId>),
    /// All shards of a ring.
    All(Arc<Ring>),
}

impl Layout {
    /// The shard of a key.
    #[must_use]
    pub fn shard(&self, tenant: &TenantId, key: &[u8]) -> ShardId {
        match self {
            Self::Listed(places) => places[place_of(tenant, key, places.len())],
            Self::All(ring) => ring.owner(tenant, key),
        }
    }

    /// The shard, if there is only one.
    #[must_use]
    pub fn single(&self) -> Option<ShardId> {
        match self {
            Self::Listed(places) if places.len() == 1 => Some(places[0]),
            Self::Listed(_) | Self::All(_) => None,
        }
    }

    /// Its shards.
    #[must_use]
    pub fn shards(&self) -> Vec<ShardId> {
        match self {
            Self::Listed(places) => places.clone(),
            Self::All(ring) => (0..ring.shards()).map(ShardId).collect(),
        }
    }
}

/// A layout, from a generation on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Period {
    /// The generation; 0 for the first.
    pub since: u64,
    /// The layout.
    pub layout: Layout,
}

/// All generations of a cluster. The default, before it is founded, has no shards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Routing {
    /// Each number of shards, with its first generation.
    rings: Vec<(u64, Arc<Ring>)>,
    /// The changes of each tenant that was spread; no places are all shards.
    tenants: BTreeMap<TenantId, Vec<(u64, Vec<ShardId>)>>,
    generation: u64,
}

impl Routing {
    /// The first generation.
    #[must_use]
    pub fn new(shards: u16) -> Self {
        Self {
            rings: Vec::from_iter((shards > 0).then(|| (0, Arc::new(Ring::new(shards))))),
            ..Self::default()
        }
    }

    /// The last generation.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// The number of shards in use.
    #[must_use]
    pub fn shards(&self) -> u16 {
        self.rings.last().map_or(0, |(_, ring)| ring.shards())
    }

    /// Every number of shards that was in use, the first one first.
    pub fn shard_counts(&self) -> impl Iterator<Item = u16> {
        self.rings.iter().map(|(_, ring)| ring.shards())
    }

    /// The number of changes. It only grows, so it tells which of two routings of a cluster is newer.
    #[must_use]
    pub fn size(&self) -> u64 {
        let of_tenants: usize = self.tenants.values().map(Vec::len).sum();
        (self.rings.len().saturating_sub(1) + of_tenants) as u64
    }

    /// The tenants that were ever spread.
    pub fn spread_tenants(&self) -> impl Iterator<Item = &TenantId> {
        self.tenants.keys()
    }

    /// Whether a tenant was ever spread over all shards.
    #[must_use]
    pub fn was_spread_over_all(&self, tenant: &TenantId) -> bool {
        let mut changes = self.tenants.get(tenant).into_iter().flatten();
        changes.any(|(_, places)| places.is_empty())
    }

    /// The layouts of a tenant, oldest first; each differs from the one before.
    #[must_use]
    pub fn history(&self, tenant: &TenantId) -> Vec<Period> {
        let mut changes = self.tenants.get(tenant).into_iter().flatten().peekable();
        let (mut history, mut places) = (Vec::new(), None::<&Vec<ShardId>>);
        for (at, (since, ring)) in self.rings.iter().enumerate() {
            let period = |since, places: Option<&Vec<ShardId>>| Period {
                since,
                layout: match places {
                    None => Layout::Listed(vec![ring.home(tenant)]),
                    Some(places) if places.is_empty() => Layout::All(Arc::clone(ring)),
                    Some(places) => Layout::Listed(places.clone()),
                },
            };
            history.push(period(*since, places));
            let end = self.rings.get(at + 1).map_or(u64::MAX, |(next, _)| *next);
            while let Some((since, new)) = changes.next_if(|(since, _)| *since < end) {
                places = Some(new);
                history.push(period(*since, places));
            }
        }
        history.dedup_by(|later, earlier| later.layout == earlier.layout);
        history
    }

    /// The layout for a tenant's new events.
    ///
    /// # Panics
    /// Before the cluster is founded.
    #[must_use]
    pub fn layout(&self, tenant: &TenantId) -> Layout {
        let last = self.history(tenant).pop();
        last.expect("invariant: a cluster has a shard").layout
    }

    /// Where a reader must look for a tenant's events, or for those of one trace.
    ///
    /// A listed layout keeps the events of an object together, so a trace may be in all its shards.
    #[must_use]
    pub fn query_shards(&self, tenant: &TenantId, trace: Option<&[u8]>) -> Vec<ShardId> {
        let of = |Period { layout, .. }| match (&layout, trace) {
            (Layout::All(ring), Some(trace)) => vec![ring.owner(tenant, trace)],
            _ => layout.shards(),
        };
        let shards: BTreeSet<_> = self.history(tenant).into_iter().flat_map(of).collect();
        shards.into_iter().collect()
    }

    /// The shards that a tenant no longer has, each with the generation that took it away.
    #[must_use]
    pub fn left_shards(&self, tenant: &TenantId) -> BTreeMap<ShardId, u64> {
        let (history, mut left) = (self.history(tenant), BTreeMap::new());
        for (earlier, next) in history.iter().zip(history.iter().skip(1)) {
            left.extend(
                earlier
                    .layout
                    .shards()
                    .into_iter()
                    .map(|shard| (shard, next.since)),
            );
            for shard in next.layout.shards() {
                left.remove(&shard);
            }
        }
        left
    }

    /// Spreads a tenant over all shards within the first generation, as release 0.1.2 does.
    pub(crate) fn spread_from_start(&mut self, tenant: TenantId) {
        if !self.was_spread_over_all(&tenant) {
            self.tenants
                .entry(tenant)
                .or_default()
                .insert(0, (0, Vec::new()));
        }
    }

    /// Starts a generation, unless the change is in effect. `None` if it does not fit `existing` shards.
    pub(crate) fn change(&mut self, change: &RoutingChange, existing: usize) -> Option<()> {
        let generation = change.generation.max(self.generation + 1);
        if change.tenant.is_empty() {
            let shards = u16::try_from(change.shards).ok()?;
            if usize::from(shards) > existing {
                return None;
            }
            if shards > self.shards() {
                self.rings.push((generation, Arc::new(Ring::new(shards))));
                self.generation = generation;
            }
            return Some(());
        }
        let in_use = |shard: &u32| {
            u16::try_from(*shard)
                .ok()
                .filter(|shard| *shard < self.shards())
        };
        let places = change.places.iter().map(|shard| in_use(shard).map(ShardId));
        let places: Vec<_> = places.collect::<Option<_>>()?;
        let changes = self
            .tenants
            .entry(TenantId::new(&change.tenant).ok()?)
            .or_default();
        if changes.last().is_none_or(|(_, last)| *last != places) {
            changes.push((generation, places));
            self.generation = generation;
        }
        Some(())
    }

    /// The routing of a stored control state.
    #[must_use]
    pub fn of(state: &ControlState) -> Self {
        let first = match state.first_shards {
            0 => u16::try_from(state.shards.len()),
            first => u16::try_from(first),
        };
        let mut routing = Self::new(first.unwrap_or(0));
        let spread = state.spread_tenants.iter();
        for tenant in spread.filter_map(|tenant| TenantId::new(tenant).ok()) {
            routing.spread_from_start(tenant);
        }
        for change in &state.routing {
            routing.change(change, state.shards.len());
        }
        routing
    }

    /// Writes its part of a control state.
    pub fn write_to(&self, state: &mut ControlState) {
        let counts = self
            .rings
            .iter()
            .skip(1)
            .map(|(generation, ring)| RoutingChange {
                generation: *generation,
                shards: ring.shards().into(),
                ..RoutingChange::default()
            });
        let spreads = self.tenants.iter().flat_map(|(tenant, changes)| {
            changes.iter().map(|(generation, places)| RoutingChange {
                generation: *generation,
                shards: 0,
                tenant: tenant.as_str().to_owned(),
                places: places.iter().map(|shard| shard.0.into()).collect(),
            })
        });
        let (first, mut later): (Vec<_>, Vec<_>) = counts
            .chain(spreads)
            .partition(|change| change.generation == 0);
        later.sort_by_key(|change| change.generation);
        state.first_shards = self.shard_counts().next().unwrap_or(0).into();
        state.spread_tenants = first.into_iter().map(|change| change.tenant).collect();
        state.routing = later;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use watershed_schema::proto::AssignShard;

    use super::*;

    fn change() -> impl Strategy<Value = RoutingChange> {
        let places = proptest::sample::subsequence(Vec::from_iter(0..12), 0..4);
        (0..9u64, 0..40u32, "[ab]?", places).prop_map(|(generation, shards, tenant, places)| {
            RoutingChange {
                generation,
                shards,
                tenant,
                places,
            }
        })
    }

    proptest! {
        #![proptest_config(watershed_test_seed::properties(1, 256))]

        #[test]
        fn a_reader_looks_where_any_generation_wrote(
            changes in proptest::collection::vec(change(), 0..8),
            is_spread in any::<bool>(),
            trace in "[0-9a-f]{32}",
        ) {
            let (tenant, trace) = (TenantId::new("a").unwrap(), trace.as_bytes());
            let mut routing = Routing::new(4);
            let mut written = vec![routing.layout(&tenant).shard(&tenant, trace)];
            if is_spread {
                routing.spread_from_start(tenant.clone());
                written.push(routing.layout(&tenant).shard(&tenant, trace));
            }
            for change in &changes {
                let before = routing.clone();
                if routing.change(change, 32).is_none() {
                    prop_assert_eq!(&routing, &before);
                }
                prop_assert_eq!(routing != before, routing.generation() > before.generation());
                prop_assert_eq!(routing != before, routing.size() > before.size());
                prop_assert!(routing.history(&tenant).starts_with(&before.history(&tenant)));
                written.push(routing.layout(&tenant).shard(&tenant, trace));
                let mut left = before.left_shards(&tenant);
                left.extend(before.layout(&tenant).shards().into_iter().map(|shard| (shard, routing.generation())));
                left.retain(|shard, _| !routing.layout(&tenant).shards().contains(shard));
                prop_assert_eq!(routing.left_shards(&tenant), left);
            }
            for looked in [routing.query_shards(&tenant, Some(trace)), routing.query_shards(&tenant, None)] {
                prop_assert!(written.iter().all(|shard| looked.contains(shard)));
                prop_assert!(looked.iter().all(|shard| shard.0 < routing.shards()));
            }
            let mut state = ControlState { shards: vec![AssignShard::default(); 32], ..ControlState::default() };
            routing.write_to(&mut state);
            prop_assert_eq!(Routing::of(&state), routing);
        }
    }
}
