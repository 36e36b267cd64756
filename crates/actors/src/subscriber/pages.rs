//! The log in small pages, so that a slow subscriber never holds a large batch.
//!
//! A stored batch can have 64 MiB. It is read once, cut into pages, and kept for a few seconds in a
//! cache that all subscribers share. Small batches at the tail come straight from the replica.
//!
//! A subscriber whose client does not read is not polled. Everything that holds a shared permit
//! therefore runs in a task of its own.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use watershed_hot::ScanRequest;
use watershed_memory::{MemoryBudget, Purpose, Reservation};
use watershed_schema::{EventBatch, Seq, ShardId, TenantId};
use watershed_supervision::essential;

use super::results::Results;
use crate::shard::ShardHandle;
use crate::shard::replica::{Page, ReadError};

/// The size that pages are cut to, and the size up to which a batch stays whole.
const PAGE_BYTES: usize = 192 << 10;
pub(super) const PAGE_BYTES_MAX: usize = 512 << 10;
const CACHE_BYTES_MAX: usize = 128 << 20;
const CACHE_TIME: Duration = Duration::from_secs(5);
/// The size of a read is known only afterwards, so the number of concurrent reads is limited.
const LOCAL_READS_MAX: usize = 2;
const REMOTE_READS_MAX: usize = 4;

/// Reads pages for the subscribers of a node. Clones share the cache.
#[derive(Clone, Debug)]
pub struct Pages(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    memory: MemoryBudget,
    cache_bytes_max: usize,
    cache: Mutex<Cache>,
    local_reads: Semaphore,
    remote_reads: Semaphore,
    results: Results,
}

/// The position from which a page has all events of the tenant.
type Key = (ShardId, TenantId, Seq);

#[derive(Debug)]
struct Cache {
    pages: BTreeMap<Key, Cached>,
    memory: Reservation,
    is_expiring: bool,
}

#[derive(Debug)]
struct Cached {
    page: Page,
    used_at: Instant,
}

impl Pages {
    /// A reader whose pages count against the streams' share of `memory`.
    #[must_use]
    pub fn new(memory: MemoryBudget) -> Self {
        Self(Arc::new(Inner {
            cache_bytes_max: CACHE_BYTES_MAX.min(memory.share_bytes(Purpose::Stream) / 4),
            cache: Mutex::new(Cache {
                pages: BTreeMap::new(),
                memory: memory.empty(Purpose::Stream),
                is_expiring: false,
            }),
            results: Results::new(&memory),
            memory,
            local_reads: Semaphore::new(LOCAL_READS_MAX),
            remote_reads: Semaphore::new(REMOTE_READS_MAX),
        }))
    }

    pub(super) fn memory(&self) -> &MemoryBudget {
        &self.0.memory
    }

    /// The results that its subscribers share.
    #[must_use]
    pub fn results(&self) -> &Results {
        &self.0.results
    }

    /// Runs a read of unknown size, from this node's disk or over the network, when few others run.
    ///
    /// # Errors
    /// [`ReadError::Stopped`] when the node stops.
    pub async fn limited<T: Send + 'static>(
        &self,
        is_local: bool,
        read: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, ReadError> {
        let inner = Arc::clone(&self.0);
        let read = Box::pin(read);
        let task = tokio::spawn(async move {
            let reads = if is_local {
                &inner.local_reads
            } else {
                &inner.remote_reads
            };
            let _permit = reads.acquire().await;
            read.await
        });
        AbortOnDropHandle::new(task)
            .await
            .map_err(|_ended| ReadError::Stopped)
    }

    /// The tenant's next events at or after `from`.
    pub(super) async fn read(
        &self,
        shard: &ShardHandle,
        tenant: &TenantId,
        from: Seq,
    ) -> Result<Page, ReadError> {
        let request = ScanRequest {
            tenant: Some(tenant.clone()),
            bytes_max: PAGE_BYTES,
            ..ScanRequest::from(from)
        };
        if let Some(page) = shard
            .read_recent(request)
            .filter(|page| bytes_of(page) <= PAGE_BYTES_MAX)
        {
            return Ok(page);
        }
        let key = (shard.id(), tenant.clone(), from);
        match self.cached(&key) {
            Some(page) => Ok(page),
            None => {
                self.limited(
                    shard.is_here(),
                    Box::pin(self.clone().load(shard.clone(), key)),
                )
                .await?
            }
        }
    }

    fn cached(&self, key: &Key) -> Option<Page> {
        let (shard, tenant, from) = key;
        let mut cache = self.0.cache.lock();
        let (_, cached) = cache
            .pages
            .range_mut(&(*shard, tenant.clone(), Seq(0))..=key)
            .next_back()?;
        (cached.page.next > *from).then(|| {
            cached.used_at = Instant::now();
            cached.page.clone()
        })
    }

    async fn load(self, shard: ShardHandle, key: Key) -> Result<Page, ReadError> {
        if let Some(page) = self.cached(&key) {
            return Ok(page);
        }
        let (id, tenant, mut from) = key;
        let request = ScanRequest {
            tenant: Some(tenant.clone()),
            ..ScanRequest::from(from)
        };
        let (whole, bytes_max) = (shard.read(request).await?, self.0.cache_bytes_max / 4);
        let pages = if bytes_of(&whole) <= PAGE_BYTES {
            vec![whole]
        } else {
            let cutting = tokio::task::spawn_blocking(move || cut(&whole, from, bytes_max));
            cutting.await.map_err(|_ended| ReadError::Stopped)?
        };
        let first = pages[0].clone();
        let mut cache = self.0.cache.lock();
        for page in pages {
            cache.insert(
                (id, tenant.clone(), std::mem::replace(&mut from, page.next)),
                page,
            );
        }
        while cache.memory.bytes() > self.0.cache_bytes_max {
            cache.remove_oldest_quarter();
        }
        if !std::mem::replace(&mut cache.is_expiring, true) {
            tokio::spawn(essential("subscriber-hub", self.clone().expire()));
        }
        Ok(first)
    }

    /// Runs until the cache is empty.
    async fn expire(self) {
        loop {
            let since = Instant::now();
            tokio::time::sleep(CACHE_TIME).await;
            let mut cache = self.0.cache.lock();
            cache.remove_until(since);
            if cache.pages.is_empty() {
                cache.is_expiring = false;
                return;
            }
        }
    }
}

impl Cache {
    fn insert(&mut self, key: Key, page: Page) {
        self.memory.force_grow(bytes_of(&page));
        if let Some(replaced) = self.pages.insert(
            key,
            Cached {
                page,
                used_at: Instant::now(),
            },
        ) {
            self.memory.shrink(bytes_of(&replaced.page));
        }
    }

    fn remove_oldest_quarter(&mut self) {
        let mut times: Vec<_> = self.pages.values().map(|cached| cached.used_at).collect();
        self.remove_until(*times.select_nth_unstable(self.pages.len() / 4).1);
    }

    fn remove_until(&mut self, time: Instant) {
        let removed = self
            .pages
            .extract_if(.., |_, cached| cached.used_at <= time);
        self.memory
            .shrink(removed.map(|(_, cached)| bytes_of(&cached.page)).sum());
    }
}

pub(super) fn bytes_of(page: &Page) -> usize {
    let batches = page
        .blocks
        .iter()
        .map(|(_, batch)| size_of::<EventBatch>() + batch.memory_bytes());
    size_of::<(Key, Cached)>() + batches.sum::<usize>()
}

/// Cuts a page into one or more consecutive ones that start at `from`, until they have `bytes_max`.
fn cut(whole: &Page, from: Seq, bytes_max: usize) -> Vec<Page> {
    let (mut pages, mut blocks) = (Vec::new(), Vec::new());
    let (mut page_bytes, mut total_bytes) = (0, 0);
    for (first, batch) in &whole.blocks {
        let rows = |seq: Seq| {
            usize::try_from(seq.0.saturating_sub(first.0))
                .unwrap_or(usize::MAX)
                .min(batch.len())
        };
        for (row, part) in parts(batch, rows(from)..rows(whole.next)) {
            let next = Seq(first.0 + row as u64);
            if !blocks.is_empty() && page_bytes + part.memory_bytes() > PAGE_BYTES {
                pages.push(Page {
                    blocks: std::mem::take(&mut blocks),
                    next,
                });
                total_bytes += std::mem::take(&mut page_bytes);
                if total_bytes >= bytes_max {
                    return pages;
                }
            }
            page_bytes += part.memory_bytes();
            blocks.push((next, part));
        }
    }
    pages.push(Page {
        blocks,
        next: whole.next,
    });
    pages
}

/// Small batches that cover `rows`, each with the index of its first row.
fn parts(
    batch: &Arc<EventBatch>,
    mut rows: Range<usize>,
) -> impl Iterator<Item = (usize, Arc<EventBatch>)> {
    std::iter::from_fn(move || {
        let first = rows.next()?;
        if batch.memory_bytes() <= PAGE_BYTES_MAX {
            rows.start = rows.end;
            return Some((0, Arc::clone(batch)));
        }
        let (mut indexes, mut bytes) = (vec![first], batch.row(first).bytes());
        while bytes < PAGE_BYTES
            && let Some(row) = rows.next()
        {
            bytes += batch.row(row).bytes();
            indexes.push(row);
        }
        let part = EventBatch::decode(
            batch.tenant().clone(),
            EventBatch::join(&[(batch, &indexes)]),
        );
        Some((
            first,
            Arc::new(part.expect("invariant: a part of a valid batch is valid")),
        ))
    })
}
