//! Prunes files by their Bloom filters. Each file's filters are read once, then cached on disk or
//! in memory.

use std::sync::Arc;

use object_store::{OBJECT_STORE_COALESCE_DEFAULT, coalesce_ranges};
use parquet::bloom_filter::Sbbf;
use parquet::file::metadata::ParquetMetaData;
use tokio::sync::SemaphorePermit;
use watershed_schema::Column;

use super::{FileToRead, Pinned};
use crate::LakeError;
use crate::read::bloom::{self, OfColumn, OfFile, Wanted};
use crate::read::cache::LOADED_KIB_MAX;
use crate::read::filter_cache::{FilterCache, Key};

impl Pinned {
    /// Whether the file may hold one value of each.
    pub(super) async fn may_hold(
        &self,
        file: &FileToRead,
        wanted: &Arc<[Wanted]>,
    ) -> Result<bool, LakeError> {
        if let Some(disk) = &self.files.cache().disk {
            if let Some(known) = disk.may_hold(key(file), wanted).await {
                return Ok(known);
            }
            if !disk.rests() {
                return self.load(file, disk, wanted).await;
            }
        }
        for wanted in wanted.iter() {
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
