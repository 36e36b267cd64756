//! A hot tier in memory. It counts its reads, and can stall or be trimmed.

#![allow(dead_code, reason = "not every user needs all of it")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::sync::watch;
use uuid::Uuid;
use watershed_lake::{CommitRequest, Lake, Rows, Staged, StagedRange};
use watershed_query::{
    HotHead, HotPage, HotRange, HotRequest, HotTier, HotTierError, HotTimeBounds,
};
use watershed_schema::{Epoch, EventBatch, Seq, ShardId, TenantId};

type Blocks = Vec<(Seq, Arc<EventBatch>)>;

/// The default has no shards, as if all events were archived.
#[derive(Debug, Default)]
pub(crate) struct Hot {
    shards: Mutex<BTreeMap<ShardId, Blocks>>,
    /// Requests for pages so far. A page has at most one batch.
    pub(crate) pages: watch::Sender<usize>,
    /// The one request that follows this many waits until this changes.
    pub(crate) stall_after: watch::Sender<Option<usize>>,
    /// Requests for pages of this shard wait.
    pub(crate) stalled_shard: watch::Sender<Option<ShardId>>,
    pub(crate) trimmed: Mutex<Option<Seq>>,
    pub(crate) batches_read: AtomicUsize,
}

fn end((first, batch): &(Seq, Arc<EventBatch>)) -> Seq {
    first.advanced_by(batch.header().rows)
}

fn tail(blocks: &Blocks) -> Seq {
    blocks.last().map_or(Seq::FIRST, end)
}

impl Hot {
    pub(crate) fn with_shards(count: u16) -> Self {
        let shards = (0..count).map(|shard| (ShardId(shard), Vec::new()));
        Self {
            shards: Mutex::new(shards.collect()),
            ..Self::default()
        }
    }

    pub(crate) fn push(&self, shard: ShardId, batch: Arc<EventBatch>) {
        let mut shards = self.shards.lock();
        let log = shards.entry(shard).or_default();
        log.push((tail(log), batch));
    }

    pub(crate) fn tail(&self, shard: ShardId) -> Seq {
        tail(&self.shards.lock()[&shard])
    }

    pub(crate) fn page_count(&self) -> usize {
        *self.pages.borrow()
    }

    /// Commits the events below these positions that the lake does not have.
    pub(crate) async fn archive(&self, lake: &Lake, ends: &[(ShardId, Seq)]) {
        let (known, mut ranges) = (lake.watermark().await.expect("reads"), Vec::new());
        for &(shard, to_seq) in ends {
            let from_seq = known.get(&shard).copied().unwrap_or(Seq::FIRST);
            if from_seq < to_seq {
                let blocks = self.shards.lock()[&shard].clone();
                let rows = Rows {
                    shard,
                    from_seq,
                    to_seq,
                    blocks,
                };
                let files = lake.write(&rows, Epoch(1)).await.expect("writes");
                ranges.push(StagedRange {
                    shard,
                    from_seq,
                    to_seq,
                    files,
                });
            }
        }
        let request = CommitRequest {
            ranges,
            replayed: Staged::default(),
            epoch: Epoch(1),
            commit_id: Uuid::now_v7(),
        };
        lake.commit(&request).await.expect("commits");
    }

    fn matching(
        &self,
        shard: ShardId,
        request: &HotRequest,
        limit: usize,
    ) -> Result<Blocks, HotTierError> {
        if let Some(first) = self
            .trimmed
            .lock()
            .filter(|first| request.from_seq < *first)
        {
            return Err(HotTierError::Trimmed { shard, first });
        }
        let shards = self.shards.lock();
        let passed = shards[&shard].partition_point(|block| end(block) <= request.from_seq);
        let blocks = shards[&shard][passed..].iter().filter(|(first, batch)| {
            let header = batch.header();
            *first < request.to_seq_exclusive
                && *batch.tenant() == request.tenant
                && request
                    .from_us
                    .is_none_or(|from| from <= header.max_timestamp_us)
                && request.to_us.is_none_or(|to| header.min_timestamp_us < to)
        });
        Ok(blocks.take(limit).cloned().collect())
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
        tokio::task::yield_now().await;
        let mut blocks = self.matching(shard, request, 2)?;
        let next = blocks
            .get(1)
            .map_or(request.to_seq_exclusive, |(first, _)| *first);
        blocks.truncate(1);
        self.batches_read.fetch_add(blocks.len(), Ordering::Relaxed);
        Ok(HotPage { blocks, next })
    }

    async fn time_bounds(
        &self,
        shard: ShardId,
        request: &HotRequest,
    ) -> Result<Vec<HotTimeBounds>, HotTierError> {
        let blocks = self.matching(shard, request, usize::MAX)?;
        Ok(blocks
            .iter()
            .map(|(first, batch)| HotTimeBounds::of(*first, batch.header()))
            .collect())
    }

    async fn heads(
        &self,
        shard: ShardId,
        request: &HotRequest,
    ) -> Result<Vec<HotHead>, HotTierError> {
        let blocks = self.matching(shard, request, usize::MAX)?.into_iter();
        let heads = blocks.map(|(first_seq, batch)| HotHead {
            first_seq,
            rows: batch.header().rows,
            event_types: batch.header().event_types,
        });
        Ok(heads.collect())
    }
}
