//! One replica of a Raft group. No type of openraft leaves this module.
//!
//! Only the leader serves proposals and read indexes. Other replicas, and a leader that no quorum has
//! confirmed within the lease (0.8 s), return `NotLeader`; forwarding is up to the caller. The commit
//! position is not stored: after a restart, the new leader's blank entry commits the log. A leader id
//! is the term alone, so a log record needs only `lsn` and `term`.

mod catch_up;
mod fresh;
mod inbound;
mod liveness;
mod log;
mod machine;
mod members;
mod network;
pub mod offline;
mod pulse;
mod receive;
mod seed;
mod sleep;
mod status;
mod storage;
#[cfg(test)]
mod tests;
mod types;
mod wire;

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use openraft::error::{InitializeError, LinearizableReadError, RaftError};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResponse;
use openraft::{Config, Raft, ReadPolicy, SnapshotPolicy};
use watershed_schema::{EntryKind, GroupId, Lsn, NodeId, Term};
use watershed_supervision::boxed;

pub use pulse::Pulse;
pub use seed::Seed;
pub use status::{LeaderWatch, Leadership, Role, Status};
pub use storage::{Applied, Base, Done, ReplicaStore};

use crate::StateMachine;
use crate::transport::Transport;
use catch_up::CatchUp;
use types::{Command, Types};

const HEARTBEAT_MS: u64 = 100;
/// The heartbeat interval given to openraft, which logs a later answer and still counts it. Heartbeats come from [`Pulse`].
const CLOCK_MS: u64 = 390;
const ELECTION_MIN_MS: u64 = 400;
const ELECTION_MAX_MS: u64 = 800;
/// The receiver's disk takes part in it; openraft's own 200 ms are for a network. A call gets three quarters of it.
const SNAPSHOT_MS: u64 = 4_000;
const PURGE_DEADLINE: Duration = Duration::from_secs(10);

/// The failure of an operation on a group.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// This node is not the leader; nothing was written.
    #[error("{}", .leader.map_or_else(|| "the group has no leader".to_owned(), |node| format!("the leader is node {node}")))]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// The group stopped; what was proposed may or may not be committed.
    #[error("group stopped: {0}")]
    Stopped(String),
    /// Another leader's entry took the place of what was proposed; it may or may not be committed.
    #[error("another node took over, the outcome is unknown")]
    Unknown,
    /// The operation timed out and may still complete.
    #[error("no leader within {0:?}")]
    NoLeader(Duration),
    /// A message of another node is invalid.
    #[error("bad message: {0}")]
    BadMessage(String),
    /// The node is not what it would have to be: a learner to get a vote, a voter to lead.
    #[error("node {node} does not have the required role in the group")]
    NotMember {
        /// The node.
        node: NodeId,
    },
    /// The node has to catch up first.
    #[error("node {node} is {entries} entries behind")]
    Lagging {
        /// The node.
        node: NodeId,
        /// Entries that it lacks; [`u64::MAX`] when it has not answered yet.
        entries: u64,
    },
    /// The last change of the members, or the leader's first entry, is not committed yet.
    #[error("another change of the members is not committed yet")]
    MembershipBusy,
    /// Voters change one node at a time, and there is always one.
    #[error("voters change one node at a time, and one stays")]
    OneAtATime,
    /// The node does not answer the leader, so it cannot take over.
    #[error("node {node} does not answer the leader")]
    Unresponsive {
        /// The node.
        node: NodeId,
    },
    /// A leader must hand over before it gives up its vote.
    #[error("a leader cannot remove itself; transfer the leadership first")]
    LeaderStays,
    /// The replica accepts no more entries until its disk completes a write.
    #[error("the disk does not complete writes")]
    DiskStalled,
    /// The replica has not answered the entries and snapshots that it has received.
    #[error("the replica is busy with earlier entries")]
    Busy,
    /// The replica started with an empty log, and does not vote before it has all committed entries.
    #[error("the replica does not vote until it has caught up")]
    CatchingUp,
    /// The replica is in contact with the leader of its sleeping group.
    #[error("the replica does not vote while it has a leader")]
    HasLeader,
}

/// The parts of a replica.
pub struct Replica {
    /// The group.
    pub group: GroupId,
    /// This node.
    pub node: NodeId,
    /// The log on disk.
    pub store: Arc<dyn ReplicaStore>,
    /// The state machine.
    pub state: Box<dyn StateMachine>,
    /// The way to the others.
    pub transport: Arc<dyn Transport>,
    /// The node's clock.
    pub pulse: Pulse,
}

/// One replica of a Raft group. Cheap to clone.
#[derive(Clone)]
pub struct Group {
    raft: Raft<Types, machine::RaftMachine>,
    inbound: inbound::Inbound,
    /// Bytes of received calls that may wait for openraft.
    receiving: Arc<tokio::sync::Semaphore>,
    point: machine::SnapshotPoint,
    heart: Arc<pulse::Heart>,
    catch_up: Arc<CatchUp>,
    /// One purge at a time: each has a snapshot of its own.
    purging: Arc<tokio::sync::Mutex<()>>,
}

impl Group {
    /// Opens this node's replica: state = kept snapshot, then the log.
    ///
    /// # Errors
    /// [`GroupError::Stopped`] when the store or the state cannot be read.
    #[boxed]
    pub async fn open(replica: Replica) -> Result<Self, GroupError> {
        let Replica {
            group,
            node,
            store,
            state,
            transport,
            pulse,
        } = replica;
        let log = log::Log::open(Arc::clone(&store), node).map_err(|error| stopped(&error))?;
        let point = machine::SnapshotPoint::default();
        let opened = machine::RaftMachine::open(log.clone(), state, point.clone());
        let machine = opened.map_err(|error| stopped(&error))?;
        let peers = network::Network::new(Arc::clone(&transport), group);
        let catch_up = CatchUp::open(Arc::clone(&store)).await;
        let catch_up = Arc::new(catch_up.map_err(|error| stopped(&error))?);
        let config = Config {
            enable_elect: !catch_up.is_pending(),
            ..config(group)
        };
        let writes = Arc::clone(&log.writes);
        let raft = Raft::new(node.0, Arc::new(config), peers, log, machine).await;
        let raft = raft.map_err(|error| stopped(&error))?;
        let heart = pulse.join(
            group,
            raft.clone(),
            writes,
            Arc::clone(&catch_up),
            transport,
        );
        Ok(Self {
            raft,
            inbound: inbound::Inbound::default(),
            receiving: Arc::new(tokio::sync::Semaphore::new(receive::WAITING_BYTES_MAX)),
            point,
            heart,
            catch_up,
            purging: Arc::default(),
        })
    }

    /// Founds the group, unless it was founded before. All founders call it, with the same voters. A
    /// node that is to be added later must not: it waits until the leader calls.
    ///
    /// # Errors
    /// [`GroupError::NotMember`] when this node is not among the voters, [`GroupError::Stopped`].
    #[boxed]
    pub async fn bootstrap(&self, voters: &[NodeId]) -> Result<(), GroupError> {
        self.join_elections().await?;
        if self
            .raft
            .is_initialized()
            .await
            .map_err(|error| stopped(&error))?
        {
            return self
                .raft
                .trigger()
                .elect(true)
                .await
                .map_err(|error| stopped(&error));
        }
        match self.raft.initialize(Self::founders(voters)).await {
            // Another founder was faster.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(RaftError::APIError(InitializeError::NotInMembers(not))) => {
                Err(GroupError::NotMember {
                    node: NodeId(not.node_id),
                })
            }
            Err(error) => Err(stopped(&error)),
        }
    }

    /// Sets the number of the group's replicas, which a replica with an incomplete log cannot know.
    pub fn set_replica_count(&self, count: usize) {
        self.catch_up
            .is_one_of_two
            .store(count == 2, Ordering::Release);
    }

    async fn join_elections(&self) -> Result<(), GroupError> {
        if self.catch_up.is_pending() {
            self.catch_up
                .finish()
                .await
                .map_err(|error| stopped(&error))?;
            self.raft.runtime_config().elect(true);
        }
        Ok(())
    }

    /// Makes a sleeping leader ready for writes and hand-overs. Its own methods do that by themselves.
    #[boxed]
    pub async fn wake(&self) {
        self.heart.wake().await;
    }

    /// Waits until there is a leader.
    ///
    /// # Errors
    /// [`GroupError::NoLeader`] after `deadline`.
    #[boxed]
    pub async fn wait_leader(&self, deadline: Duration) -> Result<NodeId, GroupError> {
        let waited = self
            .raft
            .wait(Some(deadline))
            .metrics(|metrics| metrics.current_leader.is_some(), "a leader")
            .await;
        let leader = waited.ok().and_then(|metrics| metrics.current_leader);
        leader.map(NodeId).ok_or(GroupError::NoLeader(deadline))
    }

    /// Puts a command into the log; returns when it is committed on a quorum and applied here. That may be never while
    /// this node is a leader without a quorum. After a caller's timeout the outcome is unknown.
    ///
    /// # Errors
    /// [`GroupError::NotLeader`]: nothing was written. [`GroupError::Unknown`] and [`GroupError::Stopped`] leave the
    /// outcome open.
    #[boxed]
    pub async fn propose(&self, kind: EntryKind, payload: Bytes) -> Result<Applied, GroupError> {
        self.wake().await;
        self.raft
            .client_write(Command {
                kind: kind as u8,
                payload,
            })
            .await
            .map(applied)
            .map_err(members::refused)
    }

    /// Like [`Self::propose`], only if this node still leads in `term`: what was known when leadership was confirmed in it
    /// still counts. A node that lost leadership and has got it again lacks what the other leader committed meanwhile.
    ///
    /// # Errors
    /// As [`Self::propose`]; [`GroupError::NotLeader`] may name this node, which then leads in another term.
    #[boxed]
    pub async fn propose_in(
        &self,
        term: Term,
        kind: EntryKind,
        payload: Bytes,
    ) -> Result<Applied, GroupError> {
        self.wake().await;
        let (responder, completed) = ProgressResponder::complete_only();
        let write = self
            .raft
            .write(Command {
                kind: kind as u8,
                payload,
            })
            .with_leader(types::leader_of(term));
        write
            .responder(responder)
            .await
            .map_err(|error| stopped(&error))?;
        let written = completed.await.map_err(|_gone| stopped(&"no answer"))?;
        written
            .map(applied)
            .map_err(|error| members::refused(RaftError::APIError(error)))
    }

    /// Confirms leadership with a quorum and waits until everything committed before is applied here. Only the leader
    /// can do this.
    ///
    /// # Errors
    /// [`GroupError::NotLeader`], also for a leader that finds no quorum; [`GroupError::Stopped`].
    #[boxed]
    pub async fn read_index(&self) -> Result<(), GroupError> {
        let confirmed = Box::pin(self.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await;
        confirmed.map(drop).map_err(|error| match error {
            RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
                GroupError::NotLeader {
                    leader: forward.leader_id.map(NodeId),
                }
            }
            RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => {
                GroupError::NotLeader { leader: None }
            }
            RaftError::Fatal(error) => stopped(&error),
        })
    }

    /// Keeps a snapshot of the state as it was behind the applied entry `lsn`, then lets go of everything up to there.
    /// Waits while a follower is being sent those entries.
    ///
    /// # Errors
    /// [`GroupError::Stopped`]; when it took longer than 10 s the purge may still happen.
    #[boxed]
    pub async fn purge_upto(&self, lsn: Lsn) -> Result<(), GroupError> {
        let _one_at_a_time = self.purging.lock().await;
        self.kept_here(lsn).await?;
        self.point.set(lsn);
        self.raft
            .trigger()
            .snapshot()
            .await
            .map_err(|error| stopped(&error))?;
        self.reached("a snapshot", move |metrics| {
            metrics.snapshot.is_some_and(|last| last.index >= lsn.0)
        })
        .await?;
        self.raft
            .trigger()
            .purge_log(lsn.0)
            .await
            .map_err(|error| stopped(&error))?;
        self.reached("a purge", move |metrics| {
            metrics.purged.is_some_and(|last| last.index >= lsn.0)
        })
        .await
    }

    /// Committed entries are applied when others have them, also before they are on this disk: their numbers are there.
    async fn kept_here(&self, lsn: Lsn) -> Result<(), GroupError> {
        let late = || {
            stopped(&format!(
                "entry {lsn} is not durable here within {PURGE_DEADLINE:?}"
            ))
        };
        self.reached("the entry", move |metrics| {
            metrics.last_applied.is_some_and(|last| last.index >= lsn.0)
        })
        .await?;
        let mut progress = self.raft.watch_log_progress();
        let durable = progress.wait_until(|flushed| {
            let last = flushed.as_ref().and_then(|flushed| flushed.last_log_id);
            last.is_some_and(|last| last.index >= lsn.0)
        });
        tokio::time::timeout(PURGE_DEADLINE, durable)
            .await
            .map_err(|_late| late())?
            .map(drop)
            .map_err(|_gone| late())
    }

    async fn reached(
        &self,
        what: &str,
        goal: impl Fn(&openraft::RaftMetrics<Types>) -> bool + Send,
    ) -> Result<(), GroupError> {
        let waited = self
            .raft
            .wait(Some(PURGE_DEADLINE))
            .metrics(goal, what)
            .await;
        waited.map(drop).map_err(|error| stopped(&error))
    }

    /// Term this replica is in.
    #[must_use]
    pub fn term(&self) -> Term {
        Term(self.raft.metrics().borrow_watched().current_term)
    }

    /// Ends this replica.
    ///
    /// # Errors
    /// [`GroupError::Stopped`] when it had failed.
    #[boxed]
    pub async fn shutdown(&self) -> Result<(), GroupError> {
        self.raft.shutdown().await.map_err(|error| stopped(&error))
    }
}

fn applied(written: ClientWriteResponse<Types>) -> Applied {
    Applied {
        lsn: Lsn(written.log_id.index),
        answer: written.data.0,
    }
}

fn config(group: GroupId) -> Config {
    let config = Config {
        cluster_name: format!("group-{group}"),
        heartbeat_interval: CLOCK_MS,
        enable_tick: false,
        enable_heartbeat: false,
        election_timeout_min: ELECTION_MIN_MS,
        election_timeout_max: ELECTION_MAX_MS,
        install_snapshot_timeout: SNAPSHOT_MS,
        snapshot_policy: SnapshotPolicy::Never,
        // A node that was cut off must not depose a leader that the others follow.
        enable_pre_vote: Some(true),
        // A leader that restarts would campaign at once and without a pre-vote, which deposes its successor.
        enable_leader_restore: Some(false),
        // A follower that lacks what it had acknowledged is sent it again. Otherwise it would never catch up, and in a
        // debug build its leader would panic.
        allow_log_reversion: Some(true),
        max_in_snapshot_log_to_keep: u64::MAX,
        ..Config::default()
    };
    config
        .validate()
        .expect("invariant: the timing above is consistent")
}

fn stopped(error: &impl ToString) -> GroupError {
    GroupError::Stopped(error.to_string())
}

impl From<GroupError> for io::Error {
    fn from(error: GroupError) -> Self {
        Self::other(error)
    }
}
