//! Table properties that record which files a job need not read again.
//!
//! Files never change, and each has the sequence number of the commit that added it. One number
//! therefore names a set of files that stay clean, whoever writes to the table later. A mark is
//! committed with the work that it describes, and a lost one only costs reads.

use iceberg::table::Table;
use iceberg::{TableRequirement, TableUpdate};
use serde::{Deserialize, Serialize};

use crate::{Deleted, EventTable, LakeError};

const PREFIX: &str = "watershed.clean.";
/// The marks of one kind of job; the oldest give way.
const MARKS_MAX: usize = 8;
/// Reading more manifest entries than this in vain is worth a commit for a mark.
pub(crate) const ENTRIES_WORTH_A_MARK: usize = 256;

/// Files up to `sequence` needed no work under `rule` at the time `at_us`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mark {
    pub(crate) rule: String,
    pub(crate) sequence: i64,
    pub(crate) at_us: i64,
    /// Of a deletion: all that it has removed from the table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) deleted: Option<Deleted>,
}

fn all(table: &Table, job: &str) -> Vec<Mark> {
    let text = table.metadata().properties().get(&format!("{PREFIX}{job}"));
    text.and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

impl Mark {
    /// The marks of a job under a rule, newest first.
    pub(crate) fn read(table: &Table, job: &str, rule: &str) -> Vec<Self> {
        let mut marks = all(table, job);
        marks.retain(|mark| mark.rule == rule);
        marks
    }

    /// The job's property, with this mark in place of those that it implies.
    pub(crate) fn property(self, table: &Table, job: &str) -> Result<(String, String), LakeError> {
        let mut marks = all(table, job);
        marks.retain(|old| old.rule != self.rule || old.sequence > self.sequence);
        marks.insert(0, self);
        marks.truncate(MARKS_MAX);
        Ok((format!("{PREFIX}{job}"), serde_json::to_string(&marks)?))
    }
}

impl EventTable {
    /// Commits a mark without a snapshot. The job does not depend on it.
    pub(crate) async fn store_mark(
        &self,
        table: &Table,
        property: (String, String),
    ) -> Result<(), LakeError> {
        let same = vec![TableRequirement::UuidMatch {
            uuid: table.metadata().uuid(),
        }];
        let change = vec![TableUpdate::SetProperties {
            updates: [property].into(),
        }];
        if let Err(error) = self.updates()?.update(table, same, change).await {
            tracing::info!(%error, "cannot record which files are clean, they will be read again");
        }
        Ok(())
    }
}
