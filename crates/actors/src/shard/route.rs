//! Routes a request to the leader of a group, on this node or another.
//!
//! The leader is the one that the local replica is in contact with. Without one it is a guess that
//! every response corrects. A request that waits for a node is abandoned as soon as another node
//! leads, or the session ends, so a frozen leader holds no request beyond the election.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use watershed_cluster::{ControlView, Group, GroupError, TransportError};
use watershed_schema::proto::peer_refusal::Reason;
use watershed_schema::proto::{PeerAnswer, PeerPropose, PeerRefusal};
use watershed_schema::{EntryKind, GroupId, NodeId};

use crate::shard::local::Local;
use crate::{Method, PeerRequest, Peers};

/// Longest wait for a change of the leader between two attempts.
const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// Interval at which a waiting request checks whether another node leads.
const LEADER_CHECK: Duration = Duration::from_millis(100);
/// A request is not retried beyond this time while no majority is reachable.
const WITHOUT_QUORUM_MAX: Duration = Duration::from_millis(2_500);
const PROPOSE_DEADLINE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(10);

/// A group as seen from this node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Route {
    pub(crate) me: NodeId,
    pub(crate) id: GroupId,
    pub(crate) local: Local,
    pub(crate) peers: Arc<dyn Peers>,
    view: watch::Receiver<Arc<ControlView>>,
    /// The node to try next if the local replica knows no leader.
    guess: Arc<Mutex<Option<NodeId>>>,
}

/// The failure of a request to another node.
#[derive(Clone, Debug)]
pub(crate) enum RequestError {
    /// The node refused.
    Refused(PeerRefusal),
    /// Nothing was sent.
    Unreachable(String),
    /// It may have happened.
    Unknown(String),
}

impl RequestError {
    /// Whether nothing happened and another node, or the same one later, may do it.
    pub(crate) fn is_elsewhere(&self) -> bool {
        match self {
            Self::Refused(refusal) => {
                matches!(refusal.reason(), Reason::NotLeader | Reason::Stopped)
            }
            Self::Unreachable(_) => true,
            Self::Unknown(_) => false,
        }
    }
}

impl std::fmt::Display for RequestError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Refused(refusal) => f.write_str(&refusal.text),
            Self::Unreachable(reason) | Self::Unknown(reason) => f.write_str(reason),
        }
    }
}

impl Route {
    pub(crate) fn new(
        id: GroupId,
        local: Local,
        peers: Arc<dyn Peers>,
        view: watch::Receiver<Arc<ControlView>>,
    ) -> Self {
        Self {
            me: local.me(),
            id,
            local,
            peers,
            view,
            guess: Arc::default(),
        }
    }

    /// The cluster as this node knows it.
    pub(crate) fn view(&self) -> Arc<ControlView> {
        self.view.borrow().clone()
    }

    /// This node's replica.
    pub(crate) fn group(&self) -> Option<Group> {
        self.local.group(self.id)
    }

    /// The leader or, if none is known, a node that may know it.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.live_leader()
            .or_else(|| *self.guess.lock())
            .or_else(|| self.holder_after(None))
    }

    /// The leader that the local replica is in contact with.
    pub(crate) fn live_leader(&self) -> Option<NodeId> {
        self.local.live_leader(self.id)
    }

    pub(crate) fn is_reachable(&self, node: NodeId) -> bool {
        node == self.me || self.peers.is_connected(node)
    }

    /// The local replica of a group, unless it is a shard's learner, whose knowledge may be outdated.
    pub(crate) fn member_of(&self, id: GroupId) -> Option<Group> {
        self.local
            .group(id)
            .filter(|group| id == GroupId::CONTROL || group.votes())
    }

    /// The voters of a group; without a local replica, the nodes that it is assigned to.
    pub(crate) fn voters_of(&self, id: GroupId) -> Vec<NodeId> {
        match (self.member_of(id), id.shard()) {
            (Some(group), _) => group.status().voters.into_iter().collect(),
            (None, Some(shard)) => self.view.borrow().replicas_of(shard).to_vec(),
            (None, None) => Vec::new(),
        }
    }

    fn reaches_quorum(&self) -> bool {
        let voters = self.voters_of(self.id);
        voters
            .iter()
            .filter(|voter| self.is_reachable(**voter))
            .count()
            * 2
            > voters.len()
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.group()
            .is_some_and(|group| group.leader() == Some(self.me))
    }

    /// The next of the other nodes with a replica, those with a connection first.
    fn holder_after(&self, node: Option<NodeId>) -> Option<NodeId> {
        let mut others = match self.id.shard() {
            Some(shard) => self.view.borrow().replicas_of(shard).to_vec(),
            None => self.voters_of(self.id),
        };
        others.retain(|holder| *holder != self.me);
        let at = node
            .and_then(|node| others.iter().position(|other| *other == node))
            .map_or(0, |at| at + 1);
        let in_turn = || others.iter().cycle().skip(at).take(others.len()).copied();
        in_turn()
            .find(|other| self.peers.is_connected(*other))
            .or_else(|| in_turn().next())
    }

    /// Updates the guess from a node's response.
    fn learn(&self, from: NodeId, answer: &Result<PeerAnswer, RequestError>) {
        let next = match answer {
            Ok(_) => Some(from),
            // Whether this node leads it knows best.
            Err(RequestError::Refused(refusal))
                if refusal.leader > 0 && refusal.leader != self.me.0 =>
            {
                Some(NodeId(refusal.leader))
            }
            Err(error) if error.is_elsewhere() || matches!(error, RequestError::Unknown(_)) => {
                self.holder_after(Some(from))
            }
            Err(_) => return,
        };
        *self.guess.lock() = next;
    }

    /// Waits for another leader than `not`, a little while.
    async fn news(&self, not: Option<NodeId>) {
        if let Some(mut watch) = self.group().map(|group| group.watch_leader()) {
            let other =
                async { while watch.current().leader == not && watch.changed().await.is_some() {} };
            if timeout(LOOK_AGAIN, other).await.is_ok() && not.is_none() {
                return;
            }
        }
        sleep(PAUSE).await;
    }

    /// Returns when a node other than `leader` leads.
    async fn deposed(&self, leader: NodeId) {
        loop {
            sleep(LEADER_CHECK).await;
            if self.live_leader().is_some_and(|now| now != leader) {
                return;
            }
        }
    }

    /// Sends a request to the presumed leader.
    pub(crate) async fn request(
        &self,
        to: NodeId,
        method: Method,
        body: Bytes,
        deadline: Duration,
    ) -> Result<PeerAnswer, RequestError> {
        let answer = tokio::select! {
            biased;
            answer = self.request_node(to, method, body, deadline) => answer,
            () = self.deposed(to), if method.needs_leader() => {
                Err(RequestError::Unknown(format!("node {to} lost the leadership")))
            }
        };
        self.learn(to, &answer);
        answer
    }

    /// Sends a request to a node, whether it leads or not.
    pub(crate) async fn request_node(
        &self,
        to: NodeId,
        method: Method,
        body: Bytes,
        deadline: Duration,
    ) -> Result<PeerAnswer, RequestError> {
        let call = PeerRequest {
            method,
            group: self.id,
            body,
            deadline,
        };
        let answered = self
            .peers
            .request(to, call)
            .await
            .map_err(|error| match error {
                TransportError::Unreachable(reason) => RequestError::Unreachable(reason),
                error @ TransportError::TooLarge { .. } => RequestError::Refused(PeerRefusal {
                    reason: Reason::Invalid.into(),
                    text: error.to_string(),
                    ..PeerRefusal::default()
                }),
                TransportError::Unknown(reason) | TransportError::Refused(reason) => {
                    RequestError::Unknown(reason)
                }
            })?;
        let answer = PeerAnswer::decode(answered)
            .map_err(|error| RequestError::Unknown(error.to_string()))?;
        match answer.refusal {
            Some(refusal) => Err(RequestError::Refused(refusal)),
            None => Ok(answer),
        }
    }

    /// Runs `attempt` against the leader until it succeeds, fails permanently, or time runs out. `may_try_again` decides
    /// whether it may be tried again.
    pub(crate) async fn until_led<T, E, F>(
        &self,
        deadline: Duration,
        no_leader: impl Fn() -> E,
        mut attempt: impl FnMut(NodeId, Duration) -> F,
        mut may_try_again: impl FnMut(&E) -> bool,
    ) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let began = Instant::now();
        let end = began + deadline;
        let has_time = || {
            Instant::now() < end && (began.elapsed() < WITHOUT_QUORUM_MAX || self.reaches_quorum())
        };
        loop {
            let leader = self.leader();
            let left = end.saturating_duration_since(Instant::now());
            let done = match leader {
                Some(leader) => attempt(leader, left).await,
                None => Err(no_leader()),
            };
            match done {
                Err(error) if may_try_again(&error) && has_time() => {
                    Box::pin(self.news(leader)).await;
                }
                done => return done,
            }
        }
    }
}

/// Puts a command into a group's log, on its leader; what applying it answered.
pub(crate) async fn propose(
    route: &Route,
    kind: EntryKind,
    payload: Bytes,
) -> Result<Bytes, GroupError> {
    let leader = route
        .leader()
        .ok_or(GroupError::NotLeader { leader: None })?;
    if leader == route.me {
        let group = route
            .group()
            .ok_or(GroupError::NotLeader { leader: None })?;
        return tokio::select! {
            applied = Box::pin(group.propose(kind, payload)) => Ok(applied?.answer),
            () = async { sleep(WITHOUT_QUORUM_MAX).await; group.out_of_contact().await } => Err(GroupError::Unknown),
        };
    }
    let proposal = PeerPropose {
        kind: u32::from(kind as u8),
        payload,
    };
    match route
        .request(
            leader,
            Method::Propose,
            Bytes::from(proposal.encode_to_vec()),
            PROPOSE_DEADLINE,
        )
        .await
    {
        Ok(answer) => Ok(answer.applied),
        Err(error) if error.is_elsewhere() => Err(GroupError::NotLeader { leader: None }),
        Err(_unknown) => Err(GroupError::Unknown),
    }
}
