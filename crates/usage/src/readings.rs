//! The counts of several meters, from which both usage and quotas are summed.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::{Counts, Day, Tally};

/// The identity of a meter. Each start of a node draws a new one, so a meter's counts never fall,
/// whatever happens to the node's number or its disk.
///
/// Release 0.1.3 has one meter for each node, with the node's number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MeterId(pub u64);

impl MeterId {
    /// An id that is no number of a node.
    #[must_use]
    pub fn drawn(random: u64) -> Self {
        Self(random | 1 << 63)
    }
}

/// The latest known reading of each meter. Readings can be merged in any order, and repeatedly.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Readings(pub(crate) BTreeMap<MeterId, Tally>);

impl Readings {
    /// Merges a reading of one meter.
    pub fn raise(&mut self, id: MeterId, reading: &Tally) {
        if !reading.is_empty() {
            self.0.entry(id).or_default().raise_to(reading);
        }
    }

    /// Merges the readings of others.
    pub fn raise_to(&mut self, other: &Self) {
        for (id, reading) in &other.0 {
            self.raise(*id, reading);
        }
    }

    /// Removes the reading of one meter.
    pub fn take(&mut self, id: MeterId) -> Tally {
        self.0.remove(&id).unwrap_or_default()
    }

    /// As [`Tally::part`].
    #[must_use]
    pub fn part(&self, days: &RangeInclusive<Day>, tenants: &[String]) -> Self {
        self.part_of(|_| true, days, tenants)
    }

    pub(crate) fn part_of(
        &self,
        is_wanted: impl Fn(&MeterId) -> bool,
        days: &RangeInclusive<Day>,
        tenants: &[String],
    ) -> Self {
        let wanted = self.0.iter().filter(|(id, _)| is_wanted(id));
        let parts = wanted.map(|(id, tally)| (*id, tally.part(days, tenants)));
        Self(parts.filter(|(_, part)| !part.is_empty()).collect())
    }

    /// The sum of a tenant's day in all meters.
    pub(crate) fn total(&self, day: Day, tenant: &str) -> Counts {
        let mut total = Counts::default();
        for tally in self.0.values() {
            total += tally.total(day, tenant);
        }
        total
    }
}
