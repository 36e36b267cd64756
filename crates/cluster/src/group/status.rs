//! A replica's view of its group.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::{RaftMetrics, RaftServerMetrics};
use openraft::type_config::alias::{LogIdOf, WatchReceiverOf};
use watershed_schema::{Lsn, NodeId, Term};
use watershed_supervision::boxed;

use super::Group;
use super::liveness::{self, CONTACT_AGE_MAX, STALL};
use super::types::Types;

/// The current role of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It takes proposals.
    Leader,
    /// It votes and follows.
    Follower,
    /// It is requesting votes.
    Candidate,
    /// It follows and does not vote.
    Learner,
    /// It led and has lost contact with its quorum. Only in [`Group::live_status`].
    Isolated,
    /// It has stopped.
    Stopped,
}

impl Role {
    /// The name, in lower case.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Learner => "learner",
            Self::Isolated => "isolated",
            Self::Stopped => "stopped",
        }
    }
}

/// A replica's view of its group. Positions are those of the last entry that is included; none = no entry yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Its role.
    pub role: Role,
    /// Its term.
    pub term: Term,
    /// The last leader that this replica heard of.
    pub leader: Option<NodeId>,
    /// Last entry of the log, durable or not.
    pub last: Option<Lsn>,
    /// Last entry that is durable here.
    pub durable: Option<Lsn>,
    /// Last entry that is known to be committed.
    pub committed: Option<Lsn>,
    /// Last entry that is applied here.
    pub applied: Option<Lsn>,
    /// Last entry that was purged here.
    pub purged: Option<Lsn>,
    /// The voters.
    pub voters: BTreeSet<NodeId>,
    /// The replicas without a vote.
    pub learners: BTreeSet<NodeId>,
    /// On the leader: entries that each other replica is behind. Empty on all others.
    pub lag: BTreeMap<NodeId, u64>,
}

/// A leader and its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The term.
    pub term: Term,
    /// The leader, as far as this replica knows. A leader that was cut off takes itself for the leader until it hears.
    pub leader: Option<NodeId>,
}

/// Watches for changes of the leader.
#[derive(Clone)]
pub struct LeaderWatch {
    metrics: WatchReceiverOf<Types, RaftServerMetrics<Types>>,
    seen: Leadership,
}

impl LeaderWatch {
    /// The current leader and term.
    #[must_use]
    pub fn current(&self) -> Leadership {
        leadership(&self.metrics.borrow_watched())
    }

    /// Waits until the leader or the term differs from the last call, or from when the watch was created.
    /// None when the replica has stopped. Changes in between may be skipped.
    #[boxed]
    pub async fn changed(&mut self) -> Option<Leadership> {
        loop {
            let now = self.current();
            if now != self.seen {
                self.seen = now;
                return Some(now);
            }
            self.metrics.changed().await.ok()?;
        }
    }
}

fn leadership(metrics: &RaftServerMetrics<Types>) -> Leadership {
    let leader = leader_of(metrics.current_leader, metrics.id, metrics.state);
    Leadership {
        term: Term(metrics.vote.leader_id.term),
        leader,
    }
}

/// openraft names the node of the last vote. A leader that was taken out voted for itself, and hears of no later one.
fn leader_of(named: Option<u64>, me: u64, state: ServerState) -> Option<NodeId> {
    named
        .filter(|leader| *leader != me || state == ServerState::Leader)
        .map(NodeId)
}

impl Group {
    /// This replica's view of its group.
    #[must_use]
    pub fn status(&self) -> Status {
        let (durable, metrics) = (self.durable(), self.raft.metrics());
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership();
        Status {
            role: role(&metrics),
            term: Term(metrics.current_term),
            leader: leader_of(metrics.current_leader, metrics.id, metrics.state),
            last: metrics.last_log_index.map(Lsn),
            durable,
            committed: lsn(metrics.cluster_committed.max(metrics.local_committed)),
            applied: lsn(metrics.last_applied),
            purged: lsn(metrics.purged),
            voters: members.voter_ids().map(NodeId).collect(),
            learners: members.non_write_voter_ids().map(NodeId).collect(),
            lag: lag(&metrics),
        }
    }

    /// The last leader that this replica heard of.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.watch_leader().current().leader
    }

    /// Time since this replica last heard from a leader or, as the leader, from a quorum.
    #[must_use]
    pub fn silence(&self) -> Duration {
        self.heart.silence()
    }

    /// The leader, if this replica is in contact with its group.
    #[must_use]
    pub fn live_leader(&self) -> Option<NodeId> {
        self.leader().filter(|_| self.silence() < CONTACT_AGE_MAX)
    }

    /// Like [`Self::status`], but names no leader while this replica is out of contact.
    #[must_use]
    pub fn live_status(&self) -> Status {
        let mut status = self.status();
        if self.silence() >= CONTACT_AGE_MAX {
            status.leader = None;
            if status.role == Role::Leader {
                status.role = Role::Isolated;
            }
        }
        status
    }

    /// Returns when this replica is out of contact with its group.
    #[boxed]
    pub async fn out_of_contact(&self) {
        loop {
            let left = CONTACT_AGE_MAX.saturating_sub(self.silence());
            if left.is_zero() {
                return;
            }
            tokio::time::sleep(left).await;
        }
    }

    /// Time for which writes have been waiting without one completing.
    #[must_use]
    pub fn stalled_for(&self) -> Duration {
        self.heart.writes.stalled_for()
    }

    /// Whether the disk is full or hangs.
    #[must_use]
    pub fn is_stalled(&self) -> bool {
        self.stalled_for() >= STALL
    }

    /// On a leader that is [awake](Self::wake): the voter that is best placed to take over.
    #[must_use]
    pub fn successor(&self) -> Option<NodeId> {
        liveness::successor(&self.raft.metrics().borrow_watched())
    }

    /// The error that stopped this replica, if any.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        let state = self.raft.metrics().borrow_watched().running_state.clone();
        state.err().map(|error| error.to_string())
    }

    /// The damage of the log that this one replaces, until the replica has caught up.
    #[must_use]
    pub fn damage(&self) -> Option<&str> {
        self.catch_up.damage()
    }

    /// Whether this replica has a vote, as far as it knows. One without may have been taken out, and then hears of no later
    /// leader.
    #[must_use]
    pub fn votes(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics
            .membership_config
            .membership()
            .voter_ids()
            .any(|voter| voter == metrics.id)
    }

    /// Whether it has a vote, is in contact, and has received what its group had when it was created.
    #[must_use]
    pub fn is_full_member(&self) -> bool {
        // In the middle of a change, the former voters must form a majority too.
        let metrics = self.raft.server_metrics();
        let sets = metrics
            .borrow_watched()
            .membership_config
            .membership()
            .get_joint_config()
            .len();
        sets == 1 && self.votes() && !self.catch_up.is_pending() && self.live_leader().is_some()
    }

    /// Watches for changes of the leader.
    #[must_use]
    pub fn watch_leader(&self) -> LeaderWatch {
        let metrics = self.raft.server_metrics();
        let seen = leadership(&metrics.borrow_watched());
        LeaderWatch { metrics, seen }
    }

    fn durable(&self) -> Option<Lsn> {
        let flushed = self.raft.watch_log_progress().get();
        flushed.and_then(|flushed| lsn(flushed.last_log_id))
    }
}

fn lsn(position: Option<LogIdOf<Types>>) -> Option<Lsn> {
    position.map(|position| Lsn(position.index))
}

fn role(metrics: &RaftMetrics<Types>) -> Role {
    match (&metrics.running_state, metrics.state) {
        (Err(_), _) | (Ok(()), ServerState::Shutdown) => Role::Stopped,
        (Ok(()), ServerState::Leader) => Role::Leader,
        (Ok(()), ServerState::Follower) => Role::Follower,
        (Ok(()), ServerState::Candidate) => Role::Candidate,
        (Ok(()), ServerState::Learner) => Role::Learner,
    }
}

fn lag(metrics: &RaftMetrics<Types>) -> BTreeMap<NodeId, u64> {
    let end = metrics.last_log_index.map_or(0, |last| last + 1);
    let behind = |matched: Option<LogIdOf<Types>>| {
        end.saturating_sub(matched.map_or(0, |matched| matched.index + 1))
    };
    let others = metrics
        .replication
        .iter()
        .flatten()
        .filter(|(node, _)| **node != metrics.id);
    others
        .map(|(node, matched)| (NodeId(*node), behind(*matched)))
        .collect()
}
