//! Reads and caches Parquet footers with their page index.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use parquet::arrow::async_reader::MetadataFetch;
use parquet::errors::ParquetError;
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData, ParquetMetaDataReader};
use watershed_supervision::boxed;

use super::Pinned;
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
        let mut file = self.open(path, size).await?;
        Ok(Arc::new(
            footer(&mut file, size, PageIndexPolicy::Optional).await?,
        ))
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
        let (kept, key) = (&self.files.cache().footers, path.to_owned());
        if let Some(footer) = counted("footers", kept.get(&key).await) {
            return Ok(footer);
        }
        let read = async {
            let whole = self.footer(path, size).await?;
            super::scan_footer::reduce(Arc::unwrap_or_clone(whole), self.table.metadata())
                .map(Arc::new)
        };
        shared(kept, key, read).await
    }

    /// Opens a file and reads its footer without the page index. The footer is not cached: it would evict
    /// those of files that queries read.
    pub(crate) async fn open_uncached(
        &self,
        path: &str,
        size: u64,
    ) -> Result<(Ranges, ParquetMetaData), LakeError> {
        let mut file = self.open(path, size).await?;
        let footer = footer(&mut file, size, PageIndexPolicy::Skip).await?;
        file.reader = file.reader.once();
        Ok((file, footer))
    }

    pub(super) async fn open(&self, path: &str, size: u64) -> Result<Ranges, LakeError> {
        let reader = self.reader(path, size)?;
        let tail_from = size.saturating_sub(tail_bytes(size) as u64);
        Ok(Ranges {
            tail: reader.read_range(tail_from..size).await?,
            tail_from,
            reader,
        })
    }
}

pub(super) async fn footer(
    file: &mut Ranges,
    size: u64,
    pages: PageIndexPolicy,
) -> Result<ParquetMetaData, LakeError> {
    let reader = ParquetMetaDataReader::new()
        .with_prefetch_hint(Some(tail_bytes(size)))
        .with_page_index_policy(pages);
    Ok(reader.load_and_finish(file, size).await?)
}

/// A file whose end is read already: there are the footer, the page index and, of files that are not long, the filters.
pub(crate) struct Ranges {
    reader: FileReader,
    tail: Bytes,
    tail_from: u64,
}

impl Ranges {
    pub(super) async fn read(&self, range: Range<u64>) -> Result<Bytes, LakeError> {
        let inside = |at: u64| {
            usize::try_from(at.checked_sub(self.tail_from)?)
                .ok()
                .filter(|at| *at <= self.tail.len())
        };
        match inside(range.start).zip(inside(range.end)) {
            Some((from, to)) if from <= to => Ok(self.tail.slice(from..to)),
            _ => self.reader.read_range(range).await,
        }
    }
}

impl MetadataFetch for &mut Ranges {
    fn fetch(&mut self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, ParquetError>> {
        async move {
            self.read(range)
                .await
                .map_err(|error| ParquetError::External(Box::new(error)))
        }
        .boxed()
    }
}
