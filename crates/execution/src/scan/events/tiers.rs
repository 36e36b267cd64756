//! Divides a scan between the tiers: at the lake's watermark, or, if the lake fails and the hot tier
//! has every event that may match, in favour of the hot tier alone.
//!
//! The choice is made before the scan's first row, because a result cannot be taken back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, Shared, join_all};
use futures::{FutureExt as _, TryFutureExt as _};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use watershed_lake::integrity::archived_below;
use watershed_lake::storage::health;
use watershed_lake::{Freshness, Lake, LakeError, View};
use watershed_schema::{Column, Seq, ShardId, TenantId};
use watershed_supervision::boxed;

use super::Events;
use crate::hot::lake_changed;
use crate::runtime::{self, Scope};
use crate::scan::predicates::Predicates;
use crate::scan::{hot, lake};
use crate::{HotRange, HotTier, Optimization, QueryError};

/// The wait for the lake before a query tries to do without it, and the same while it is failing.
const PATIENCE: Duration = Duration::from_secs(2);
const PATIENCE_MIN: Duration = Duration::from_millis(100);
/// The archived events of a shard that a query reads from the hot tier to save requests.
pub const LAG_EVENTS_MAX: u64 = 50_000;

/// Snapshots that are late, or the reason why there are none.
pub(crate) type Pending = Shared<BoxFuture<'static, Result<View, Arc<LakeError>>>>;

impl Events {
    /// Hot tails first, the snapshots after: what is archived in between is in both and cut off by the watermark.
    /// With a `trace`, only the shards that may hold it.
    #[boxed]
    pub async fn pin(
        tenant: &TenantId,
        trace: Option<&str>,
        hot: &Arc<dyn HotTier>,
        lake: Option<&Lake>,
    ) -> Result<Self, QueryError> {
        let mut events = Self::empty(tenant, hot);
        events.tails = hot.tails(tenant, trace).await?;
        let Some(lake) = lake.cloned() else {
            return Ok(events.divided(None));
        };
        Scope::current().lake.get_or_init(|| lake.clone());
        let (tenant, wanted) = (tenant.clone(), events.freshness());
        events.lake_changed = wanted.since;
        let mut view = async move { lake.recent_view(&tenant, &wanted).await }.boxed();
        let pending = match promptly(&mut view).await {
            Some(Ok(view)) => return Ok(events.divided(Some(view))),
            Some(Err(error)) if error.is_retryable() && events.is_unarchived() => {
                return Ok(events.divided(None));
            }
            Some(Err(error)) if error.is_outage() => futures::future::err(error).boxed(),
            Some(Err(error)) => return Err(error.into()),
            // Other queries may wait for this load, so it continues while this one does not poll it.
            None => AbortOnDropHandle::new(tokio::spawn(view))
                .unwrap_or_else(|error| Err(LakeError::Unavailable(error.to_string())))
                .boxed(),
        };
        events.pending = Some(pending.map_err(Arc::new).boxed().shared());
        Ok(events)
    }

    fn freshness(&self) -> Freshness {
        let mut wanted = Freshness {
            since: self.tails.is_empty().then(Instant::now),
            ..Freshness::default()
        };
        for &HotRange { shard, trimmed, .. } in &self.tails {
            let archived = self
                .hot
                .archived(shard)
                .map_or(0, |archived| archived.below.0);
            wanted.watermark.insert(
                shard,
                trimmed.max(Seq(archived.saturating_sub(LAG_EVENTS_MAX))),
            );
            wanted.since = wanted.since.max(lake_changed(&*self.hot, shard));
        }
        wanted
    }

    fn is_unarchived(&self) -> bool {
        let mut archived = self.tails.iter().map(|tail| self.hot.archived(tail.shard));
        !self.tails.is_empty() && archived.all(|one| one.is_some_and(|one| one.below == Seq::FIRST))
    }

    fn divided(mut self, pinned: Option<View>) -> Self {
        (self.pinned, self.pending) = (pinned, None);
        self.ranges = self.hot_ranges(self.tails.iter().map(|tail| self.watermark(tail)));
        self
    }

    fn watermark(&self, tail: &HotRange) -> Seq {
        (self.pinned.as_ref()).map_or(Seq::FIRST, |view| {
            archived_below(&view.watermark, tail.shard)
        })
    }

    fn hot_ranges(&self, starts: impl IntoIterator<Item = Seq>) -> Vec<HotRange> {
        let ranges = self.tails.iter().zip(starts).map(|(tail, start)| HotRange {
            shard: tail.shard,
            trimmed: start.max(self.hot.expired(tail.shard)),
            to: tail.to.max(self.watermark(tail)),
        });
        ranges.filter(|range| range.trimmed < range.to).collect()
    }

    /// The hot tier alone, from a position for each of the `tails` on.
    pub fn hot_from(&self, starts: impl IntoIterator<Item = Seq>) -> Self {
        Self {
            pinned: None,
            pending: None,
            ..self.restricted(self.hot_ranges(starts), Vec::new())
        }
    }

    /// Waits for snapshots that are late.
    #[boxed]
    pub async fn with_lake(mut self) -> Result<Self, LakeError> {
        let Some(pending) = self.pending.take() else {
            return Ok(self);
        };
        Ok(self.divided(Some(pending.await.map_err(|error| error.to_unavailable())?)))
    }

    /// Restricts the events to hot ranges and files that have all rows that may match.
    #[boxed]
    pub async fn select(&self, predicates: &Predicates) -> Result<Self, QueryError> {
        let is_in_bucket = self
            .tables()
            .iter()
            .any(|table| table.requests_max().is_some());
        let mut starts = BTreeMap::new();
        if (is_in_bucket || self.pending.is_some())
            && self
                .covers(predicates, &self.hot.left_shards(&self.tenant), &mut starts)
                .await
        {
            if self.pending.is_none()
                && let Some(listed) = promptly(self.listed(predicates, true).boxed()).await
                && !listed.as_ref().is_err_and(LakeError::is_outage)
            {
                return Ok(listed?);
            }
            // The shards that the tenant has left are asked only now that the lake does not respond.
            if self.covers(predicates, &[], &mut starts).await {
                return Ok(self.hot_from(Vec::from_iter(
                    self.tails.iter().map(|tail| starts[&tail.shard]),
                )));
            }
        }
        Ok(self.listed(predicates, false).await?)
    }

    async fn listed(&self, predicates: &Predicates, probes: bool) -> Result<Self, LakeError> {
        let events = self.clone().with_lake().await?;
        let (filter, mut files) = (lake::file_filter(&self.tenant, predicates), Vec::new());
        for table in events.tables() {
            let mut of_table = table.files(&filter).await?;
            let any = &predicates.any_not_null;
            of_table.retain(|file| {
                let has = |column: &Column| !file.statistics.is_all_null(*column);
                let kind = file.statistics.only_value(Column::EventType);
                (any.is_empty() || any.iter().any(|all| all.iter().all(has)))
                    && !(predicates.other_types.iter()).any(|other| Some(other.as_str()) == kind)
            });
            if !predicates.persons.is_empty() && runtime::applies(Optimization::KeysFirst) {
                // In a file without anonymous ids, the person is the actor.
                let mut by_actor = filter.clone();
                by_actor
                    .ids
                    .push((Column::ActorId, predicates.persons.clone()));
                let found = table.files(&by_actor).await?;
                let found = BTreeSet::from_iter(found.iter().map(|file| &file.path));
                of_table.retain(|file| {
                    !file.statistics.is_all_null(Column::AnonymousId) || found.contains(&file.path)
                });
            }
            if probes {
                table.probe(&of_table).await?;
            }
            files.push(of_table);
        }
        Ok(Self {
            files: Some(files),
            ..events
        })
    }

    /// Whether the logs have every event that may match, apart from the `skipped` shards. Adds the
    /// positions from which they do, for the shards that are not in `starts` yet.
    async fn covers(
        &self,
        predicates: &Predicates,
        skipped: &[ShardId],
        starts: &mut BTreeMap<ShardId, Seq>,
    ) -> bool {
        let start = |tail: HotRange| async move {
            let request = hot::request(&self.tenant, predicates, &tail);
            Some((
                tail.shard,
                self.hot.covered_from(tail.shard, &request).await?,
            ))
        };
        let mut asked = self.tails.clone();
        asked.retain(|tail| !skipped.contains(&tail.shard) && !starts.contains_key(&tail.shard));
        let found = join_all(asked.into_iter().map(start)).await;
        starts.extend(found.iter().flatten().copied());
        !starts.is_empty() && !found.contains(&None)
    }
}

/// The result of a read of the lake, unless it takes too long.
async fn promptly<T>(mut read: impl Future<Output = T> + Unpin) -> Option<T> {
    let start = Instant::now();
    loop {
        let result = timeout(PATIENCE_MIN, &mut read).await.ok();
        if result.is_some() || health::is_failing() || start.elapsed() >= PATIENCE {
            return result;
        }
    }
}
