//! The record of the work ahead for one aggregate, so that none of it is repeated.

use std::collections::HashSet;

#[derive(Debug, Default)]
pub(super) struct Ahead {
    /// Whether the state of a scan was too large to keep.
    pub(super) is_futile: bool,
    /// The units that are finished, whether or not their states are still kept.
    pub(super) finished: HashSet<u128>,
    /// Those of the last round that this one has not met yet.
    earlier: HashSet<u128>,
}

impl Ahead {
    /// Forgets the units that the last round did not meet. Returns whether another one is of use.
    pub(super) fn start_round(&mut self) -> bool {
        self.earlier = std::mem::take(&mut self.finished);
        !self.is_futile
    }

    /// Meets a unit, and returns whether it is still to be computed.
    pub(super) fn needs(&mut self, unit: u128) -> bool {
        self.finished.extend(self.earlier.take(&unit));
        !self.finished.contains(&unit)
    }
}
