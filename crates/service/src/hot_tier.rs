//! The query's port to the hot tier, filled in with the shards of the cluster.

pub(crate) mod stale;

use std::time::Duration;

use async_trait::async_trait;
use watershed_actors::{Node, ReadError, ShardHandle};
use watershed_hot::ScanRequest;
use watershed_query::{
    Archived, HotHead, HotPage, HotRange, HotRequest, HotTier, HotTierError, HotTimeBounds,
};
use watershed_schema::proto::BatchHeader;
use watershed_schema::{Seq, ShardId, TenantId};

/// The shards, wherever they are.
#[derive(Clone)]
pub struct ClusterShards(pub Node);

impl std::fmt::Debug for ClusterShards {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ClusterShards({})", self.0.shards().len())
    }
}

#[async_trait]
impl HotTier for ClusterShards {
    async fn tails(
        &self,
        tenant: &TenantId,
        trace: Option<&str>,
    ) -> Result<Vec<HotRange>, HotTierError> {
        metrics::counter!("watershed_query_scans_total").increment(1);
        let unavailable = |error: ReadError| HotTierError::Unavailable(error.to_string());
        let routing = self.0.fresh_routing().await.map_err(unavailable)?;
        let homes = routing.query_shards(tenant, trace.map(str::as_bytes));
        let left = routing.left_shards(tenant);
        let tail = async |shard: &ShardHandle| {
            let range = shard.hot_range(left.get(&shard.id()).copied());
            let range = range.await.map_err(unavailable)?;
            Ok(HotRange {
                shard: shard.id(),
                trimmed: range.start,
                to: range.end,
            })
        };
        let shards = self
            .0
            .shards()
            .iter()
            .filter(|shard| homes.contains(&shard.id()));
        futures::future::try_join_all(shards.map(tail)).await
    }

    async fn page(&self, shard: ShardId, request: &HotRequest) -> Result<HotPage, HotTierError> {
        metrics::counter!("watershed_query_pages_total").increment(1);
        if let Some(pause) = pause() {
            tokio::time::sleep(pause).await;
        }
        let handle = self.shard(shard)?;
        let page = handle
            .unexpired(scan(request), |request| handle.read(request))
            .await
            .map_err(|error| unreadable(shard, error))?;
        Ok(HotPage {
            blocks: page.blocks,
            next: page.next,
        })
    }

    async fn heads(
        &self,
        shard: ShardId,
        request: &HotRequest,
    ) -> Result<Vec<HotHead>, HotTierError> {
        let handle = self.shard(shard)?;
        let heads = handle
            .unexpired(scan(request), |request| handle.heads(request))
            .await
            .map_err(|error| unreadable(shard, error))?;
        Ok(heads
            .iter()
            .map(|(first_seq, header)| head(*first_seq, header))
            .collect())
    }

    async fn time_bounds(
        &self,
        shard: ShardId,
        request: &HotRequest,
    ) -> Result<Vec<HotTimeBounds>, HotTierError> {
        let handle = self.shard(shard)?;
        let heads = handle
            .unexpired(scan(request), |request| handle.heads(request))
            .await
            .map_err(|error| unreadable(shard, error))?;
        Ok(heads
            .iter()
            .map(|(first_seq, header)| HotTimeBounds::of(*first_seq, header))
            .collect())
    }

    async fn covered_from(&self, shard: ShardId, request: &HotRequest) -> Option<Seq> {
        metrics::counter!("watershed_query_shard_checks_total").increment(1);
        self.shard(shard).ok()?.covered_from(scan(request)).await
    }

    fn left_shards(&self, tenant: &TenantId) -> Vec<ShardId> {
        self.0.routing().left_shards(tenant).into_keys().collect()
    }

    fn archived(&self, shard: ShardId) -> Option<Archived> {
        self.shard(shard).ok().map(|shard| Archived {
            below: shard.positions().archived(),
            changed: shard.lake_changed(),
        })
    }

    fn expired(&self, shard: ShardId) -> Seq {
        self.shard(shard)
            .map_or(Seq::FIRST, |shard| shard.positions().expired())
    }
}

impl ClusterShards {
    fn shard(&self, shard: ShardId) -> Result<&ShardHandle, HotTierError> {
        let handle = self.0.shards().get(usize::from(shard.0));
        handle.ok_or_else(|| HotTierError::Unavailable(format!("shard {shard} is not here")))
    }
}

/// A test may have each page take its time.
fn pause() -> Option<Duration> {
    watershed_supervision::fail_point!("hot_tier::page", |ms| ms?
        .parse()
        .ok()
        .map(Duration::from_millis));
    None
}

fn head(first_seq: Seq, header: &BatchHeader) -> HotHead {
    HotHead {
        first_seq,
        rows: header.rows,
        event_types: header.event_types,
    }
}

fn scan(request: &HotRequest) -> ScanRequest {
    ScanRequest {
        to_seq_exclusive: request.to_seq_exclusive,
        tenant: Some(request.tenant.clone()),
        min_ts_us: request.from_us,
        max_ts_us: request.to_us.map(|end| end.saturating_sub(1)),
        min_seen_us: request.seen_from_us,
        types: request.event_types,
        keys: request.keys.clone(),
        names: request.names.clone(),
        actors: request.actors.clone(),
        ..ScanRequest::from(request.from_seq)
    }
}

fn unreadable(shard: ShardId, error: ReadError) -> HotTierError {
    match error {
        ReadError::Trimmed { first } => HotTierError::Trimmed { shard, first },
        error => HotTierError::Unavailable(error.to_string()),
    }
}
