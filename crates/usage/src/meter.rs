//! The events that one node has received in the last days, and its copies of other nodes' counts.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use parking_lot::Mutex;

use crate::{Counts, Day, MeterId, Readings, Tally};

/// A node's counts. They only grow, so a reading can be copied any number of times.
#[derive(Debug)]
pub struct Meter {
    id: MeterId,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    known: Readings,
    /// The meters of this start and of earlier ones. The others are copies.
    own: BTreeSet<MeterId>,
    changed: BTreeSet<(Day, MeterId)>,
}

impl Meter {
    /// The days that a node keeps. Older ones are only in the lake.
    pub const DAYS: i64 = 7;

    /// A meter without counts.
    #[must_use]
    pub fn new(id: MeterId) -> Self {
        let state = Mutex::default();
        Self { id, state }
    }

    /// The id of this start.
    #[must_use]
    pub fn id(&self) -> MeterId {
        self.id
    }

    /// Adds the counts of a request to one of this node's meters.
    pub fn add(&self, id: MeterId, counts: &Tally) {
        let state = &mut *self.state.lock();
        state.own.insert(id);
        for (key, counts) in counts.iter() {
            state.known.0.entry(id).or_default().add(key, counts);
            state.changed.insert((key.day, id));
        }
    }

    /// Takes counts that an earlier start has saved.
    pub fn load(&self, id: MeterId, saved: &Tally) {
        let mut state = self.state.lock();
        state.own.insert(id);
        state.known.raise(id, saved);
    }

    /// Keeps a copy of readings, which outlives their nodes.
    pub fn copy(&self, readings: &Readings) {
        self.state.lock().known.raise_to(readings);
    }

    /// As [`Readings::part`].
    pub fn read(
        &self,
        days: &RangeInclusive<Day>,
        tenants: &[String],
        with_copies: bool,
    ) -> Readings {
        let state = self.state.lock();
        let is_wanted = |id: &MeterId| with_copies || state.own.contains(id);
        state.known.part_of(is_wanted, days, tenants)
    }

    /// The sum of a tenant's day, with the copies.
    pub fn total(&self, day: Day, tenant: &str) -> Counts {
        self.state.lock().known.total(day, tenant)
    }

    /// Forgets old days, and returns those that were added to since the last call.
    pub fn take_changed(&self, today: Day) -> Vec<(Day, MeterId, Tally)> {
        let State { known, changed, .. } = &mut *self.state.lock();
        known.0.retain(|_, tally| {
            tally.forget_before(today.before(Self::DAYS - 1));
            !tally.is_empty()
        });
        let read = |(day, id)| Some((day, id, known.0.get(&id)?.part(&(day..=day), &[])));
        Vec::from_iter(std::mem::take(changed).into_iter().filter_map(read))
    }
}
