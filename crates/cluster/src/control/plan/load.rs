//! Decides how many shards a tenant needs, from the rates that it has kept for some time.
//!
//! A tenant grows when its shards are full, and shrinks only to a number that would have been at
//! most half full for hours. Only the control leader's memory has the rates: a new one waits again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use watershed_schema::TenantId;

use crate::{ControlView, Layout};

/// The settings `high_volume_*`. The default changes no tenant's shards.
#[derive(Clone, Copy, Debug, Default)]
pub struct Threshold {
    /// The rate for which a tenant gets one shard; 0 for no limit.
    pub events_per_minute: u64,
    /// Whether the operator chose it. Otherwise it does not apply to clusters of earlier releases.
    pub is_set: bool,
    /// The time for which a rate must last to count.
    pub grow_after: Duration,
    /// The time after which a shard that was not needed is taken away; zero for never.
    pub shrink_after: Duration,
}

/// The recent load of the busy and the spread tenants.
#[derive(Debug, Default)]
pub struct Loads(BTreeMap<TenantId, Load>);

#[derive(Debug, Default)]
struct Load {
    /// For each half of the threshold, since when the rate has exceeded so many.
    above_since: Vec<Instant>,
    /// For each shard but the first, when the others were last more than half full.
    needed_at: Vec<Instant>,
}

impl Loads {
    /// Takes in the rates of the last minute. Returns a tenant that needs another number of shards,
    /// and that number: at most one for each node, because two on one leader would carry no more.
    pub fn observe(
        &mut self,
        view: &ControlView,
        rates: &BTreeMap<TenantId, u64>,
        threshold: &Threshold,
        now: Instant,
    ) -> Option<(TenantId, usize)> {
        let applies = threshold.is_set || view.spreads_by_default;
        if !applies || threshold.events_per_minute == 0 || !view.has_generations() {
            return None;
        }
        let most = view.members().len().min(view.routing.shards().into());
        let tenants = BTreeSet::from_iter(rates.keys().chain(view.routing.spread_tenants()));
        self.0.retain(|tenant, _| tenants.contains(tenant));
        let mut change = None;
        for tenant in tenants {
            let Layout::Listed(shards) = view.routing.layout(tenant) else {
                continue;
            };
            let (has, rate) = (shards.len(), rates.get(tenant).copied().unwrap_or(0));
            let load = self.0.entry(tenant.clone()).or_default();
            let count = load.shards(rate, has, most.max(has), threshold, now);
            if count != has {
                change = Some((tenant.clone(), count));
            }
        }
        change
    }
}

impl Load {
    fn shards(
        &mut self,
        rate: u64,
        has: usize,
        most: usize,
        by: &Threshold,
        now: Instant,
    ) -> usize {
        let halves = rate.saturating_mul(2).saturating_sub(1) / by.events_per_minute;
        let halves = usize::try_from(halves)
            .unwrap_or(usize::MAX)
            .min(2 * most - 1);
        self.above_since.resize(halves, now);
        let lasting = (self.above_since).partition_point(|since| now - *since >= by.grow_after);
        self.needed_at.resize(has - 1, now);
        self.needed_at[..lasting.min(has - 1)].fill(now);
        let is_kept = |at: &Instant| by.shrink_after.is_zero() || now - *at < by.shrink_after;
        let kept = self
            .needed_at
            .iter()
            .rposition(is_kept)
            .map_or(1, |at| at + 2);
        // A rate that has just risen may last.
        kept.max(has.min(halves + 1)).max(lasting / 2 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The minutes at which the shards change, and their new number. `load` has minutes and rates.
    fn changes(mut has: usize, load: &[(usize, u64)]) -> Vec<(u64, usize)> {
        let threshold = Threshold {
            events_per_minute: 100,
            is_set: true,
            grow_after: Duration::from_mins(5),
            shrink_after: Duration::from_mins(720),
        };
        let (mut state, start, mut changes) = (Load::default(), Instant::now(), Vec::new());
        let rates = (load.iter()).flat_map(|&(minutes, rate)| std::iter::repeat_n(rate, minutes));
        for (minute, rate) in (0..).zip(rates) {
            let now = start + Duration::from_mins(minute);
            let count = state.shards(rate, has, 6, &threshold, now);
            if std::mem::replace(&mut has, count) != count {
                changes.push((minute, count));
            }
        }
        changes
    }

    #[test]
    fn only_a_lasting_rate_adds_shards() {
        assert_eq!(changes(1, &[(4, 900), (1, 100)].repeat(50)), []);
        assert_eq!(changes(1, &[(4, 150), (3, 900), (60, 150)]), [(5, 2)]);
        assert_eq!(changes(1, &[(60, u64::MAX)]), [(5, 6)]);
    }

    #[test]
    fn shards_go_after_quiet_hours_in_spite_of_bursts() {
        assert_eq!(changes(4, &[(50, 50), (2, 900)].repeat(50)), [(720, 1)]);
        assert_eq!(changes(4, &[(2_000, 100)]), [(720, 2)]);
    }

    #[test]
    fn neither_nights_nor_a_rate_near_the_threshold_cause_flapping() {
        assert_eq!(changes(1, &[(840, 250), (600, 0)].repeat(7)), [(5, 3)]);
        assert_eq!(changes(1, &[(900, 101), (900, 51)].repeat(7)), [(5, 2)]);
    }
}
