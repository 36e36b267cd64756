//! Reads and swaps the pointers of the lake's tables in the control log, from any node.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::time::timeout;
use watershed_cluster::{ControlView, GroupError, Refusal, TABLES_REVISION, minimum_for};
use watershed_schema::proto::SwapTable;
use watershed_schema::proto::control_command::Command;
use watershed_supervision::boxed;

use crate::control::ControlHandle;

/// Long enough for an election.
const SWAP_DEADLINE: Duration = Duration::from_secs(10);
/// The wait for a node that has just started to announce its release.
const ANNOUNCE_DEADLINE: Duration = Duration::from_secs(3);

/// The reason why a pointer could not be read or swapped.
#[derive(Debug, thiserror::Error)]
pub enum TableLogError {
    /// Nothing was changed.
    #[error(
        "the cluster's catalog needs release 0.1.2 or later on all nodes: upgrade or remove {0}"
    )]
    Upgrading(String),
    /// The outcome of a swap is unknown.
    #[error("the cluster's catalog: {0}")]
    Group(#[from] GroupError),
    /// Nothing was changed.
    #[error("the cluster's catalog: {0}")]
    Refused(Refusal),
}

/// The way to the pointers, which exists before the node does. Clones share it.
#[derive(Clone, Default)]
pub struct TableLog(Arc<OnceLock<TablePointers>>);

impl std::fmt::Debug for TableLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TableLog")
    }
}

impl TableLog {
    pub(crate) fn open(&self, control: ControlHandle) {
        self.0.get_or_init(|| TablePointers(control));
    }

    /// The pointers, once the node has joined the control group.
    #[must_use]
    pub fn pointers(&self) -> Option<&TablePointers> {
        self.0.get()
    }
}

/// The pointers by the folder of each table's metadata files.
pub struct TablePointers(ControlHandle);

impl TablePointers {
    /// A pointer with every swap that was acknowledged before now.
    ///
    /// # Errors
    /// Without a quorum.
    #[boxed]
    pub async fn get(&self, folder: &str) -> Result<Option<String>, TableLogError> {
        Ok(self.0.fresh().await?.tables.get(folder).cloned())
    }

    /// Like [`Self::get`], but this node's copy if there is no quorum.
    #[boxed]
    pub async fn get_or_local(&self, folder: &str) -> Option<String> {
        if self.0.me_and_leader().1.is_some()
            && let Ok(location) = self.get(folder).await
        {
            return location;
        }
        self.0.view().tables.get(folder).cloned()
    }

    /// Whether the table points at `swap.location` afterwards.
    ///
    /// # Errors
    /// [`TableLogError`].
    #[boxed]
    pub async fn swap(&self, swap: SwapTable) -> Result<bool, TableLogError> {
        self.require_revision().await?;
        let command = Command::SwapTable(swap);
        let no_leader = || GroupError::NoLeader(SWAP_DEADLINE);
        let attempt = |_leader, _left| self.0.propose(command.clone());
        // After an unknown outcome, a refusal would not show that the file was never current.
        let retry = |error: &GroupError| matches!(error, GroupError::NotLeader { .. });
        let route = self.0.route();
        let outcome = route.until_led(SWAP_DEADLINE, no_leader, attempt, retry);
        match (timeout(SWAP_DEADLINE, outcome).await).map_err(|_elapsed| GroupError::Unknown)?? {
            Ok(_) => Ok(true),
            Err(Refusal::TableMoved) => Ok(false),
            Err(refusal) => Err(TableLogError::Refused(refusal)),
        }
    }

    /// Raises the minimum version, because the lake may be needed before the controller runs.
    async fn require_revision(&self) -> Result<(), TableLogError> {
        if self.0.view().minimum.revision >= TABLES_REVISION {
            return Ok(());
        }
        let all_know = |view: &Arc<ControlView>| view.revision() >= TABLES_REVISION;
        if (timeout(ANNOUNCE_DEADLINE, self.0.wait_for(all_know)).await).is_err() {
            let view = self.0.view();
            let older = (view.current_nodes()).filter(|(_, node)| node.revision < TABLES_REVISION);
            let names = view.node_names(older.map(|(id, _)| id));
            return Err(TableLogError::Upgrading(names));
        }
        // A refusal means that another node was first, or shows in the swap.
        if let Some(minimum) = minimum_for(self.0.view().revision()) {
            drop(self.0.propose(Command::RaiseMinimum(minimum)).await?);
        }
        Ok(())
    }
}
