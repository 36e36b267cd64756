//! Detects replicas that still run but take no part in their group.
//!
//! Raft keeps naming the last leader that a replica heard of, however long ago, and a leader
//! without a quorum does not step down. Routing and health checks therefore also look at the time
//! since the last contact: a quorum's acknowledgement on a leader, an accepted append elsewhere.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::{Instant as _, RaftMetrics, ServerState};
use parking_lot::Mutex;
use tokio::time::Instant;
use watershed_schema::NodeId;

use super::types::Types;

/// A replica is out of contact after this time: more than the lease, less than an election.
pub(super) const CONTACT_AGE_MAX: Duration = Duration::from_secs(1);
/// A follower counts as responsive if it acknowledged something within this time.
pub(super) const RESPONSE_AGE_MAX: Duration = Duration::from_millis(600);
/// A disk counts as stalled if writes wait and none completed within this time.
pub(super) const STALL: Duration = Duration::from_secs(1);

/// Tracks the writes that wait for the disk.
#[derive(Default)]
pub(crate) struct Writes(Mutex<Pending>);

#[derive(Default)]
struct Pending {
    count: usize,
    /// The last progress; `None` while nothing is pending.
    since: Option<Instant>,
}

impl Writes {
    pub(super) fn begin(&self) {
        let mut pending = self.0.lock();
        pending.count += 1;
        pending.since.get_or_insert_with(Instant::now);
    }

    pub(super) fn end(&self) {
        let mut pending = self.0.lock();
        pending.count -= 1;
        pending.since = (pending.count > 0).then(Instant::now);
    }

    pub(super) fn stalled_for(&self) -> Duration {
        self.0
            .lock()
            .since
            .map_or(Duration::ZERO, |since| since.elapsed())
    }
}

/// Time since a quorum acknowledged this replica as its leader; `None` if it does not lead.
pub(super) fn quorum_age(metrics: &RaftMetrics<Types>) -> Option<Duration> {
    if metrics.state != ServerState::Leader || metrics.running_state.is_err() {
        return None;
    }
    let configs = metrics.membership_config.membership().get_joint_config();
    if configs.iter().flatten().all(|voter| *voter == metrics.id) {
        return Some(Duration::ZERO);
    }
    metrics.last_quorum_acked.map(|acked| acked.elapsed())
}

/// The other replicas that answer this leader.
pub(super) fn responsive(metrics: &RaftMetrics<Types>) -> BTreeSet<NodeId> {
    let acks = metrics.heartbeat.iter().flatten();
    acks.filter(|(node, at)| {
        **node != metrics.id && at.is_some_and(|at| at.elapsed() < RESPONSE_AGE_MAX)
    })
    .map(|(node, _)| NodeId(*node))
    .collect()
}

/// A responsive voter that has every committed entry on its disk.
pub(super) fn successor(metrics: &RaftMetrics<Types>) -> Option<NodeId> {
    let responsive = responsive(metrics);
    let matched = |voter: &u64| *metrics.replication.as_ref()?.get(voter)?;
    let voters = metrics.membership_config.membership().voter_ids();
    voters
        .filter(|voter| responsive.contains(&NodeId(*voter)))
        .max_by_key(matched)
        .filter(|voter| matched(voter) >= metrics.local_committed)
        .map(NodeId)
}
