//! All shards of the cluster, and the appends to them.
//!
//! After a change of the routing, a retry may belong to another shard than the first attempt. For as
//! long as the earlier shard remembers ids from before the change, it is asked for them first, and
//! for its part of the request. The rest is routed as one request, so that each attempt has the same parts.

mod split;

use std::collections::{BTreeMap, BTreeSet};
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
use crate::shard::replica::dedupe::requests;
use crate::shard::replica::{APPEND_DEADLINE, AppendError, Appended, Piece, ReadError};
use crate::shard::route::Route;
use crate::{Method, Permit};
use split::{rows_by_shard, split};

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
        let Some(shard) = history[0].layout.single().filter(|_| history.len() == 1) else {
            // Boxed, so that the task of a tenant with one shard is small.
            return Box::pin(self.route_parts(&history, generation, batch, permit)).await;
        };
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
    }

    async fn route_parts(
        &self,
        history: &[Period],
        generation: u64,
        mut batch: Arc<EventBatch>,
        permit: &Arc<Permit>,
    ) -> Result<Appended, AppendError> {
        let now = &history[history.len() - 1].layout;
        let mut total = Appended::default();
        loop {
            let known = self.known_elsewhere(history, &batch).await?;
            if known.is_empty() {
                break;
            }
            total.duplicates += known.len() as u64;
            let rest = (0..batch.len()).filter(|row| !known.contains(row));
            match batch.select(&Vec::from_iter(rest)) {
                Some(rest) => batch = Arc::new(rest),
                None => return Ok(total),
            }
        }
        let append = async |(part, (shard, batch)): (usize, (ShardId, Arc<EventBatch>))| {
            if part > 0 {
                watershed_supervision::hold("shards::before_later_parts").await;
            }
            let piece = Piece {
                batch,
                generation,
                permit: Arc::clone(permit),
            };
            self.get(shard).append(piece).await
        };
        let parts = split(now, Arc::clone(&batch)).into_iter().enumerate();
        let (mut done, mut fenced) = (Vec::new(), Vec::new());
        for result in join_all(parts.map(append)).await {
            match result {
                Err(AppendError::Rerouted { shard, generation }) => {
                    fenced.push((generation, shard));
                }
                other => done.push(other),
            }
        }
        if let Some(&(generation, shard)) = fenced.iter().max() {
            let parts = rows_by_shard(now, &batch);
            let mut rows =
                Vec::from_iter(fenced.iter().flat_map(|(_, shard)| &parts[shard]).copied());
            rows.sort_unstable();
            let rest = batch.select(&rows).expect("invariant: a part has events");
            done.push(self.reroute(shard, generation, rest.into(), permit).await);
        }
        for part in combine(done)? {
            total.events += part.events;
            total.duplicates += part.duplicates;
        }
        Ok(total)
    }

    /// Routes events again. An attempt before the fence may have stored them, so no failure is a refusal.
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

    /// The indexes of the events that an earlier generation has stored in another shard, or in another part.
    async fn known_elsewhere(
        &self,
        history: &[Period],
        batch: &EventBatch,
    ) -> Result<BTreeSet<usize>, AppendError> {
        watershed_supervision::fail_point!("shards::skip_earlier_owners", |_| Ok(BTreeSet::new()));
        let (mut lookups, mut now) = (BTreeMap::<ShardId, Lookup>::new(), None);
        for (earlier, next) in history.iter().zip(&history[1..]) {
            let may_remember = |shard: &ShardId| self.get(*shard).may_remember_before(next.since);
            if !earlier.layout.shards().iter().any(may_remember) {
                continue;
            }
            let now =
                now.get_or_insert_with(|| rows_by_shard(&history[history.len() - 1].layout, batch));
            for (shard, part) in rows_by_shard(&earlier.layout, batch) {
                let present = now.get(&shard).map_or(&[][..], Vec::as_slice);
                if part != present && may_remember(&shard) {
                    let lookup = lookups.entry(shard).or_default();
                    let moved = part
                        .iter()
                        .filter(|row| present.binary_search(row).is_err());
                    lookup.generation = next.since;
                    lookup.rows.extend(moved);
                    lookup.parts.push(part);
                }
            }
        }
        if lookups.is_empty() {
            return Ok(BTreeSet::new());
        }
        let ids = &batch
            .id_hashes()
            .expect("invariant: a batch was checked at birth");
        let look_up = async |(shard, lookup): (ShardId, Lookup)| {
            let hashes = lookup.hashes(ids);
            let known = self
                .get(shard)
                .known_ids(lookup.generation, &hashes)
                .await?;
            Ok(lookup.rows_of(&known))
        };
        let known = try_join_all(lookups.into_iter().map(look_up)).await?;
        Ok(known.into_iter().flatten().collect())
    }
}

/// The events and the earlier parts of a request that a shard may have.
#[derive(Default)]
struct Lookup {
    generation: u64,
    rows: Vec<usize>,
    parts: Vec<Vec<usize>>,
}

impl Lookup {
    fn hashes(&self, ids: &[u128]) -> Vec<u128> {
        let id = |row: &usize| ids[*row];
        let parts = (self.parts.iter()).map(|part| requests::hash(part.iter().map(id)));
        self.rows.iter().map(id).chain(parts).collect()
    }

    /// The rows of the hashes with these indexes.
    fn rows_of(&self, known: &[u32]) -> Vec<usize> {
        let all = Vec::from_iter(
            self.rows
                .chunks(1)
                .chain(self.parts.iter().map(Vec::as_slice)),
        );
        let known = known.iter().filter_map(|index| all.get(*index as usize));
        known.copied().flatten().copied().collect()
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
