//! The best ranks found so far: of single events, or the best one of each group.

use std::collections::{BTreeSet, HashMap};

use super::shape::Rank;

pub(super) struct Candidates {
    capacity: usize,
    /// Each with its group, or with a serial number.
    best: BTreeSet<(Rank, u64)>,
    groups: HashMap<u64, Rank>,
    serial: u64,
}

impl Candidates {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            best: BTreeSet::new(),
            groups: HashMap::new(),
            serial: 0,
        }
    }

    pub(super) fn capacity(&self) -> usize {
        self.capacity
    }

    /// Whether `total` sources at the rate of the first `examined` would not fill the capacity.
    pub(super) fn are_rare(&self, examined: usize, total: usize) -> bool {
        self.best.len() * total < self.capacity * examined
    }

    /// The rank below which no event is needed; `None` until there are enough candidates.
    pub(super) fn threshold(&self) -> Option<Rank> {
        let (worst, _) = self.best.first()?;
        (self.best.len() == self.capacity).then_some(*worst)
    }

    /// Whether a candidate has at least the rank `from` and is below `below`.
    pub(super) fn has_any(&self, from: Rank, below: Option<Rank>) -> bool {
        let worst = self.best.range((from, 0)..).next();
        worst.is_some_and(|(rank, _)| below.is_none_or(|below| *rank < below))
    }

    /// Adds a match. A group is identified by a keyed 64-bit hash of its value.
    pub(super) fn add(&mut self, rank: Rank, group: Option<u64>) {
        if Some(rank) <= self.threshold() {
            return;
        }
        if let Some(group) = group {
            let known = self.groups.entry(group).or_insert(rank);
            if *known > rank {
                return;
            }
            self.best.remove(&(std::mem::replace(known, rank), group));
        }
        self.serial += 1;
        self.best.insert((rank, group.unwrap_or(self.serial)));
        if self.best.len() > self.capacity
            && let Some((_, group)) = self.best.pop_first()
        {
            self.groups.remove(&group);
        }
    }
}
