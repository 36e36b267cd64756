//! Reads and changes the API keys in the control log, from any node.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use watershed_cluster::{ControlView, GroupError, Keys};
use watershed_schema::proto::KeyChange;
use watershed_schema::proto::control_command::Command;
use watershed_supervision::boxed;

use crate::control::ControlHandle;

/// Long enough for an election.
const CHANGE_DEADLINE: Duration = Duration::from_secs(10);

/// Cheap to clone.
#[derive(Clone)]
pub struct KeyLog(pub(crate) ControlHandle);

impl KeyLog {
    /// Follows this node's copy of the control state, which may lag.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Arc<ControlView>> {
        self.0.watch()
    }

    /// The time for a change. A new key removes those that had ended long before that time.
    #[must_use]
    pub fn change_time_ms(&self) -> i64 {
        self.0.clock().cautious_us() / 1_000
    }

    /// Returns the keys with every change that was committed before this call.
    ///
    /// # Errors
    /// [`GroupError`] when the control group has no leader with a quorum.
    #[boxed]
    pub async fn read(&self) -> Result<Keys, GroupError> {
        Ok(self.0.fresh().await?.keys.clone())
    }

    /// Commits a change and returns the keys after it. Only those show whether it took effect: a
    /// leader of an older version replicates the entry without applying it.
    ///
    /// # Errors
    /// [`GroupError`]; the change may still be committed.
    #[boxed]
    pub async fn change(&self, change: KeyChange) -> Result<Keys, GroupError> {
        let change = &change;
        let attempt = |_leader, _left| async move {
            drop(self.0.propose(Command::KeyChange(change.clone())).await?);
            self.read().await
        };
        let no_leader = || GroupError::NoLeader(CHANGE_DEADLINE);
        let retry = |error: &GroupError| !matches!(error, GroupError::Stopped(_));
        let done = self
            .0
            .route()
            .until_led(CHANGE_DEADLINE, no_leader, attempt, retry);
        tokio::time::timeout(CHANGE_DEADLINE, done)
            .await
            .unwrap_or_else(|_elapsed| Err(no_leader()))
    }
}
