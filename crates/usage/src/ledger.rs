//! The record of one day in the lake.
//!
//! **Invariant:** counts of stored events name the files that they were taken from, and are used only
//! while the table has all of those. A record that is old, lost or overwritten therefore costs time,
//! and never gives a wrong count.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Day, Readings, Tally};

/// The stored form is JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ledger {
    pub stored: Vec<Part>,
    pub received: Readings,
}

/// The day's rows in some files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// Hashes of their paths.
    pub files: Vec<u64>,
    pub tally: Tally,
}

impl Ledger {
    /// A copy with the counts of these tenants, or of all if there are none.
    #[must_use]
    pub fn of(&self, tenants: &[String]) -> Self {
        let part = |part: &Part| Part {
            files: part.files.clone(),
            tally: part.tally.part(&Day::ALL, tenants),
        };
        Self {
            stored: self.stored.iter().map(part).collect(),
            received: self.received.part(&Day::ALL, tenants),
        }
    }

    /// Drops the parts that have a file which is gone, and returns the files that no part has.
    pub fn keep_live(&mut self, mut live: BTreeSet<u64>) -> BTreeSet<u64> {
        self.stored.retain(|part| {
            let is_valid = part.files.iter().all(|file| live.contains(file));
            for file in part.files.iter().filter(|_| is_valid) {
                live.remove(file);
            }
            is_valid
        });
        live
    }

    /// Joins the parts, for a day whose files seldom change.
    pub fn join_parts(&mut self) {
        let joined = self.stored.drain(..).reduce(|mut all, part| {
            all.files.extend(part.files);
            all.tally.add_all(&part.tally);
            all
        });
        self.stored.extend(joined);
    }

    /// All counts of the day.
    #[must_use]
    pub fn sum(&self) -> Tally {
        let (stored, mut sum) = (self.stored.iter().map(|part| &part.tally), Tally::default());
        stored
            .chain(self.received.0.values())
            .for_each(|tally| sum.add_all(tally));
        sum
    }
}
