//! The events that one node has received in the last days.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use parking_lot::Mutex;

use crate::{Counts, Day, Tally};

/// A node's counts. They only grow, so a reading can be copied any number of times.
#[derive(Debug, Default)]
pub struct Meter(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    tally: Tally,
    changed: BTreeSet<Day>,
}

impl Meter {
    /// The days that a node keeps. Older ones are only in the lake.
    pub const DAYS: i64 = 7;

    /// Adds the counts of a request.
    pub fn add(&self, counts: &Tally) {
        let mut state = self.0.lock();
        for (key, counts) in counts.iter() {
            state.tally.add(key, counts);
            state.changed.insert(key.day);
        }
    }

    /// As [`Tally::part`].
    pub fn read(&self, days: &RangeInclusive<Day>, tenants: &[String]) -> Tally {
        self.0.lock().tally.part(days, tenants)
    }

    /// As [`Tally::total`].
    pub fn total(&self, day: Day, tenant: &str) -> Counts {
        self.0.lock().tally.total(day, tenant)
    }

    /// Forgets old days, and returns those that have changed since the last call.
    pub fn take_changed(&self, today: Day) -> BTreeSet<Day> {
        let mut state = self.0.lock();
        state.tally.forget_before(today.before(Self::DAYS - 1));
        std::mem::take(&mut state.changed)
    }
}
