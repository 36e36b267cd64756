//! Prunes files by their Bloom filters. Each file's filters are read once, then cached on disk or
//! in memory.

use std::sync::Arc;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use object_store::{OBJECT_STORE_COALESCE_DEFAULT, coalesce_ranges};
use parquet::bloom_filter::Sbbf;
use parquet::file::metadata::ParquetMetaData;
use tokio::sync::SemaphorePermit;
use watershed_schema::Column;
use watershed_supervision::boxed;

use super::{FileFilter, FileToRead, Pinned};
use crate::cache::LOADED_KIB_MAX;
use crate::cache::filter_cache::{FilterCache, Key};
use crate::format::bloom::{self, OfColumn, OfFile, Wanted};
use crate::{Lake, LakeError};

/// Concurrent reads of the disk cache, and of the lake.
const CONCURRENT_READS: usize = 64;
/// Files per blocking task: starting one costs more than a probe of a cached page.
const TASK_FILES: usize = 32;

impl Lake {
    /// Removes the contents, filters and states of files that no table lists any more from this node's caches.
    /// They may have deleted rows, and only the node that deletes a file removes them by itself.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn prune_disk_cache(&self) -> Result<(), LakeError> {
        let (all, mut paths) = (FileFilter::default(), Vec::new());
        for table in self.pin_all().await? {
            let listed = table.select(&all, |entry| Some(entry.file.path.clone()));
            paths.extend(listed.await?);
        }
        self.shared.files.cache().retain(&paths).await;
        Ok(())
    }
}

impl Pinned {
    /// Removes the files that have none of the ids.
    pub(crate) async fn by_bloom_filters(
        &self,
        files: Vec<FileToRead>,
        ids: &[(Column, Vec<String>)],
    ) -> Result<Vec<FileToRead>, LakeError> {
        let wanted: &Arc<[Wanted]> = &Wanted::of(ids).into();
        if wanted.is_empty() {
            return Ok(files);
        }
        let cached = self.probe_disk(&files, wanted).await;
        let checks = stream::iter(files.into_iter().zip(cached)).map(|(file, cached)| async move {
            let may_hold = match cached {
                Some(known) => known,
                None => self.may_hold(&file, wanted).boxed().await?,
            };
            Ok::<_, LakeError>(may_hold.then_some(file))
        });
        let kept: Vec<_> = checks
            .buffer_unordered(CONCURRENT_READS)
            .try_collect()
            .await?;
        Ok(kept.into_iter().flatten().collect())
    }

    async fn probe_disk(&self, files: &[FileToRead], wanted: &Arc<[Wanted]>) -> Vec<Option<bool>> {
        let Some(disk) = &self.files.cache().disk else {
            return vec![None; files.len()];
        };
        let probes: Vec<_> = files
            .chunks(TASK_FILES)
            .map(|some| disk.probe(some.iter().map(key).collect(), wanted))
            .collect();
        stream::iter(probes)
            .buffered(CONCURRENT_READS)
            .concat()
            .await
    }

    /// Whether a file that is not in the disk cache may hold one value of each.
    async fn may_hold(&self, file: &FileToRead, wanted: &[Wanted]) -> Result<bool, LakeError> {
        if let Some(disk) = &self.files.cache().disk
            && !disk.folder.rests()
        {
            return self.load(file, disk, wanted).await;
        }
        for wanted in wanted {
            let filters = self.of_column(file, wanted.column).await?;
            if !wanted.may_be_in(filters.iter().map(Option::as_ref)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Reads and caches the filters of all columns, for later lookups.
    async fn load(
        &self,
        file: &FileToRead,
        disk: &Arc<FilterCache>,
        wanted: &[Wanted],
    ) -> Result<bool, LakeError> {
        let (from, footer) = self.open_uncached(&file.path, file.size).await?;
        let _space = self.space(&footer).await;
        let ranges = bloom::ranges(&footer);
        let parts = coalesce_ranges(
            &ranges,
            |range| from.read(range),
            OBJECT_STORE_COALESCE_DEFAULT,
        )
        .await?;
        let filters = Arc::new(OfFile::of(&footer, parts)?);
        if !disk.keep(key(file), Arc::clone(&filters)).await {
            for wanted in wanted {
                let of_column = Arc::new(filters.column(wanted.place));
                self.files
                    .cache()
                    .filters
                    .insert((file.path.clone(), wanted.column.name()), of_column)
                    .await;
            }
        }
        Ok(filters.may_hold(wanted))
    }

    /// Many files are checked concurrently, and their filters take megabytes, both encoded and decoded.
    async fn space(&self, footer: &ParquetMetaData) -> Option<SemaphorePermit<'_>> {
        let bytes: u64 = bloom::ranges(footer)
            .iter()
            .map(|range| 2 * (range.end - range.start))
            .sum();
        let kib = u32::try_from(bytes.div_ceil(1 << 10))
            .unwrap_or(u32::MAX)
            .min(LOADED_KIB_MAX);
        self.files.cache().loads.acquire_many(kib).await.ok()
    }

    /// The filters of one column, from memory or from the file.
    async fn of_column(
        &self,
        file: &FileToRead,
        column: Column,
    ) -> Result<Arc<OfColumn>, LakeError> {
        let (kept, key) = (
            &self.files.cache().filters,
            (file.path.clone(), column.name()),
        );
        if let Some(filters) = kept.get(&key).await {
            return Ok(filters);
        }
        let (from, footer) = self.open_uncached(&file.path, file.size).await?;
        let mut filters = OfColumn::with_capacity(footer.num_row_groups());
        for group in footer.row_groups() {
            filters.push(match bloom::range_in(group.columns(), column) {
                Some(range) => Some(Sbbf::from_bytes(&from.read(range).await?)?),
                None => None,
            });
        }
        let filters = Arc::new(filters);
        kept.insert(key, Arc::clone(&filters)).await;
        Ok(filters)
    }
}

fn key(file: &FileToRead) -> Key {
    Key {
        path: file.path.clone(),
        size: file.size,
    }
}
