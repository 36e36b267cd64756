//! The settings of PromQL, and the cache of what is known about series, within a limit of bytes.
//!
//! Entries describe files and batches, which never change: a deletion writes a new file, and the
//! entries of the old one are not reached again. Every key has the tenant.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use hashlink::LruCache;
use parking_lot::Mutex;
use watershed_schema::TenantId;

/// The memory of an entry besides its value.
const ENTRY_BYTES: usize = 192;

/// The settings of PromQL.
#[derive(Clone, Debug)]
pub struct MetricSettings {
    /// The resource attributes that become labels of every series.
    pub resource_labels: Vec<String>,
    /// The labels that tell a pair of Prometheus servers apart.
    pub replica_labels: Vec<String>,
    /// The most series of one selector that are alive together.
    pub series_max: usize,
    /// The size of the cache of series.
    pub cache_bytes: usize,
}

impl Default for MetricSettings {
    fn default() -> Self {
        Self {
            resource_labels: Vec::new(),
            replica_labels: Vec::new(),
            series_max: 100_000,
            cache_bytes: 64 << 20,
        }
    }
}

/// A value that counts against the limit for as long as the cache or another value refers to it.
#[derive(Debug)]
pub(crate) struct Cached<T> {
    pub(crate) key: u128,
    pub(crate) value: T,
    bytes: usize,
    total_bytes: Arc<AtomicUsize>,
}

impl<T> Drop for Cached<T> {
    fn drop(&mut self) {
        self.total_bytes.fetch_sub(self.bytes, Relaxed);
    }
}

type Entry = Arc<dyn Any + Send + Sync>;

#[derive(Debug)]
pub struct SeriesCache {
    pub(crate) settings: MetricSettings,
    total_bytes: Arc<AtomicUsize>,
    entries: Mutex<LruCache<(TenantId, u128), Entry>>,
}

impl SeriesCache {
    pub fn new(settings: MetricSettings) -> Self {
        Self {
            settings,
            total_bytes: Arc::default(),
            entries: Mutex::new(LruCache::new_unbounded()),
        }
    }

    pub(crate) fn get<T: Send + Sync + 'static>(
        &self,
        tenant: &TenantId,
        key: u128,
    ) -> Option<Arc<Cached<T>>> {
        let entry = Arc::clone(self.entries.lock().get(&(tenant.clone(), key))?);
        entry.downcast().ok()
    }

    /// Adds a value that takes `bytes`, and evicts the oldest entries as the limit requires.
    pub(crate) fn insert<T: Send + Sync + 'static>(
        &self,
        tenant: &TenantId,
        key: u128,
        value: T,
        bytes: usize,
    ) -> Arc<Cached<T>> {
        let (bytes, total_bytes) = (bytes + ENTRY_BYTES, Arc::clone(&self.total_bytes));
        total_bytes.fetch_add(bytes, Relaxed);
        let cached = Arc::new(Cached {
            key,
            value,
            bytes,
            total_bytes,
        });
        let mut entries = self.entries.lock();
        entries.insert((tenant.clone(), key), Arc::clone(&cached) as Entry);
        while self.total_bytes.load(Relaxed) > self.settings.cache_bytes
            && entries.remove_lru().is_some()
        {}
        cached
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_per_tenant_and_count_until_their_last_user_is_gone() {
        let cache = SeriesCache::new(MetricSettings {
            cache_bytes: 3_000,
            ..MetricSettings::default()
        });
        let [own, other] = ["a", "b"].map(|name| TenantId::new(name).unwrap());
        let used = cache.insert(&own, 1, "first", 1_000);
        assert!(cache.get::<&str>(&other, 1).is_none());
        cache.insert(&own, 2, "second", 1_000);
        cache.insert(&own, 3, "third", 1_000);
        let kept = [1, 2, 3].map(|key| cache.get::<&str>(&own, key).is_some());
        assert_eq!(kept, [false, false, true]);
        drop(used);
        assert_eq!(cache.total_bytes.load(Relaxed), 1_000 + ENTRY_BYTES);
    }
}
