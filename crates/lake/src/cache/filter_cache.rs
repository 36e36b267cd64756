//! The disk cache of Bloom filters. Writers fill it as they create files.
//!
//! It is apart from the file contents, so that a large scan does not evict the filters and a probe
//! reads one page of 4 KiB and no footer. A missing, damaged or foreign entry is read from the lake again.

mod entry;
mod pages;

use std::fs::{self, File};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::task::spawn_blocking;

use super::folder::{self, DiskCache, Folder, UNFINISHED, name};
use crate::format::bloom::{OfFile, Wanted};
use entry::Entry;

/// The default size, enough for about 400 million spans.
pub const FILTER_CACHE_BYTES_DEFAULT: usize = 1 << 30;

/// Identifies a data file. It includes the size, because a recreated table may reuse a name.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    pub(crate) path: String,
    pub(crate) size: u64,
}

#[derive(Debug)]
pub(crate) struct FilterCache {
    pub(crate) folder: Folder,
    writes: AtomicU64,
}

impl FilterCache {
    pub(crate) fn open(settings: DiskCache) -> Option<Arc<Self>> {
        Some(Arc::new(Self {
            folder: Folder::open(settings, "filters")?,
            writes: AtomicU64::default(),
        }))
    }

    /// Whether each file may hold one value of each column; none where that is not known here.
    pub(crate) async fn probe(
        self: &Arc<Self>,
        keys: Vec<Key>,
        wanted: &Arc<[Wanted]>,
    ) -> Vec<Option<bool>> {
        let (cache, wanted, count) = (Arc::clone(self), Arc::clone(wanted), keys.len());
        let answers = move || keys.iter().map(|key| cache.ask(key, &wanted)).collect();
        let answers = spawn_blocking(answers).await;
        let answers = answers.unwrap_or_else(|_stopped| vec![None; count]);
        let hits = answers.iter().flatten().count();
        super::count("filters", hits, count - hits);
        answers
    }

    /// Stores a file's filters and returns whether that succeeded.
    pub(crate) async fn keep(self: &Arc<Self>, key: Key, filters: Arc<OfFile>) -> bool {
        let cache = Arc::clone(self);
        spawn_blocking(move || cache.write(&key, &filters))
            .await
            .unwrap_or(false)
    }

    fn ask(&self, key: &Key, wanted: &[Wanted]) -> Option<bool> {
        let name = name(&key.path);
        let entry = Entry::open(&self.folder.at(name), key);
        match entry.and_then(|entry| Ok((entry.may_hold(wanted)?, entry))) {
            Ok((answer, entry)) => {
                self.folder.used(name, entry.file());
                Some(answer)
            }
            Err(error) => {
                self.doubt(name, key, &error);
                None
            }
        }
    }

    /// Removes a damaged entry, but keeps one that is only unreadable at the moment.
    fn doubt(&self, name: u64, key: &Key, error: &io::Error) {
        match error.kind() {
            io::ErrorKind::NotFound => {}
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => {
                tracing::warn!(path = key.path, %error, "filters that were kept are damaged: they are read from the lake again");
                self.folder.remove(name);
            }
            _ => tracing::debug!(path = key.path, %error, "filters that are kept cannot be read"),
        }
    }

    fn write(&self, key: &Key, filters: &OfFile) -> bool {
        let name = name(&key.path);
        self.folder.remove(name);
        self.folder.write(name, entry::bytes(filters), |path| {
            let number = self.writes.fetch_add(1, Ordering::Relaxed);
            let unfinished = path.with_extension(format!("{number}.{UNFINISHED}"));
            File::create(&unfinished)
                .and_then(|file| entry::write(file, key, filters))
                .and_then(|()| fs::rename(&unfinished, path))
                .inspect_err(|_| folder::remove_file(&unfinished))
        })
    }
}

#[cfg(test)]
mod tests;
