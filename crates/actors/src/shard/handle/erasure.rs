//! Deletions as a shard and its readers see them.
//!
//! The committer deletes rows from the lake and then records that in the shard's log. From then on
//! streams read all events that were archived at that time from the lake, and the replicas purge them.
//!
//! A node may have missed the entry, so its knowledge is a lease: before it delivers events, it must have
//! asked the leader within the last [`ERASURE_LEASE`]. A deletion returns after that time.

use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use prost::Message as _;
use tokio::time::Instant;
use watershed_cluster::GroupError;
use watershed_schema::proto::{Archived, Erasure};
use watershed_schema::{EntryKind, NodeId, TenantId};
use watershed_supervision::boxed;

use super::ShardHandle;
use crate::Method;
use crate::shard::replica::{APPEND_DEADLINE, Erased, ReadError};
use crate::shard::route::propose;

/// The time for which a node relies on the leader's report of the last deletion.
pub(crate) const ERASURE_LEASE: Duration = Duration::from_secs(1);

type Report = Shared<BoxFuture<'static, Result<(), ReadError>>>;

/// The leader's reports, shared by all streams of a node.
#[derive(Default)]
pub(super) struct Lease {
    reported: Mutex<Erased>,
    /// The newest request, and when it was sent.
    request: Mutex<Option<(Instant, Report)>>,
}

impl ShardHandle {
    /// The last deletion as far as this node knows.
    #[must_use]
    pub fn known_erasure(&self) -> Erased {
        let applied = self.replica().map(|replica| replica.erased());
        applied.unwrap_or_default().max(*self.lease.reported.lock())
    }

    /// The last deletion. It is at least as new as every deletion that has returned.
    ///
    /// # Errors
    /// [`ReadError::NoLeader`] when leadership cannot be confirmed.
    #[boxed]
    pub async fn erasure(&self) -> Result<Erased, ReadError> {
        self.report().await?;
        Ok(self.known_erasure())
    }

    /// The request runs in a task of its own, because a stream whose client does not read is not polled.
    fn report(&self) -> Report {
        let mut request = self.lease.request.lock();
        if let Some((sent, report)) = &*request
            && sent.elapsed() < ERASURE_LEASE
        {
            return report.clone();
        }
        let (sent, shard) = (Instant::now(), self.clone());
        let task = tokio::spawn(async move {
            let attempt = |leader, left| shard.erasure_at(leader, left);
            let erased = shard.of_leader(attempt).await?;
            let mut reported = shard.lease.reported.lock();
            *reported = erased.max(*reported);
            Ok(())
        });
        let report = task.map(|joined| joined.unwrap_or(Err(ReadError::Stopped)));
        request.insert((sent, report.boxed().shared())).1.clone()
    }

    async fn erasure_at(&self, leader: NodeId, left: Duration) -> Result<Erased, ReadError> {
        if leader == self.route().me {
            let replica = self.at_home()?;
            replica.read_index().await?;
            return Ok(replica.erased());
        }
        let response = self.call(leader, Method::ReadIndex, Bytes::new(), left);
        Ok(response.await?.erased.map(Erased::from).unwrap_or_default())
    }

    /// Records that archived events of a tenant were deleted from the lake.
    pub(crate) async fn erase(&self, erasure: Erasure) -> Result<(), GroupError> {
        let entry = Archived {
            to_seq_exclusive: self.positions().archived().0,
            erasure: Some(erasure),
            ..Archived::default()
        };
        self.record(&entry).await
    }

    /// Records that retention has deleted archived events. No later query on any node returns them.
    ///
    /// # Errors
    /// When the shard has no leader.
    #[boxed]
    pub async fn record_lake_change(&self) -> Result<(), GroupError> {
        let entry = Archived {
            to_seq_exclusive: self.positions().archived().0,
            is_lake_changed: true,
            ..Archived::default()
        };
        self.record(&entry).await
    }

    async fn record(&self, entry: &Archived) -> Result<(), GroupError> {
        let (route, payload) = (self.route(), Bytes::from(entry.encode_to_vec()));
        let no_leader = || GroupError::NotLeader { leader: None };
        let attempt = |_, _| propose(route, EntryKind::Archived, payload.clone());
        let recorded = route.until_led(APPEND_DEADLINE, no_leader, attempt, |_| true);
        recorded.await.map(drop)
    }

    pub(crate) fn may_hold(&self, tenant: &TenantId) -> bool {
        let shards = self.route().view().routing.query_shards(tenant, None);
        shards.contains(&self.id())
    }
}
