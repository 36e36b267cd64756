//! The hot tier of one query with `allow_stale`: the most advanced reachable replica of each shard.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use watershed_actors::{Node, StaleReplica};
use watershed_query::{Engine, HotHead, HotPage, HotRange, HotRequest, HotTier, HotTierError};
use watershed_schema::{Seq, ShardId, TenantId};

use super::{ClusterShards, head, scan, unreadable};

/// The engine for one query.
pub(crate) fn engine(engine: &Engine, node: &Node, allow_stale: bool) -> Engine {
    if !allow_stale {
        return engine.clone();
    }
    engine.clone().with_hot_tier(Arc::new(StaleShards {
        shards: ClusterShards(node.clone()),
        chosen: Mutex::default(),
    }))
}

#[derive(Debug)]
struct StaleShards {
    shards: ClusterShards,
    chosen: Mutex<BTreeMap<ShardId, StaleReplica>>,
}

impl StaleShards {
    fn replica(&self, shard: ShardId) -> Result<StaleReplica, HotTierError> {
        self.chosen.lock().get(&shard).cloned().ok_or_else(|| {
            HotTierError::Unavailable(format!("shard {shard} has no reachable replica"))
        })
    }
}

#[async_trait]
impl HotTier for StaleShards {
    async fn tails(
        &self,
        tenant: &TenantId,
        trace: Option<&str>,
    ) -> Result<Vec<HotRange>, HotTierError> {
        let node = &self.shards.0;
        let replicas = node.operator().reports().await.replicas;
        let mut ranges = Vec::new();
        for shard in node
            .routing()
            .query_shards(tenant, trace.map(str::as_bytes))
        {
            if let Some(replica) = StaleReplica::newest(self.shards.shard(shard)?, &replicas) {
                ranges.push(HotRange {
                    shard,
                    trimmed: replica.trimmed,
                    to: replica.tail,
                });
                self.chosen.lock().insert(shard, replica);
            }
        }
        Ok(ranges)
    }

    async fn page(&self, shard: ShardId, request: &HotRequest) -> Result<HotPage, HotTierError> {
        let (handle, replica) = (self.shards.shard(shard)?, self.replica(shard)?);
        let page = handle
            .unexpired(scan(request), |request| replica.read(request))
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
        let (handle, replica) = (self.shards.shard(shard)?, self.replica(shard)?);
        let heads = handle
            .unexpired(scan(request), |request| replica.heads(request))
            .await
            .map_err(|error| unreadable(shard, error))?;
        Ok(heads
            .iter()
            .map(|(first_seq, header)| head(*first_seq, header))
            .collect())
    }

    fn expired(&self, shard: ShardId) -> Seq {
        self.replica(shard)
            .map_or(Seq::FIRST, |replica| replica.expired)
    }
}
