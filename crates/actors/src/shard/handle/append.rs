//! The requests to a shard's actor, from any node: appends and fences.

use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message as _;
use watershed_cluster::{FORWARDS_REVISION, Role};
use watershed_schema::proto::peer_refusal::Reason;
use watershed_schema::proto::{PeerAppend, PeerFence, PeerFenced};
use watershed_schema::{NodeId, Seq};
use watershed_supervision::boxed;

use super::ShardHandle;
use crate::Method;
use crate::shard::pace::SMALL_BYTES_MAX;
use crate::shard::replica::fences::Fences;
use crate::shard::replica::{APPEND_DEADLINE, AppendError, Appended, Piece, ReadError, Replica};
use crate::shard::route::RequestError;

/// The facts about a shard's fences that its leaders have reported. They never become false.
#[derive(Default)]
pub(super) struct KnownFences {
    fences: Mutex<Fences>,
    /// The shard remembers no id of an earlier generation.
    oldest_generation: AtomicU64,
    /// No event of an earlier generation is in the log or in a dead letter.
    pub(super) emptied_generation: AtomicU64,
}

impl ShardHandle {
    /// Appends on the leader, wherever it is; returns when the events are committed. Only `Unknown`
    /// and `Rerouted` may follow an attempt that wrote something.
    pub(crate) async fn append(&self, piece: Piece) -> Result<Appended, AppendError> {
        self.at_leader(|leader, left| self.append_at(leader, piece.clone(), left))
            .await
    }

    async fn append_at(
        &self,
        leader: NodeId,
        piece: Piece,
        left: Duration,
    ) -> Result<Appended, AppendError> {
        if leader == self.route().me {
            return Ok(self.local()?.append(piece.into()).await?[0]);
        }
        // Boxed, because the future of each append is moved several times.
        Box::pin(self.forward(leader, piece, left)).await
    }

    async fn forward(
        &self,
        leader: NodeId,
        piece: Piece,
        left: Duration,
    ) -> Result<Appended, AppendError> {
        if piece.batch.body().len() <= SMALL_BYTES_MAX
            && self.route().view().minimum.revision >= FORWARDS_REVISION
        {
            let appended = self.forwards.append(leader, piece, left).await;
            return appended.map_err(|error| self.not_appended(error));
        }
        metrics::counter!("watershed_forwards_total").increment(1);
        let append = PeerAppend {
            batch: Some(piece.batch.seal()),
            generation: piece.generation,
        };
        let request =
            self.route()
                .request(leader, Method::Append, append.encode_to_vec().into(), left);
        let answer = request.await.map_err(|error| self.not_appended(error))?;
        Ok(Appended {
            events: answer.events,
            duplicates: answer.duplicates,
        })
    }

    /// Whether a retry of an event from before this generation may still have to be looked up here.
    pub(crate) fn may_remember_before(&self, generation: u64) -> bool {
        self.fences.oldest_generation.load(Ordering::Relaxed) < generation
    }

    /// Ends the appends of earlier generations, and returns the indexes of the ids and requests that the shard has.
    pub(crate) async fn known_ids(
        &self,
        generation: u64,
        ids: &[u128],
    ) -> Result<Vec<u32>, AppendError> {
        let ids = Vec::from_iter(ids.iter().flat_map(|id| id.to_le_bytes())).into();
        Ok(self.fence(&PeerFence { generation, ids }).await?.known)
    }

    /// The position at which a generation starts. If it has not started here yet, it starts now.
    ///
    /// # Errors
    /// [`ReadError::NoLeader`].
    #[boxed]
    pub async fn start_of(&self, generation: u64) -> Result<Seq, ReadError> {
        let known = || self.fences.fences.lock().start_of(generation);
        if known().is_none() {
            let fence = PeerFence {
                generation,
                ..PeerFence::default()
            };
            let fenced = self.fence(&fence).await;
            fenced.map_err(|error| ReadError::NoLeader(error.to_string()))?;
        }
        known().ok_or_else(|| ReadError::NoLeader(format!("shard {} reports no fence", self.id())))
    }

    async fn fence(&self, fence: &PeerFence) -> Result<PeerFenced, AppendError> {
        let attempt = |leader, left| async move {
            if leader == self.route().me {
                return self.local()?.fence(fence).await;
            }
            let request =
                self.route()
                    .request(leader, Method::Fence, fence.encode_to_vec().into(), left);
            let answer = request.await.map_err(|error| self.not_appended(error))?;
            Ok(answer.fenced.unwrap_or_default())
        };
        let fenced = self.at_leader(attempt).await?;
        self.fences
            .oldest_generation
            .fetch_max(fenced.oldest_generation, Ordering::Relaxed);
        let mut known = self.fences.fences.lock();
        for fence in &fenced.fences {
            known.add(fence.generation, Seq(fence.seq));
        }
        Ok(fenced)
    }

    /// Repeats a request until the leader answers it; after an unknown outcome too, because both are idempotent.
    async fn at_leader<T, F>(
        &self,
        attempt: impl FnMut(NodeId, Duration) -> F,
    ) -> Result<T, AppendError>
    where
        F: Future<Output = Result<T, AppendError>>,
    {
        let mut may_be_written = false;
        let retry = |error: &AppendError| {
            may_be_written |= matches!(error, AppendError::Unknown { .. });
            matches!(
                error,
                AppendError::NotLeader { .. }
                    | AppendError::Stopped { .. }
                    | AppendError::Unknown { .. }
            ) && !self.replica().is_some_and(|replica| replica.is_alone())
        };
        let done = self
            .route()
            .until_led(APPEND_DEADLINE, || self.no_leader(), attempt, retry)
            .await;
        done.map_err(|error| match error {
            AppendError::Unknown { .. } | AppendError::Rerouted { .. } => error,
            // The other errors promise that nothing was written.
            _ if may_be_written => AppendError::Unknown {
                shard: self.id(),
                reason: error.to_string(),
            },
            _ => error,
        })
    }

    fn no_leader(&self) -> AppendError {
        let shard = self.id();
        match self.replica().map(|replica| replica.status().role) {
            Some(Role::Stopped) => AppendError::Stopped { shard },
            _ => AppendError::NotLeader {
                shard,
                leader: None,
            },
        }
    }

    fn local(&self) -> Result<Replica, AppendError> {
        self.replica().ok_or_else(|| self.no_leader())
    }

    fn not_appended(&self, error: RequestError) -> AppendError {
        let shard = self.id();
        let RequestError::Refused(refusal) = error else {
            let reason = error.to_string();
            return if error.is_elsewhere() {
                self.no_leader()
            } else {
                AppendError::Unknown { shard, reason }
            };
        };
        let retry_after = Duration::from_millis(refusal.retry_after_ms);
        match refusal.reason() {
            Reason::NotLeader => AppendError::NotLeader {
                shard,
                leader: Some(NodeId(refusal.leader)).filter(|leader| leader.0 > 0),
            },
            Reason::Busy => AppendError::Busy {
                shard,
                reason: refusal.text,
                retry_after,
            },
            Reason::DiskFull => AppendError::DiskFull { shard, retry_after },
            Reason::Rerouted => AppendError::Rerouted {
                shard,
                generation: refusal.generation,
            },
            Reason::Stopped => AppendError::Stopped { shard },
            Reason::Unspecified | Reason::Unknown | Reason::Invalid | Reason::Trimmed => {
                AppendError::Unknown {
                    shard,
                    reason: refusal.text,
                }
            }
        }
    }
}
