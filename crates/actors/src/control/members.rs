//! Changes of a group's members, on its leader.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use watershed_cluster::{Group, GroupError};
use watershed_schema::NodeId;

/// Longest wait for a new replica to catch up. After it, the replica stays a learner and continues.
const CATCH_UP: Duration = Duration::from_secs(20);
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// Sets the voters. A new one becomes a learner first; a former one leaves the group.
pub(crate) async fn change(group: &Group, voters: BTreeSet<NodeId>) -> Result<(), GroupError> {
    let before = group.status();
    for new in voters.difference(&before.voters) {
        group.add_learner(*new).await?;
    }
    let end = Instant::now() + CATCH_UP;
    loop {
        match group.change_voters(voters.clone()).await {
            Err(
                GroupError::Lagging { .. }
                | GroupError::Unresponsive { .. }
                | GroupError::MembershipBusy,
            ) if Instant::now() < end => sleep(LOOK_AGAIN).await,
            Err(error) => return Err(error),
            Ok(()) => break,
        }
    }
    for gone in before.voters.difference(&voters) {
        group.remove(*gone).await?;
    }
    Ok(())
}
