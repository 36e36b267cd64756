//! All shards of the cluster, and the appends to them.
//!
//! After a change of the routing, a retry may belong to another shard than the first attempt. For as
//! long as the earlier shard remembers ids from before the change, it is asked for them first.

mod split;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join, join_all, try_join_all};
use tokio::sync::watch;
use watershed_cluster::{ControlView, Period, Routing};
use watershed_schema::limits::SHARDS_MAX;
use watershed_schema::{EventBatch, GroupId, ShardId, TenantId};

use crate::common::appending::Appending;
use crate::control::ControlHandle;
use crate::shard::ShardHandle;
use crate::shard::opening::Opening;
use crate::shard::replica::{APPEND_DEADLINE, AppendError, Appended, Piece, ReadError};
use crate::shard::route::Route;
use crate::{Method, Permit};
use split::{owners, split};

const READY_AGAIN: Duration = Duration::from_millis(100);

/// The shards of the cluster and the way to them. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Shards(Arc<Inner>);

struct Inner {
    control: ControlHandle,
    view: watch::Receiver<Arc<ControlView>>,
    /// For every shard that the cluster can ever have, so that none is added later.
    handles: Vec<ShardHandle>,
    /// The highest fence that this node has caught up with. After a recovery the control log may lack its generation.
    fence: AtomicU64,
}

impl Shards {
    pub(crate) fn new(opening: &Opening, control: &ControlHandle) -> Self {
        let handle = |shard| {
            let (local, peers) = (opening.local.clone(), Arc::clone(&opening.peers));
            let route = Route::new(GroupId::of_shard(shard), local, peers, control.watch());
            ShardHandle::new(shard, route, opening.commit_wait)
        };
        Self(Arc::new(Inner {
            control: control.clone(),
            view: control.watch(),
            handles: (0..SHARDS_MAX).map(ShardId).map(handle).collect(),
            fence: AtomicU64::new(0),
        }))
    }

    /// The shards in use, by number. A later call may return more.
    pub(crate) fn all(&self) -> &[ShardHandle] {
        &self.0.handles[..self.0.view.borrow().routing.shards().into()]
    }

    pub(crate) fn get(&self, shard: ShardId) -> &ShardHandle {
        &self.0.handles[usize::from(shard.0)]
    }

    /// The routing as this node knows it, and the last generation that it covers.
    pub(crate) fn routing(&self) -> (Arc<Routing>, u64) {
        // In this order: the fence is raised after the view.
        let fence = self.0.fence.load(Ordering::Acquire);
        let routing = Arc::clone(&self.0.view.borrow().routing);
        let generation = routing.generation().max(fence);
        (routing, generation)
    }

    /// Waits until [`Self::routing`] covers the generation of a fence.
    pub(crate) async fn catch_up(&self, generation: u64) -> Result<(), ReadError> {
        if self.routing().1 < generation {
            let fresh = self.0.control.fresh_routing().await;
            fresh.map_err(|error| ReadError::NoLeader(error.to_string()))?;
            self.0.fence.fetch_max(generation, Ordering::Release);
        }
        Ok(())
    }

    /// Waits until every shard has a leader and what is committed is applied here: a resume token must not be ahead.
    pub(crate) async fn ready(&self) {
        for shard in self.all() {
            while let Err(error) = shard.read_index().await {
                tracing::debug!(shard = %shard.id(), %error, "waiting for the shard");
                tokio::time::sleep(READY_AGAIN).await;
            }
        }
    }

    pub(crate) fn appending(&self) -> &Appending {
        self.0.control.route().local.appending()
    }

    /// Waits for the tenant's requests that any node is appending. Those of a failed node come again as new ones.
    pub(crate) async fn finish_appends(&self, tenant: &TenantId) {
        let (route, view) = (self.0.control.route(), self.0.control.view());
        let body = Bytes::copy_from_slice(tenant.as_str().as_bytes());
        let others = view.current_nodes().map(|(id, _)| id);
        let others = Vec::from_iter(others.filter(|id| *id != route.me && route.is_reachable(*id)));
        let ask = |id| route.request_node(id, Method::FinishAppends, body.clone(), APPEND_DEADLINE);
        let others = join_all(others.into_iter().map(ask));
        join(self.appending().finished(tenant), others).await;
    }

    pub(crate) async fn append(
        &self,
        batch: EventBatch,
        permit: Arc<Permit>,
    ) -> Result<Appended, AppendError> {
        let tenant = batch.tenant().clone();
        let appended = self.route(Arc::new(batch), &permit).await?;
        self.0
            .control
            .route()
            .local
            .rates()
            .add(&tenant, appended.events);
        Ok(appended)
    }

    async fn route(
        &self,
        batch: Arc<EventBatch>,
        permit: &Arc<Permit>,
    ) -> Result<Appended, AppendError> {
        let (routing, generation) = self.routing();
        let history = routing.history(batch.tenant());
        let now = &history[history.len() - 1].layout;
        let known = self.known_elsewhere(&history, &batch).await?;
        let append = async |(part, (shard, batch)): (usize, (ShardId, Arc<EventBatch>))| {
            if part > 0 {
                watershed_supervision::hold("shards::before_later_parts").await;
            }
            let piece = Piece {
                batch: Arc::clone(&batch),
                generation,
                permit: Arc::clone(permit),
            };
            match self.get(shard).append(piece).await {
                Err(AppendError::Rerouted { generation, .. }) => {
                    self.reroute(shard, generation, batch, permit).await
                }
                done => done,
            }
        };
        let parts = split(now, batch, &known).into_iter().enumerate();
        let done = combine(join_all(parts.map(append)).await)?;
        let sum = |field: fn(&Appended) -> u64| done.iter().map(field).sum::<u64>();
        Ok(Appended {
            events: sum(|one| one.events),
            duplicates: sum(|one| one.duplicates) + known.len() as u64,
        })
    }

    /// Routes a part again. An attempt before the fence may have stored it, so no failure is a refusal.
    fn reroute<'a>(
        &'a self,
        shard: ShardId,
        generation: u64,
        batch: Arc<EventBatch>,
        permit: &'a Arc<Permit>,
    ) -> futures::future::BoxFuture<'a, Result<Appended, AppendError>> {
        let unknown = move |reason| AppendError::Unknown { shard, reason };
        Box::pin(async move {
            let caught_up = self.catch_up(generation).await;
            caught_up.map_err(|error| unknown(format!("the routing has changed: {error}")))?;
            self.route(batch, permit)
                .await
                .map_err(|error| unknown(error.to_string()))
        })
    }

    /// The sorted indexes of the events that an earlier generation has stored in another shard.
    async fn known_elsewhere(
        &self,
        history: &[Period],
        batch: &EventBatch,
    ) -> Result<Vec<usize>, AppendError> {
        watershed_supervision::fail_point!("shards::skip_earlier_owners", |_| Ok(Vec::new()));
        let (mut asks, mut now) = (BTreeMap::<ShardId, (u64, Vec<usize>)>::new(), None);
        for (earlier, next) in history.iter().zip(&history[1..]) {
            let may_remember = |shard: &ShardId| self.get(*shard).may_remember_before(next.since);
            if !earlier.layout.shards().iter().any(may_remember) {
                continue;
            }
            let now: &Vec<_> =
                now.get_or_insert_with(|| owners(&history[history.len() - 1].layout, batch));
            for (row, shard) in owners(&earlier.layout, batch).into_iter().enumerate() {
                if shard != now[row] && may_remember(&shard) {
                    let (generation, rows) = asks.entry(shard).or_default();
                    *generation = next.since;
                    rows.push(row);
                }
            }
        }
        if asks.is_empty() {
            return Ok(Vec::new());
        }
        let ids = &batch
            .id_hashes()
            .expect("invariant: a batch was checked at birth");
        let ask = async |(shard, (generation, rows)): (ShardId, (u64, Vec<usize>))| {
            let of_rows = Vec::from_iter(rows.iter().map(|row| ids[*row]));
            let known = self.get(shard).known_ids(generation, &of_rows).await?;
            Ok(Vec::from_iter(
                known
                    .into_iter()
                    .filter_map(|index| rows.get(index as usize).copied()),
            ))
        };
        let mut known = try_join_all(asks.into_iter().map(ask)).await?.concat();
        known.sort_unstable();
        known.dedup();
        Ok(known)
    }
}

/// A refusal promises that nothing was written, so it holds only if every shard refused its part.
fn combine(parts: Vec<Result<Appended, AppendError>>) -> Result<Vec<Appended>, AppendError> {
    let may_be_written = parts.iter().any(|part| {
        matches!(
            part,
            Ok(_)
                | Err(AppendError::Unknown { .. }
                    | AppendError::NotLeader { .. }
                    | AppendError::Stopped { .. })
        )
    });
    let combined: Result<_, _> = parts.into_iter().collect();
    combined.map_err(|error| match error {
        AppendError::DiskFull { shard, .. }
        | AppendError::Busy { shard, .. }
        | AppendError::ArchiveBehind { shard, .. }
            if may_be_written =>
        {
            let reason = format!(
                "{error}; other shards may have stored their part, so send the same request again"
            );
            AppendError::Unknown { shard, reason }
        }
        other => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn append_that_one_shard_stored_is_not_reported_as_refused() {
        let full = AppendError::DiskFull {
            shard: ShardId(1),
            retry_after: Default::default(),
        };
        assert_eq!(
            combine(vec![Err(full.clone()), Err(full.clone())]).unwrap_err(),
            full
        );
        let partial = combine(vec![Err(full), Ok(Appended::default())]);
        assert!(matches!(partial, Err(AppendError::Unknown { .. })));
    }
}
