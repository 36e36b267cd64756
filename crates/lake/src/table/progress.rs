//! The steps that this process has already taken for each table.

use std::collections::BTreeSet;

use watershed_schema::Epoch;

use super::hints::Hint;

/// Tables that already hold this process's newest epoch.
#[derive(Debug, Default)]
pub(crate) struct Fenced {
    epoch: Option<Epoch>,
    tables: BTreeSet<String>,
}

impl Fenced {
    pub(crate) fn holds(&self, epoch: Epoch, table: &str) -> bool {
        self.epoch == Some(epoch) && self.tables.contains(table)
    }

    pub(crate) fn add(&mut self, epoch: Epoch, table: &str) {
        if self.epoch != Some(epoch) {
            *self = Self {
                epoch: Some(epoch),
                tables: BTreeSet::new(),
            };
        }
        self.tables.insert(table.to_owned());
    }
}

/// The steps that are done. A rate-limited catalog may allow only a few per attempt.
#[derive(Debug, Default)]
pub(crate) struct Preparation {
    pub(crate) is_complete: bool,
    pub(crate) tables: BTreeSet<String>,
    pub(crate) refused_hints: BTreeSet<Hint>,
}
