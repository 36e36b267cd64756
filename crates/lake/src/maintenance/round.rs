//! A round of maintenance, and what a job keeps from one round to the next.
//!
//! A round plans on a snapshot and writes its files while archiving goes on. It holds up other commits
//! only to put its own on top of the table as it is then.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::Mutex;
use watershed_schema::Epoch;

use super::delete::Sweep;
use crate::{CompactionLimits, LakeError, Workers};

/// The conditions of a round.
#[derive(Clone, Copy)]
pub struct Round<'a> {
    /// The nodes that rewrite files.
    pub workers: &'a Workers,
    /// The most work for each of them.
    pub limits: &'a CompactionLimits,
    /// The committer's epoch.
    pub epoch: Epoch,
    /// The time that the round aims to take at most. It commits what it has finished by then.
    pub deadline: Duration,
    /// The lock that this node's commits take turns with; `None` if the caller holds it.
    pub commits: Option<&'a Mutex<()>>,
}

impl<'a> Round<'a> {
    /// A round of the table's only writer, with ample time.
    #[must_use]
    pub fn exclusive(workers: &'a Workers, limits: &'a CompactionLimits, epoch: Epoch) -> Self {
        let deadline = Duration::from_secs(24 * 3_600);
        Self {
            workers,
            limits,
            epoch,
            deadline,
            commits: None,
        }
    }

    /// Runs a commit in its turn. After the deadline its outcome is unknown.
    pub(crate) async fn in_turn<T>(
        &self,
        commit: impl Future<Output = Result<T, LakeError>>,
    ) -> Result<T, LakeError> {
        let Some(commits) = self.commits else {
            return commit.await;
        };
        let _turn = commits.lock().await;
        let done = tokio::time::timeout(self.deadline, commit).await;
        done.unwrap_or_else(|_elapsed| {
            Err(LakeError::NotCompactable(format!(
                "a commit took longer than lake.maintenance_deadline, {:?}",
                self.deadline
            )))
        })
    }
}

/// The progress of one job, in memory. Without it, a job continues from the marks in the tables.
#[derive(Default)]
pub struct Progress {
    /// The name of a stored deletion.
    pub(crate) id: Option<String>,
    pub(crate) tables: BTreeMap<String, TableProgress>,
}

#[derive(Default)]
pub(crate) struct TableProgress {
    /// The sequence number after which archived files wait for the next compaction.
    pub(crate) horizon: Option<i64>,
    pub(crate) is_compacted: bool,
    /// Whether the job has had its one round for the files of earlier releases.
    pub(crate) has_upgraded: bool,
    pub(crate) sweep: Sweep,
}

impl Progress {
    /// The progress of a stored deletion. No other filter may ever have this name.
    #[must_use]
    pub fn of_deletion(id: &str) -> Self {
        Self {
            id: Some(id.to_owned()),
            ..Self::default()
        }
    }

    /// The files that the last round of a deletion or of retention left to examine or rewrite.
    #[must_use]
    pub fn files_left(&self) -> usize {
        self.tables.values().map(|of| of.sweep.files_left).sum()
    }
}
