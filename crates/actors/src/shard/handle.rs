//! A shard as seen from any node: its replica here where there is one, else a call to the node that leads.
//!
//! Ingestion, queries, subscribers and the committer use only this, so a node needs no replica to serve.

mod append;
mod coverage;
mod erasure;
mod expiry;
mod forward;
mod left;
mod mirror;
mod stale;
pub(crate) mod wire;

pub(crate) use erasure::ERASURE_LEASE;
pub use stale::StaleReplica;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::watch;
use watershed_cluster::GroupError;
use watershed_hot::{HotError, ScanRequest};
use watershed_schema::proto::peer_refusal::Reason;
use watershed_schema::proto::{
    BatchHeader, DeadLetter, PeerAnswer, PeerPage, PeerPositions, PeerTail,
};
use watershed_schema::{EntryKind, NodeId, Positions, Seq, ShardId, proto};
use watershed_supervision::boxed;

use self::append::KnownFences;
use self::coverage::LakeChange;
use self::erasure::Lease;
use self::forward::Forwards;
use self::mirror::Mirror;
use crate::Method;
use crate::shard::replica::dedupe::Dedupe;
use crate::shard::replica::machine::ACCEPTED;
use crate::shard::replica::{Page, READ_DEADLINE, ReadError, Replica, StagedFiles};
use crate::shard::route::{RequestError, Route, propose};

/// Longest wait of a poll for new events.
const TAIL_WAIT: Duration = Duration::from_secs(2);

/// A shard of the cluster. Cheap to clone.
#[derive(Clone)]
pub struct ShardHandle {
    id: ShardId,
    /// Shared: every stream has a handle for each of its shards.
    route: Arc<Route>,
    forwards: Arc<Forwards>,
    mirror: Arc<Mirror>,
    lease: Arc<Lease>,
    fences: Arc<KnownFences>,
    lake_change: Arc<Mutex<LakeChange>>,
}

impl std::fmt::Debug for ShardHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ShardHandle({})", self.id)
    }
}

impl ShardHandle {
    pub(crate) fn new(id: ShardId, route: Route, commit_wait: Duration) -> Self {
        let route = Arc::new(route);
        Self {
            id,
            forwards: Forwards::new(Arc::clone(&route), commit_wait),
            route,
            mirror: Mirror::new(),
            lease: Arc::default(),
            fences: Arc::default(),
            lake_change: Arc::default(),
        }
    }

    /// Its number.
    #[must_use]
    pub fn id(&self) -> ShardId {
        self.id
    }

    /// Its replica on this node, whatever state it is in.
    #[must_use]
    pub fn replica(&self) -> Option<Replica> {
        self.route.local.replica(self.id)
    }

    pub(crate) fn route(&self) -> &Route {
        &self.route
    }

    /// The replica to read: one that still catches up for the first time knows too little.
    pub(crate) fn here(&self) -> Option<Replica> {
        self.replica()
            .filter(|replica| replica.is_voter() && !replica.is_left_behind())
    }

    /// The replica that leads, if this node does.
    pub(crate) fn leading(&self) -> Option<Replica> {
        self.replica().filter(Replica::is_live_leader)
    }

    /// The last known positions.
    #[must_use]
    pub fn positions(&self) -> Positions {
        self.here()
            .map_or_else(|| self.mirror.positions(), |replica| replica.positions())
    }

    /// Watches the positions. A replica may be added or removed, so call this again periodically.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Positions> {
        if let Some(replica) = self.here() {
            return replica.watch();
        }
        let shard = self.clone();
        self.mirror.watch(move |after| {
            let shard = shard.clone();
            async move { shard.tail_elsewhere(after).await }
        })
    }

    /// The positions, confirmed by a quorum: a read up to the tail sees every earlier acknowledged append.
    ///
    /// # Errors
    /// [`ReadError::NoLeader`] when leadership cannot be confirmed.
    #[boxed]
    pub async fn read_index(&self) -> Result<Positions, ReadError> {
        self.of_leader(|leader, left| self.read_index_at(leader, left))
            .await
    }

    async fn read_index_at(&self, leader: NodeId, left: Duration) -> Result<Positions, ReadError> {
        if leader == self.route.me {
            let replica = self.at_home()?;
            let now = replica.read_index().await?;
            self.note_lake_change(Some(replica.lake_change()), replica.erased());
            return Ok(now);
        }
        let answer = self
            .call(leader, Method::ReadIndex, Bytes::new(), left)
            .await?;
        let reported = self.positions_of(answer.positions.as_ref())?;
        let erased = answer.erased.unwrap_or_default().into();
        self.note_lake_change(answer.lake_change.map(Into::into), erased);
        // Local reads must use the local trim point.
        if let Some(replica) = self.here()
            && let Some(applied) = replica
                .unless_left_behind(replica.applied(reported.tail()))
                .await
        {
            return applied.map(|_| replica.positions());
        }
        Ok(reported)
    }

    /// Committed events from `request.from_seq` on.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn read(&self, request: ScanRequest) -> Result<Page, ReadError> {
        if let Some(replica) = self.here()
            && let Some(page) = replica
                .unless_left_behind(replica.read(request.clone()))
                .await
            && !is_for_others(&replica, &page)
        {
            return page;
        }
        wire::page_of(Box::pin(self.scan_elsewhere(Method::Scan, &request)).await?)
    }

    /// A page that this node has in memory.
    pub(crate) fn read_recent(&self, request: ScanRequest) -> Option<Page> {
        self.here()?.read_recent(request)
    }

    /// Headers of committed batches that may match, with the number of their first event; no batch is opened.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn heads(&self, request: ScanRequest) -> Result<Vec<(Seq, BatchHeader)>, ReadError> {
        if let Some(replica) = self.here()
            && let Some(heads) = replica
                .unless_left_behind(replica.heads(request.clone()))
                .await
            && !is_for_others(&replica, &heads)
        {
            return heads;
        }
        Ok(wire::heads_of(
            self.scan_elsewhere(Method::Heads, &request).await?,
        ))
    }

    /// Whether its events are read on this node.
    #[must_use]
    pub fn is_here(&self) -> bool {
        self.here().is_some()
    }

    /// The leader, as far as this node knows.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.route.leader()
    }

    async fn scan_elsewhere(
        &self,
        method: Method,
        request: &ScanRequest,
    ) -> Result<PeerPage, ReadError> {
        let body = Bytes::from(wire::scan(request).encode_to_vec());
        let requested = |leader, left| self.call(leader, method, body.clone(), left);
        Ok(self.of_leader(requested).await?.page.unwrap_or_default())
    }

    /// The leader's positions, once it has more events or fences than `after`.
    async fn tail_elsewhere(&self, after: Positions) -> Result<Positions, ReadError> {
        let wait_ms = u32::try_from(TAIL_WAIT.as_millis()).unwrap_or(u32::MAX);
        let body = Bytes::from(
            PeerTail {
                after_seq: after.tail().0,
                after_generation: after.generation(),
                wait_ms,
            }
            .encode_to_vec(),
        );
        let requested = |leader, left| self.call(leader, Method::Tail, body.clone(), left);
        self.positions_of(self.of_leader(requested).await?.positions.as_ref())
    }

    /// The positions and the staged ranges, confirmed by a quorum.
    pub(crate) async fn staged(&self) -> Result<(Positions, Vec<StagedFiles>), ReadError> {
        self.of_leader(|leader, left| self.staged_at(leader, left))
            .await
    }

    async fn staged_at(
        &self,
        leader: NodeId,
        left: Duration,
    ) -> Result<(Positions, Vec<StagedFiles>), ReadError> {
        if leader == self.route.me {
            let replica = self.at_home()?;
            return Ok((replica.read_index().await?, replica.staged()));
        }
        let answer = self
            .call(leader, Method::Staged, Bytes::new(), left)
            .await?;
        let PeerAnswer {
            staged, positions, ..
        } = answer;
        Ok((
            self.positions_of(positions.as_ref())?,
            staged.into_iter().map(StagedFiles::from_proto).collect(),
        ))
    }

    /// Its dead letters, confirmed by a quorum.
    pub(crate) async fn dead_letters(&self) -> Result<Arc<Vec<DeadLetter>>, ReadError> {
        self.of_leader(|leader, left| self.dead_letters_at(leader, left))
            .await
    }

    async fn dead_letters_at(
        &self,
        leader: NodeId,
        left: Duration,
    ) -> Result<Arc<Vec<DeadLetter>>, ReadError> {
        if leader == self.route.me {
            let replica = self.at_home()?;
            replica.read_index().await?;
            return Ok(replica.dead_letters());
        }
        Ok(Arc::new(
            self.call(leader, Method::DeadLetters, Bytes::new(), left)
                .await?
                .dead_letters,
        ))
    }

    /// The remembered ids before `end`, which is not beyond the last [`Self::read_index`].
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn recent_ids(&self, end: Seq) -> Result<proto::RecentIds, ReadError> {
        if let Some(replica) = self.here()
            && replica.erased() >= self.erasure().await?
        {
            return Ok(Dedupe::for_backup(&replica.recent_ids(), end));
        }
        let attempt = |leader, left| self.call(leader, Method::RecentIds, Bytes::new(), left);
        let ids = self.of_leader(attempt).await?.ids.unwrap_or_default();
        Ok(Dedupe::for_backup(&ids, end))
    }

    /// Repeats a read until the leader answers it.
    async fn of_leader<T, F>(
        &self,
        attempt: impl FnMut(NodeId, Duration) -> F,
    ) -> Result<T, ReadError>
    where
        F: Future<Output = Result<T, ReadError>>,
    {
        let no_leader = || ReadError::NoLeader(format!("shard {} has not elected one", self.id));
        let is_alone = self.replica().is_some_and(|replica| replica.is_alone());
        let again = |error: &ReadError| matches!(error, ReadError::NoLeader(_)) && !is_alone;
        self.route
            .until_led(READ_DEADLINE, no_leader, attempt, again)
            .await
    }

    fn at_home(&self) -> Result<Replica, ReadError> {
        self.replica()
            .ok_or_else(|| ReadError::NoLeader("the replica was closed".to_owned()))
    }

    async fn call(
        &self,
        to: NodeId,
        method: Method,
        body: Bytes,
        left: Duration,
    ) -> Result<PeerAnswer, ReadError> {
        self.route
            .request(to, method, body, left)
            .await
            .map_err(of_read)
    }

    fn positions_of(&self, reported: Option<&PeerPositions>) -> Result<Positions, ReadError> {
        let reported = reported.and_then(wire::positions_of);
        let reported =
            reported.ok_or_else(|| ReadError::NoLeader("positions out of order".to_owned()))?;
        self.mirror.update(reported);
        Ok(reported)
    }

    /// Records a written range in the log. `false` if another range was recorded first.
    pub(crate) async fn stage(&self, range: &StagedFiles) -> Result<bool, GroupError> {
        self.propose(EntryKind::Staged, range.to_proto().encode_to_vec())
            .await
    }

    /// Records that a snapshot contains all earlier events; `false` if that was already recorded.
    pub(crate) async fn archived(
        &self,
        to_seq_exclusive: Seq,
        snapshot_id: i64,
    ) -> Result<bool, GroupError> {
        let archived = proto::Archived {
            to_seq_exclusive: to_seq_exclusive.0,
            snapshot_id,
            ..proto::Archived::default()
        };
        self.propose(EntryKind::Archived, archived.encode_to_vec())
            .await
    }

    /// Records a change of a dead letter. `false` if the log names another file by now.
    pub(crate) async fn change_dead_letter(
        &self,
        file: &str,
        now: Option<DeadLetter>,
    ) -> Result<bool, GroupError> {
        let change = proto::DeadLetterChange {
            file: file.to_owned(),
            now,
        };
        self.propose(EntryKind::DeadLetter, change.encode_to_vec())
            .await
    }

    async fn propose(&self, kind: EntryKind, payload: Vec<u8>) -> Result<bool, GroupError> {
        Ok(propose(&self.route, kind, Bytes::from(payload)).await? == ACCEPTED)
    }
}

/// Whether a read failed on a damaged file, and another replica can serve it.
fn is_for_others<T>(replica: &Replica, read: &Result<T, ReadError>) -> bool {
    let is_damage = |error: &HotError| matches!(error, HotError::Damaged(_) | HotError::Closed);
    matches!(read, Err(ReadError::Hot(error)) if is_damage(error)) && !replica.is_alone()
}

fn of_read(error: RequestError) -> ReadError {
    match error {
        RequestError::Refused(refusal) if refusal.reason() == Reason::Trimmed => {
            ReadError::Trimmed {
                first: Seq(refusal.first_seq),
            }
        }
        other => ReadError::NoLeader(other.to_string()),
    }
}
