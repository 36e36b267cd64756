//! The indexes and maps in memory, by the names of their files, which never change.
//!
//! They have a reservation in the memory budget. A file is loaded once, by a task of its own, so a
//! request that cannot wait leaves it to the next.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared, ready};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use watershed_access::Refusal;
use watershed_lake::Lake;
use watershed_memory::{MemoryBudget, Purpose, Reservation};
use watershed_schema::TenantId;
use watershed_sourcemaps::{Index, Map};

use super::store;

/// The cache has this part of the memory budget.
const BUDGET_DIVISOR: usize = 8;
/// The memory of a decoded index, as a multiple of its JSON.
const INDEX_FACTOR: usize = 4;
const LOADS_MAX: usize = 4;
/// A file that could not be loaded is tried again after this time.
const FAILURE_AGE: Duration = Duration::from_secs(10);
/// A file that is not used for this time is dropped, so that deleted code does not stay.
const IDLE_MAX: Duration = Duration::from_secs(3_600);

pub(crate) enum Content {
    Index(Index),
    Map(Map),
}

pub(crate) struct Loaded {
    pub(crate) content: Content,
    memory: Reservation,
}

impl Loaded {
    pub(super) fn bytes(&self) -> usize {
        self.memory.bytes()
    }
}

/// Ends with `None` if the file cannot be used.
pub(super) type Loading = Shared<BoxFuture<'static, Option<Arc<Loaded>>>>;

struct Slot {
    loading: Loading,
    started: Instant,
    used: Instant,
}

impl Slot {
    fn bytes(&self) -> usize {
        self.loading
            .peek()
            .and_then(Option::as_ref)
            .map_or(0, |loaded| loaded.bytes())
    }
}

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Cache(Arc<Inner>);

struct Inner {
    lake: Option<Arc<Lake>>,
    memory: MemoryBudget,
    slots: Mutex<BTreeMap<String, Slot>>,
    /// The file of the index that was loaded last, by tenant.
    indexes: Mutex<BTreeMap<String, String>>,
    turns: Semaphore,
}

/// Checks and decodes a map within the memory budget.
pub(super) async fn decode(
    memory: &MemoryBudget,
    file: Bytes,
) -> Result<(Map, Reservation), Refusal> {
    let bytes = blocking(file.clone(), Map::memory_bytes).await?;
    let bytes_max = memory.total_bytes() / BUDGET_DIVISOR;
    if bytes > bytes_max {
        return Err(Refusal::Invalid(format!(
            "needs {bytes} bytes of memory, limit {bytes_max}, which is an eighth of the setting memory_budget"
        )));
    }
    let reservation = memory.reserve(Purpose::Ingest, bytes).await?;
    Ok((blocking(file, Map::decode).await?, reservation))
}

async fn blocking<T: Send + 'static, E: std::fmt::Display + Send + 'static>(
    file: Bytes,
    work: fn(&[u8]) -> Result<T, E>,
) -> Result<T, Refusal> {
    let done = tokio::task::spawn_blocking(move || work(&file)).await;
    done.map_err(|_panic| Refusal::Invalid("is damaged".to_owned()))?
        .map_err(|error| Refusal::Invalid(error.to_string()))
}

impl Cache {
    pub(crate) fn new(lake: Option<Arc<Lake>>, memory: MemoryBudget) -> Self {
        Self(Arc::new(Inner {
            lake,
            memory,
            slots: Mutex::default(),
            indexes: Mutex::default(),
            turns: Semaphore::new(LOADS_MAX),
        }))
    }

    /// The result for a file whose loading has ended.
    pub(super) fn peek(&self, file: &str) -> Option<Option<Arc<Loaded>>> {
        let mut slots = self.0.slots.lock();
        let slot = slots.get_mut(file)?;
        slot.used = Instant::now();
        slot.loading
            .peek()
            .filter(|loaded| loaded.is_some() || slot.started.elapsed() < FAILURE_AGE)
            .cloned()
    }

    /// The index of a tenant that was loaded last.
    pub(super) fn last_index(&self, tenant: &TenantId) -> Option<Arc<Loaded>> {
        let file = self.0.indexes.lock().get(tenant.as_str())?.clone();
        self.peek(&file)?
    }

    /// Starts loading a tenant's index or a map, unless that has been done. Returns when it began, too.
    pub(super) fn load(&self, file: &str, index_of: Option<&TenantId>) -> (Instant, Loading) {
        let mut slots = self.0.slots.lock();
        slots.retain(|_, slot| match slot.loading.peek() {
            Some(None) => slot.started.elapsed() < FAILURE_AGE,
            _ => true,
        });
        let slot = slots.entry(file.to_owned()).or_insert_with(|| {
            let (cache, file) = (self.clone(), file.to_owned());
            let tenant = index_of.map(|tenant| tenant.as_str().to_owned());
            let loading = async move {
                let read = Box::pin(cache.read(&file, tenant.is_some())).await;
                if let Some(tenant) = tenant.filter(|_| read.is_ok()) {
                    cache.0.indexes.lock().insert(tenant, file.clone());
                }
                read.inspect_err(
                    |error| tracing::warn!(file, %error, "cannot load a source map or its index"),
                )
                .ok()
                .map(Arc::new)
            };
            let (loading, cache) = (loading.boxed().shared(), self.clone());
            tokio::spawn(loading.clone().map(move |_| cache.evict()));
            Slot {
                loading,
                started: Instant::now(),
                used: Instant::now(),
            }
        });
        (slot.started, slot.loading.clone())
    }

    /// Keeps a map that its upload has decoded, so that the first errors of a release need not wait.
    pub(super) fn keep(&self, file: &str, map: Map, memory: Reservation) {
        let content = Content::Map(map);
        let loading = ready(Some(Arc::new(Loaded { content, memory })));
        let (loading, now) = (loading.boxed().shared(), Instant::now());
        loading.clone().now_or_never();
        let slot = Slot {
            loading,
            started: now,
            used: now,
        };
        self.0.slots.lock().insert(file.to_owned(), slot);
        self.evict();
    }

    async fn read(&self, file: &str, is_index: bool) -> Result<Loaded, Refusal> {
        let _turn = self.0.turns.acquire().await;
        let lake = self
            .0
            .lake
            .as_ref()
            .ok_or_else(|| Refusal::unavailable("this node has no lake"))?;
        let table = lake.pin().await.map_err(Refusal::unavailable)?;
        let content = store::read(&table, file)
            .await
            .map_err(Refusal::unavailable)?;
        let content = content.ok_or_else(|| Refusal::unavailable("it is missing"))?;
        if is_index {
            let memory = self
                .0
                .memory
                .reserve(Purpose::Ingest, INDEX_FACTOR * content.len())
                .await?;
            let index = blocking(content, |json| serde_json::from_slice(json)).await?;
            return Ok(Loaded {
                content: Content::Index(index),
                memory,
            });
        }
        let (map, memory) = decode(&self.0.memory, content).await?;
        Ok(Loaded {
            content: Content::Map(map),
            memory,
        })
    }

    /// Drops idle files, and the least recently used ones beyond the cache's part of the budget.
    pub(super) fn evict(&self) {
        let mut slots = self.0.slots.lock();
        slots.retain(|_, slot| slot.used.elapsed() < IDLE_MAX);
        self.0
            .indexes
            .lock()
            .retain(|_, file| slots.contains_key(file));
        let mut by_use = Vec::from_iter(
            slots
                .iter()
                .map(|(file, slot)| (slot.used, slot.bytes(), file.clone())),
        );
        by_use.sort_unstable();
        let mut bytes: usize = by_use.iter().map(|(_, bytes, _)| bytes).sum();
        for (_, own, file) in by_use.into_iter().filter(|(_, own, _)| *own > 0) {
            if bytes > self.0.memory.total_bytes() / BUDGET_DIVISOR {
                bytes -= own;
                slots.remove(&file);
            }
        }
    }
}
