//! Changes of a group's members and of its leader.
//!
//! Members change one node at a time. A node is a learner first, and gets a vote only while it
//! answers and is at most 64 entries behind.
//!
//! A leader never writes a membership in which it has no vote. If it restarted before that entry
//! was committed, the only replica with the newest log would not be a voter, which can leave a
//! group without a leader (openraft issue 2091).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, EmptyNode};
use watershed_schema::{NodeId, Term};
use watershed_supervision::boxed;

use super::liveness::{self, RESPONSE_AGE_MAX};
use super::types::Types;
use super::{ELECTION_MAX_MS, Group, GroupError, Role, stopped};

/// Entries that a learner may be behind when it is made a voter.
const LAG_ENTRIES_MAX: u64 = 64;
/// The time in which such a learner must receive those entries.
const CATCH_UP_WAIT: Duration = Duration::from_secs(3);
/// A successor campaigns at once; if it cannot, an election follows after the lease and an election timeout.
const TRANSFER_DEADLINE: Duration = Duration::from_millis(4 * ELECTION_MAX_MS);
/// Delay before the transfer is repeated: the successor refuses while it lacks entries.
const TRANSFER_RETRY: Duration = Duration::from_millis(100);

impl Group {
    /// Lets a node follow without a vote. Returns when that is committed, not when the node has caught up: see
    /// [`Group::status`]. Nothing happens when it is a member already.
    ///
    /// # Errors
    /// [`GroupError::NotLeader`], [`GroupError::MembershipBusy`], [`GroupError::Unknown`], [`GroupError::Stopped`].
    #[boxed]
    pub async fn add_learner(&self, node: NodeId) -> Result<(), GroupError> {
        let status = self.status();
        if status.voters.contains(&node) || status.learners.contains(&node) {
            return self.must_lead();
        }
        self.must_keep_vote().await?;
        self.raft
            .add_learner(node.0, EmptyNode {}, false)
            .await
            .map(drop)
            .map_err(refused)
    }

    /// Makes exactly `voters` vote. They may differ by one node: a learner that becomes a voter, or a voter that
    /// becomes a learner.
    ///
    /// # Errors
    /// Nothing was changed: [`GroupError::OneAtATime`], [`GroupError::NotMember`] for a node that is no learner,
    /// [`GroupError::Lagging`] for one that is behind.
    /// The first of a change's two entries may be committed: [`GroupError::NotLeader`], [`GroupError::MembershipBusy`].
    /// Unknown outcome: [`GroupError::Unknown`], [`GroupError::Stopped`].
    #[boxed]
    pub async fn change_voters(&self, voters: BTreeSet<NodeId>) -> Result<(), GroupError> {
        let status = self.status();
        self.must_lead()?;
        let changes: Vec<NodeId> = status
            .voters
            .symmetric_difference(&voters)
            .copied()
            .collect();
        let node = match changes[..] {
            [] => return Ok(()),
            [node] if !voters.is_empty() => node,
            _ => return Err(GroupError::OneAtATime),
        };
        if status.leader == Some(node) {
            return Err(GroupError::LeaderStays);
        }
        if status.voters.contains(&node) {
            return self
                .change(ChangeMembers::RemoveVoters([node.0].into()), true)
                .await;
        }
        if !status.learners.contains(&node) {
            return Err(GroupError::NotMember { node });
        }
        match status.lag.get(&node) {
            Some(entries) if *entries <= LAG_ENTRIES_MAX => {
                self.must_answer(node).await?;
                // It refuses to vote until it has these entries.
                let has_all = |metrics: &openraft::RaftMetrics<Types>| {
                    let matched = metrics
                        .replication
                        .as_ref()
                        .and_then(|all| *all.get(&node.0)?);
                    matched.map(|at| at.index) >= status.last.map(|last| last.0)
                };
                let wait = self.raft.wait(Some(CATCH_UP_WAIT));
                wait.metrics(has_all, "the log")
                    .await
                    .map_err(|_late| GroupError::Lagging {
                        node,
                        entries: *entries,
                    })?;
                self.change(ChangeMembers::AddVoterIds([node.0].into()), true)
                    .await
            }
            entries => Err(GroupError::Lagging {
                node,
                entries: entries.copied().unwrap_or(u64::MAX),
            }),
        }
    }

    /// Removes a voter or a learner other than the leader.
    ///
    /// # Errors
    /// As [`Group::change_voters`]; [`GroupError::OneAtATime`] for the last voter.
    #[boxed]
    pub async fn remove(&self, node: NodeId) -> Result<(), GroupError> {
        let status = self.status();
        self.must_lead()?;
        if status.voters == BTreeSet::from([node]) {
            return Err(GroupError::OneAtATime);
        }
        if status.leader == Some(node) {
            return Err(GroupError::LeaderStays);
        }
        let changes = match node {
            voter if status.voters.contains(&voter) => ChangeMembers::RemoveVoters([node.0].into()),
            learner if status.learners.contains(&learner) => {
                ChangeMembers::RemoveNodes([node.0].into())
            }
            _ => return Ok(()),
        };
        self.change(changes, false).await
    }

    async fn change(
        &self,
        changes: ChangeMembers<u64, EmptyNode>,
        retain: bool,
    ) -> Result<(), GroupError> {
        self.must_keep_vote().await?;
        self.raft
            .change_membership(changes, retain)
            .await
            .map(drop)
            .map_err(refused)
    }

    /// A node can be elected while its removal is half done, and any change would complete that
    /// removal. Such a leader hands over instead.
    async fn must_keep_vote(&self) -> Result<(), GroupError> {
        self.wake().await;
        let is_leaving = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let configs = metrics.membership_config.membership().get_joint_config();
            configs
                .last()
                .is_some_and(|voters| !voters.contains(&metrics.id))
        };
        if !is_leaving {
            return Ok(());
        }
        self.must_lead()?;
        if let Some(to) = self.successor() {
            self.transfer_leader(to).await?;
        }
        Err(GroupError::LeaderStays)
    }

    /// A small lag proves nothing: a frozen node does not lag in a group with few writes.
    async fn must_answer(&self, node: NodeId) -> Result<(), GroupError> {
        self.wake().await;
        let answers =
            |metrics: &openraft::RaftMetrics<Types>| liveness::responsive(metrics).contains(&node);
        let waited = self
            .raft
            .wait(Some(RESPONSE_AGE_MAX))
            .metrics(answers, "an acknowledgement")
            .await;
        waited
            .map(drop)
            .map_err(|_late| GroupError::Unresponsive { node })
    }

    fn must_lead(&self) -> Result<(), GroupError> {
        let status = self.status();
        match status.role {
            Role::Leader => Ok(()),
            Role::Stopped => Err(stopped(&"the replica has stopped")),
            _ => Err(GroupError::NotLeader {
                leader: status.leader,
            }),
        }
    }

    /// Hands leadership to a voter that is not far behind. From the call on this node refuses proposals; nothing that
    /// was proposed before is lost. Returns when the other one leads.
    ///
    /// # Errors
    /// Nothing was changed: [`GroupError::NotLeader`], [`GroupError::NotMember`] for a node that does not vote,
    /// [`GroupError::Lagging`], [`GroupError::Unresponsive`]. [`GroupError::NoLeader`] if it did not take over in time.
    #[boxed]
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), GroupError> {
        let status = self.status();
        self.must_lead()?;
        match status.lag.get(&to) {
            _ if status.leader == Some(to) => return Ok(()),
            _ if !status.voters.contains(&to) => return Err(GroupError::NotMember { node: to }),
            Some(entries) if *entries <= LAG_ENTRIES_MAX => {}
            entries => {
                return Err(GroupError::Lagging {
                    node: to,
                    entries: entries.copied().unwrap_or(u64::MAX),
                });
            }
        }
        self.must_answer(to).await?;
        let named =
            tokio::time::timeout(TRANSFER_DEADLINE, self.name_successor(to, status.term)).await;
        named.unwrap_or(Err(GroupError::NoLeader(TRANSFER_DEADLINE)))
    }

    /// Hands leadership to the best successor, if this replica leads and there is one.
    #[boxed]
    pub async fn hand_over(&self) {
        self.wake().await;
        if let Some(to) = self.successor()
            && let Err(error) = self.transfer_leader(to).await
        {
            tracing::debug!(group = %self.heart.group, %to, %error, "leadership was not transferred");
        }
    }

    async fn name_successor(&self, to: NodeId, term: Term) -> Result<(), GroupError> {
        loop {
            self.heart.sleep.note_activity();
            self.raft
                .trigger()
                .transfer_leader(to.0)
                .await
                .map_err(|error| stopped(&error))?;
            let taken =
                |metrics: &openraft::RaftMetrics<Types>| metrics.current_leader == Some(to.0);
            if self
                .raft
                .wait(Some(TRANSFER_RETRY))
                .metrics(taken, "the successor")
                .await
                .is_ok()
            {
                return Ok(());
            }
            // Another node was elected, or this one again: a further attempt would depose it.
            let now = self.watch_leader().current();
            if now.term > term && now.leader.is_some_and(|leader| leader != to) {
                return Err(GroupError::NoLeader(TRANSFER_DEADLINE));
            }
        }
    }

    pub(super) fn founders(voters: &[NodeId]) -> BTreeMap<u64, EmptyNode> {
        voters.iter().map(|voter| (voter.0, EmptyNode {})).collect()
    }
}

/// Why a write was not answered with its position.
pub(super) fn refused(error: RaftError<Types, ClientWriteError<Types>>) -> GroupError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => GroupError::NotLeader {
            leader: forward.leader_id.map(NodeId),
        },
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => GroupError::Unknown,
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
            ChangeMembershipError::LearnerNotFound(unknown) => GroupError::NotMember {
                node: NodeId(unknown.node_id),
            },
            _ => GroupError::MembershipBusy,
        },
        error => stopped(&error),
    }
}
