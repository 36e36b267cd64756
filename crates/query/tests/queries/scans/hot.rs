//! A hot tier in memory that counts the batches read and can stall or be trimmed under a query.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::sync::watch;
use watershed_query::{
    HotHead, HotPage, HotRange, HotRequest, HotTier, HotTierError, HotTimeBounds,
};
use watershed_schema::proto::{PeerPartial, PeerStates};
use watershed_schema::{EventBatch, Seq, ShardId, TenantId};

use super::model::{Event, blocks};

type Blocks = Vec<(Seq, Arc<EventBatch>)>;

#[derive(Debug, Default)]
pub(crate) struct Hot {
    shards: Mutex<BTreeMap<ShardId, Blocks>>,
    /// Requests for pages so far.
    pub(crate) pages: watch::Sender<usize>,
    /// The one request that follows this many waits until this changes.
    pub(crate) stall_after: watch::Sender<Option<usize>>,
    /// Requests for pages of this shard wait.
    pub(crate) stalled_shard: watch::Sender<Option<ShardId>>,
    pub(crate) trimmed: Mutex<Option<Seq>>,
    pub(crate) batches_read: AtomicUsize,
}

fn tail(blocks: &Blocks) -> Seq {
    blocks.last().map_or(Seq::FIRST, |(first, batch)| {
        first.advanced_by(batch.header().rows)
    })
}

impl Hot {
    pub(crate) fn push(&self, shard: ShardId, events: &[Event]) {
        let mut shards = self.shards.lock();
        let log = shards.entry(shard).or_default();
        log.extend(blocks(events, tail(log)));
    }

    fn matching(&self, shard: ShardId, request: &HotRequest) -> Result<Blocks, HotTierError> {
        if let Some(first) = self
            .trimmed
            .lock()
            .filter(|first| request.from_seq < *first)
        {
            return Err(HotTierError::Trimmed { shard, first });
        }
        let mut blocks = self.shards.lock()[&shard].clone();
        blocks.retain(|(first, batch)| {
            let header = batch.header();
            *batch.tenant() == request.tenant
                && *first < request.to_seq_exclusive
                && first.advanced_by(header.rows) > request.from_seq
                && request
                    .from_us
                    .is_none_or(|from| from <= header.max_timestamp_us)
                && request.to_us.is_none_or(|to| header.min_timestamp_us < to)
        });
        Ok(blocks)
    }
}

#[async_trait]
impl HotTier for Hot {
    async fn tails(&self, _: &TenantId, _: Option<&str>) -> Result<Vec<HotRange>, HotTierError> {
        let trimmed = self.trimmed.lock().unwrap_or(Seq::FIRST);
        let shards = self.shards.lock();
        Ok(shards
            .iter()
            .map(|(shard, log)| HotRange {
                shard: *shard,
                trimmed,
                to: tail(log),
            })
            .collect())
    }

    async fn page(&self, shard: ShardId, request: &HotRequest) -> Result<HotPage, HotTierError> {
        let mut stalled = self.stalled_shard.subscribe();
        stalled
            .wait_for(|stalled| *stalled != Some(shard))
            .await
            .expect("is open");
        self.pages.send_modify(|pages| *pages += 1);
        let (number, mut stall) = (*self.pages.borrow(), self.stall_after.subscribe());
        stall
            .wait_for(|after| *after != Some(number - 1))
            .await
            .expect("is open");
        let blocks = self.matching(shard, request)?;
        self.batches_read.fetch_add(blocks.len(), Ordering::Relaxed);
        Ok(HotPage {
            blocks,
            next: request.to_seq_exclusive,
        })
    }

    async fn time_bounds(
        &self,
        shard: ShardId,
        request: &HotRequest,
    ) -> Result<Vec<HotTimeBounds>, HotTierError> {
        let blocks = self.matching(shard, request)?;
        Ok(blocks
            .iter()
            .map(|(first, batch)| HotTimeBounds::of(*first, batch.header()))
            .collect())
    }

    async fn heads(&self, _: ShardId, _: &HotRequest) -> Result<Vec<HotHead>, HotTierError> {
        unreachable!("no test counts hot events")
    }

    fn is_here(&self, _: ShardId) -> bool {
        true
    }

    async fn states(&self, _: ShardId, _: &PeerPartial) -> Result<PeerStates, HotTierError> {
        unreachable!("all shards are local")
    }
}
