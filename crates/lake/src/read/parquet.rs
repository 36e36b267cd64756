//! Reads and caches Parquet footers with their page index.

use std::sync::Arc;

use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData};
use watershed_supervision::boxed;

use super::Pinned;
use super::file_reader::Tail;
use crate::cache::{counted, shared};
use crate::format::encoding::tail_bytes;
use crate::{FileReader, LakeError};

impl Pinned {
    /// The footer of a file of `size` bytes, with its page index.
    ///
    /// # Errors
    /// When the file cannot be read or is no Parquet.
    #[boxed]
    pub async fn footer(&self, path: &str, size: u64) -> Result<Arc<ParquetMetaData>, LakeError> {
        let file = self.reader(path, size)?;
        let (_, footer) = (file.footer(tail_bytes(size), PageIndexPolicy::Optional)).await?;
        Ok(Arc::new(footer))
    }

    /// The footer with only our columns that have values, under our names. It is cached.
    ///
    /// # Errors
    /// When the file cannot be read or is no Parquet.
    #[boxed]
    pub async fn scan_footer(
        &self,
        path: &str,
        size: u64,
    ) -> Result<Arc<ParquetMetaData>, LakeError> {
        self.scan_footer_by(path, size, None).await
    }

    /// The same. If it must be read, that is done by `reader`, which then has the checksums even without a cache.
    ///
    /// # Errors
    /// When the file cannot be read or is no Parquet.
    #[boxed]
    pub async fn scan_footer_by(
        &self,
        path: &str,
        size: u64,
        reader: Option<&FileReader>,
    ) -> Result<Arc<ParquetMetaData>, LakeError> {
        let (kept, key) = (&self.files.cache().footers, path.to_owned());
        if let Some(footer) = counted("footers", kept.get(&key).await) {
            return Ok(footer);
        }
        let read = async {
            let file = reader.map_or_else(|| self.reader(path, size), |it| Ok(it.clone()))?;
            let (_, whole) = (file.footer(tail_bytes(size), PageIndexPolicy::Optional)).await?;
            let reduced = super::scan_footer::reduce(whole, self.table.metadata());
            reduced.map(Arc::new).map_err(|error| file.blame(error))
        };
        shared(kept, key, read).await
    }

    /// Opens a file and reads its footer without the page index. The footer is not cached: it would evict
    /// those of files that queries read.
    pub(crate) async fn open_uncached(
        &self,
        path: &str,
        size: u64,
    ) -> Result<(Tail, ParquetMetaData), LakeError> {
        let file = self.reader(path, size)?;
        let (tail, footer) = file.footer(tail_bytes(size), PageIndexPolicy::Skip).await?;
        Ok((tail.once(), footer))
    }
}
