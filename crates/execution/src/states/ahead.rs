//! The record of the work ahead for one aggregate, so that none of it is repeated.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;

/// The ranges of up to a day begin within this time.
pub(super) const RECENT_US: i64 = 26 * 3_600_000_000;

/// The records for the built-in views of one tenant.
#[derive(Clone, Debug, Default)]
pub struct Records(Arc<Mutex<HashMap<u128, Arc<Mutex<Ahead>>>>>);

/// A round of the work for those views.
#[derive(Clone, Debug)]
pub struct Preparation {
    pub records: Records,
    /// The newest time in a settled file.
    pub end_us: i64,
}

impl Preparation {
    pub(crate) fn recent_us(&self) -> i64 {
        self.end_us - RECENT_US
    }

    pub(crate) fn start_round(&self, key: u128) -> Arc<Mutex<Ahead>> {
        let record = Arc::clone(self.records.0.lock().entry(key).or_default());
        record.lock().start_round();
        record
    }
}

#[derive(Debug, Default)]
pub(crate) struct Ahead {
    /// Whether the state of a scan was too large to keep.
    pub(super) is_futile: bool,
    /// The units that are finished, whether or not their states are still kept.
    pub(crate) finished: HashSet<u128>,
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
    pub(crate) fn needs(&mut self, unit: u128) -> bool {
        self.finished.extend(self.earlier.take(&unit));
        !self.finished.contains(&unit)
    }
}
