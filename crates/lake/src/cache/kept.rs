//! A cache in memory that is bounded by bytes.
//!
//! It is a trait object, so that moka's generic code is compiled here and not in each crate that
//! reads the lake.

use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use moka::future::Cache;
pub(super) use moka::policy::EvictionPolicy;

/// Clones share it.
pub(crate) type Kept<K, V> = Arc<dyn Entries<K, V>>;

pub(crate) trait Entries<K, V>: Debug + Send + Sync {
    fn get<'a>(&'a self, key: &'a K) -> BoxFuture<'a, Option<V>>;
    /// Concurrent callers share one load.
    fn get_or<'a>(&'a self, key: K, load: BoxFuture<'a, Option<V>>) -> BoxFuture<'a, Option<V>>;
    fn insert(&self, key: K, value: V) -> BoxFuture<'_, ()>;
    fn invalidate<'a>(&'a self, key: &'a K) -> BoxFuture<'a, ()>;
    fn contains_key(&self, key: &K) -> bool;
    fn keys(&self) -> Vec<Arc<K>>;
    fn bytes_max(&self) -> u64;
    #[cfg(test)]
    fn bytes(&self) -> BoxFuture<'_, u64>;
}

pub(super) fn new<K, V>(
    bytes_max: u64,
    policy: EvictionPolicy,
    weight: fn(&K, &V) -> u32,
) -> Kept<K, V>
where
    K: Debug + Eq + Hash + Send + Sync + 'static,
    V: Debug + Clone + Send + Sync + 'static,
{
    let builder = Cache::builder().eviction_policy(policy).weigher(weight);
    Arc::new(builder.max_capacity(bytes_max).build())
}

impl<K, V> Entries<K, V> for Cache<K, V>
where
    K: Debug + Eq + Hash + Send + Sync + 'static,
    V: Debug + Clone + Send + Sync + 'static,
{
    fn get<'a>(&'a self, key: &'a K) -> BoxFuture<'a, Option<V>> {
        Cache::get(self, key).boxed()
    }

    fn get_or<'a>(&'a self, key: K, load: BoxFuture<'a, Option<V>>) -> BoxFuture<'a, Option<V>> {
        self.optionally_get_with(key, load).boxed()
    }

    fn insert(&self, key: K, value: V) -> BoxFuture<'_, ()> {
        Cache::insert(self, key, value).boxed()
    }

    fn invalidate<'a>(&'a self, key: &'a K) -> BoxFuture<'a, ()> {
        Cache::invalidate(self, key).boxed()
    }

    fn contains_key(&self, key: &K) -> bool {
        Cache::contains_key(self, key)
    }

    fn keys(&self) -> Vec<Arc<K>> {
        self.iter().map(|(key, _)| key).collect()
    }

    fn bytes_max(&self) -> u64 {
        self.policy().max_capacity().unwrap_or(u64::MAX)
    }

    #[cfg(test)]
    fn bytes(&self) -> BoxFuture<'_, u64> {
        (self.run_pending_tasks().map(|()| self.weighted_size())).boxed()
    }
}
