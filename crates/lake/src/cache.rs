//! The caches of immutable files, by path: metadata, manifests, footers, Bloom filters, the rows of
//! ids, the contents of data files and the states of aggregates over them.
//!
//! Paths contain an epoch or a UUID, so entries never become stale. Each kind has its own share of the
//! memory, so that a large scan's footers do not evict the filters. Filters are in memory only if the
//! disk cache ([`crate::cache::filter_cache`]) did not take them.

pub(crate) mod blocks;
pub(crate) mod filter_cache;
pub(crate) mod folder;
pub(crate) mod kept;
pub(crate) mod lookups;
pub(crate) mod states;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt as _;
use iceberg::spec::ManifestFile;
use parquet::file::metadata::ParquetMetaData;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use crate::cache::blocks::Blocks;
use crate::cache::filter_cache::{FilterCache, Key};
use crate::cache::folder::Folder;
use crate::cache::kept::{EvictionPolicy, Kept};
use crate::cache::lookups::{FoundRows, RowLookup};
use crate::cache::states::{STATE_CACHE_BYTES_DEFAULT, States};
use crate::format::bloom::{BLOCK_BYTES, OfColumn, OfFile};
use crate::format::checksums::Checksums;
use crate::manifest_entry::{Entries, Entry};

/// The default size. Its share of footers holds those of about 100 million events.
pub const CACHE_BYTES_DEFAULT: usize = 256 << 20;

/// The shares are counted in this many parts of the whole.
const PARTS: u64 = 32;
/// Beside the value: key, lists, counters.
const ENTRY_BYTES: usize = 128;
/// Approximate size of a decoded manifest list entry.
const LIST_ENTRY_BYTES: usize = 512;

/// Bytes of filters that are on their way from files to the disk at once, in KiB.
pub(crate) const LOADED_KIB_MAX: u32 = 64 << 10;

/// A cache for all tables that are reached through the same [`crate::storage::Files`]. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Cache {
    pub(crate) metadata: Kept<String, Bytes>,
    pub(crate) footers: Kept<String, Arc<ParquetMetaData>>,
    /// `None` for a data file without any. They must stay at least as long as its footer.
    pub(crate) checksums: Kept<String, Option<Arc<Checksums>>>,
    pub(crate) filters: Kept<(String, &'static str), Arc<OfColumn>>,
    pub(crate) manifest_lists: Kept<String, Arc<[ManifestFile]>>,
    pub(crate) manifests: Kept<String, Arc<Entries>>,
    pub(crate) lookups: Kept<RowLookup, FoundRows>,
    pub(crate) blocks: Blocks,
    pub(crate) states: States,
    pub(crate) disk: Option<Arc<FilterCache>>,
    /// Permits of a KiB each for filters that are read to be put onto the disk.
    pub(crate) loads: Arc<Semaphore>,
}

impl Default for Cache {
    fn default() -> Self {
        Self::new(CACHE_BYTES_DEFAULT)
    }
}

impl Cache {
    /// Keeps about `bytes_max` at most; with 0, nothing.
    pub(crate) fn new(bytes_max: usize) -> Self {
        let part = bytes_max as u64 / PARTS;
        let (frequent, recent) = (EvictionPolicy::tiny_lfu, EvictionPolicy::lru);
        Self {
            metadata: kept::new(4 * part, frequent(), |path: &String, bytes: &Bytes| {
                weight(path, bytes.len())
            }),
            checksums: kept::new(
                part / 2,
                recent(),
                |path: &String, of: &Option<Arc<Checksums>>| {
                    weight(path, of.as_deref().map_or(0, Checksums::memory_bytes))
                },
            ),
            footers: kept::new(
                13 * part - part / 2,
                frequent(),
                |path: &String, footer: &Arc<ParquetMetaData>| weight(path, footer.memory_size()),
            ),
            filters: kept::new(
                4 * part,
                frequent(),
                |(path, _): &(String, &str), of: &Arc<OfColumn>| weight(path, bytes_of(of)),
            ),
            // The newest list is the one in use, however often the older ones were read.
            manifest_lists: kept::new(
                part,
                recent(),
                |path: &String, list: &Arc<[ManifestFile]>| {
                    weight(path, list.len() * LIST_ENTRY_BYTES)
                },
            ),
            manifests: kept::new(
                5 * part,
                frequent(),
                |path: &String, entries: &Arc<Entries>| {
                    weight(path, entries.live.iter().map(Entry::memory_bytes).sum())
                },
            ),
            lookups: kept::new(part, recent(), |lookup: &RowLookup, rows| {
                weight(&lookup.path, lookups::bytes_of(lookup, rows))
            }),
            blocks: Blocks::new(4 * part),
            states: States::new(STATE_CACHE_BYTES_DEFAULT),
            disk: None,
            loads: Arc::new(Semaphore::new(LOADED_KIB_MAX as usize)),
        }
    }

    /// Caches the filters in the tail of a file that was just written.
    pub(crate) async fn keep_written(
        &self,
        key: Key,
        tail: &Bytes,
        from: u64,
        footer: &ParquetMetaData,
    ) {
        if let Some(disk) = &self.disk
            && let Some(filters) = OfFile::in_tail(tail, from, footer)
        {
            disk.keep(key, Arc::new(filters)).await;
        }
    }

    /// Removes from the disk what belongs to a file that is deleted.
    pub(crate) async fn forget(&self, path: &str) {
        self.metadata.invalidate(&path.to_owned()).await;
        let name = folder::name(path);
        self.each_folder(move |folder| folder.remove(name)).await;
    }

    /// Removes the contents of a data file, and all that was read from its end.
    pub(crate) async fn forget_damaged(&self, path: &str) {
        self.footers.invalidate(&path.to_owned()).await;
        self.checksums.invalidate(&path.to_owned()).await;
        self.blocks.retain(|name| name != folder::name(path)).await;
        self.forget(path).await;
    }

    /// Removes the contents, the states and the filters on disk of all other data files.
    pub(crate) async fn retain(&self, paths: &[String]) {
        let kept: BTreeSet<u64> = paths.iter().map(|path| folder::name(path)).collect();
        let (states, names) = (self.states.clone(), kept.clone());
        drop(spawn_blocking(move || states.retain(&names)).await);
        self.blocks.retain(|name| kept.contains(&name)).await;
        self.each_folder(move |folder| folder.retain(|name| kept.contains(&name)))
            .await;
    }

    async fn each_folder(&self, change: impl Fn(&Folder) + Send + 'static) {
        let (filters, blocks) = (self.disk.clone(), self.blocks.disk.clone());
        let change_all = move || {
            let filters = filters.as_deref().map(|filters| &filters.folder);
            filters
                .into_iter()
                .chain(blocks.as_deref())
                .for_each(change);
        };
        // It fails only when the process ends.
        drop(spawn_blocking(change_all).await);
    }

    /// Bytes that are held now, about.
    #[cfg(test)]
    async fn bytes(&self) -> u64 {
        let metadata = self.metadata.bytes().await + self.footers.bytes().await;
        metadata + self.filters.bytes().await + self.manifests.bytes().await
    }
}

/// The cached value, or that of `load`. The slices of a file are opened at once, so concurrent callers
/// share one load unless it fails.
pub(crate) async fn shared<K, V: Send, E: Send>(
    kept: &Kept<K, V>,
    key: K,
    load: impl Future<Output = Result<V, E>> + Send,
) -> Result<V, E> {
    let (mut load, mut failure) = (load.boxed(), None);
    let own = async {
        (&mut load)
            .await
            .map_err(|error| failure = Some(error))
            .ok()
    };
    let found = kept.get_or(key, own.boxed()).await;
    match (found, failure) {
        (Some(value), _) => Ok(value),
        (None, Some(error)) => Err(error),
        (None, None) => load.await,
    }
}

/// Counts lookups in the cache of one kind.
pub(crate) fn count(kind: &'static str, hits: usize, misses: usize) {
    metrics::counter!("watershed_lake_cache_hits_total", "kind" => kind).increment(hits as u64);
    metrics::counter!("watershed_lake_cache_misses_total", "kind" => kind).increment(misses as u64);
}

/// Counts one lookup.
pub(crate) fn counted<T>(kind: &'static str, found: Option<T>) -> Option<T> {
    count(kind, found.is_some().into(), found.is_none().into());
    found
}

fn weight(path: &str, bytes: usize) -> u32 {
    u32::try_from(bytes + path.len() + ENTRY_BYTES).unwrap_or(u32::MAX)
}

fn bytes_of(filters: &OfColumn) -> usize {
    filters
        .iter()
        .flatten()
        .map(|filter| filter.num_blocks() * BLOCK_BYTES)
        .sum()
}

#[cfg(test)]
mod tests {
    use parquet::bloom_filter::Sbbf;

    use super::*;

    #[tokio::test]
    async fn cache_stays_within_its_limit() {
        let cache = Cache::new(64_000);
        for n in 0..100 {
            cache
                .metadata
                .insert(format!("m{n}"), Bytes::from(vec![0; 1_000]))
                .await;
            let filter = Sbbf::new_with_num_of_bytes(1_024);
            cache
                .filters
                .insert((format!("f{n}"), "id"), Arc::new(vec![Some(filter)]))
                .await;
        }
        let held = cache.bytes().await;
        // The shares of these two kinds add up to 16 000 bytes.
        assert!((13_000..=16_000).contains(&held), "{held}");
        let none = Cache::new(0);
        none.metadata
            .insert("m".to_owned(), Bytes::from_static(b"x"))
            .await;
        assert_eq!(none.bytes().await, 0);
    }
}
