//! Reads byte ranges and the footer of a data file, and returns no byte whose checksum is wrong.

use std::ops::Range;
use std::sync::Arc;

use arrow::error::ArrowError;
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use iceberg::io::FileIO;
use parquet::arrow::async_reader::MetadataFetch;
use parquet::errors::ParquetError;
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData, ParquetMetaDataReader};
use tokio::sync::OnceCell;
use watershed_supervision::boxed;

use super::Pinned;
use super::stored_file::StoredFile;
use crate::LakeError;
use crate::error::MissingFile;
use crate::format::checksums::{self, BLOCK_BYTES, Checksums, Found, index};
use crate::format::encoding::tail_bytes;
use crate::storage::{Files, failed};

/// A data file.
#[derive(Clone, Debug)]
pub struct FileReader {
    stored: StoredFile,
    file: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    path: String,
    size: u64,
    files: Files,
    /// `None` for a file without checksums.
    checksums: OnceCell<Option<Arc<Checksums>>>,
}

impl Pinned {
    /// Opens a data file of `size` bytes, without I/O.
    ///
    /// # Errors
    /// As [`Pinned::place`].
    pub fn reader(&self, path: &str, size: u64) -> Result<FileReader, LakeError> {
        let mut reader = FileReader::new(&self.files, self.table.file_io(), path, size)?;
        reader.stored.has_missed = self.has_missed.clone();
        Ok(reader)
    }
}

impl FileReader {
    pub(crate) fn new(
        files: &Files,
        io: &FileIO,
        path: &str,
        size: u64,
    ) -> Result<Self, LakeError> {
        Ok(Self {
            stored: StoredFile::new(files, io, path, size)?,
            file: Arc::new(Shared {
                path: path.to_owned(),
                size,
                files: files.clone(),
                checksums: OnceCell::new(),
            }),
        })
    }

    pub(super) fn path(&self) -> &str {
        &self.file.path
    }

    /// For bytes that are needed only once: they are not cached, unless the file is small.
    pub(crate) fn once(self) -> Self {
        Self {
            stored: self.stored.once(),
            ..self
        }
    }

    /// Reads one range.
    ///
    /// # Errors
    /// As [`FileReader::read`].
    #[boxed]
    pub async fn read_range(&self, range: Range<u64>) -> Result<Bytes, LakeError> {
        let mut parts = self.read(std::slice::from_ref(&range)).await?;
        Ok(parts.pop().unwrap_or_default())
    }

    /// Reads the ranges.
    ///
    /// # Errors
    /// When the storage fails, or the file is damaged.
    #[boxed]
    pub async fn read(&self, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, LakeError> {
        let size = self.file.size;
        if let Some(range) = (ranges.iter()).find(|it| it.start > it.end || it.end > size) {
            let reason = format!("it refers to the bytes {range:?}, but has {size}");
            return Err(self.damaged(reason).await);
        }
        let Some(checksums) = self.checksums().await? else {
            return self.unchecked(ranges).await;
        };
        let wanted = ranges.iter().filter(|range| !range.is_empty());
        let mut runs = Vec::from_iter(wanted.map(|range| checksums.blocks_around(range)));
        runs.sort_unstable_by_key(|run| run.start);
        runs.dedup_by(|next, run| {
            let overlaps = next.start < run.end;
            run.end = run.end.max(if overlaps { next.end } else { 0 });
            overlaps
        });
        let parts = self.unchecked(&runs).await?;
        for (run, bytes) in runs.iter().zip(&parts) {
            if let Err(wrong) = checksums.verify(run.start, bytes) {
                return Err(self.damaged(wrong).await);
            }
        }
        let slice = |range: &Range<u64>| {
            if range.is_empty() {
                return Bytes::new();
            }
            let at = runs.partition_point(|run| run.end <= range.start);
            let from = runs[at].start;
            parts[at].slice(index(range.start - from)..index(range.end - from))
        };
        Ok(ranges.iter().map(slice).collect())
    }

    async fn unchecked(&self, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, LakeError> {
        match self.stored.read(ranges).await {
            Err(_) if self.stored.is_lost_in_folder().await => {
                Err(failed(self.path(), MissingFile(self.path().to_owned())).into())
            }
            read => read,
        }
    }

    /// They are usually known from the footer.
    async fn checksums(&self) -> Result<Option<Arc<Checksums>>, LakeError> {
        let Shared { path, size, .. } = &*self.file;
        let load = || async {
            match self.file.files.cache().checksums.get(path).await {
                Some(kept) if kept.as_ref().is_none_or(|it| it.file_bytes() == *size) => Ok(kept),
                _ => Ok::<_, LakeError>(self.tail(tail_bytes(*size)).await?.checksums),
            }
        };
        self.file.checksums.get_or_try_init(load).await.cloned()
    }

    /// Reads the footer, with one request if it is within the last `hint` bytes that Parquet wrote.
    pub(crate) async fn footer(
        &self,
        hint: usize,
        pages: PageIndexPolicy,
    ) -> Result<(Tail, ParquetMetaData), LakeError> {
        let tail = self.tail(hint).await?;
        drop(self.file.checksums.set(tail.checksums.clone()));
        let reader = ParquetMetaDataReader::new().with_page_index_policy(pages);
        match reader.load_and_finish(&tail, self.file.size).await {
            Ok(footer) => Ok((tail, footer)),
            Err(error) => Err(self.blame(error.into())),
        }
    }

    async fn tail(&self, hint: usize) -> Result<Tail, LakeError> {
        let size = self.file.size;
        let mut from = size.saturating_sub(hint as u64 + checksums::bytes_max(size));
        let (bytes, checksums) = loop {
            from -= from % BLOCK_BYTES;
            let range = from..size;
            let bytes = self
                .unchecked(std::slice::from_ref(&range))
                .await?
                .remove(0);
            match Checksums::find(&bytes, size) {
                Ok(Found::NeedsFrom(start)) => from = start,
                Ok(Found::Nothing) => break (bytes, None),
                Ok(Found::Checksums(found)) => break (bytes, Some(Arc::new(found))),
                Err(reason) => return Err(self.damaged(reason).await),
            }
        };
        let kept = &self.file.files.cache().checksums;
        kept.insert(self.file.path.clone(), checksums.clone()).await;
        Ok(Tail {
            reader: self.clone(),
            bytes,
            from,
            checksums,
        })
    }

    /// The caches forget the file, because the bytes may have changed on their way, or be put right.
    async fn damaged(&self, reason: impl ToString) -> LakeError {
        let Shared { path, files, .. } = &*self.file;
        files.cache().forget_damaged(path).await;
        files.damaged().note(path, reason).into()
    }

    /// Turns a failure to decode the file into a report of its damage. Files without checksums show it only this way.
    #[must_use]
    pub fn blame(&self, error: LakeError) -> LakeError {
        match is_undecodable(&error) {
            true => self.file.files.damaged().note(self.path(), error).into(),
            false => error,
        }
    }
}

/// Whether the first cause of an error is in Parquet's decoder, and not in the storage or in a condition.
#[must_use]
pub fn is_undecodable(error: &(dyn std::error::Error + 'static)) -> bool {
    let causes = || std::iter::successors(Some(error), |error| error.source());
    let is_of_decoder = |cause: &(dyn std::error::Error + 'static)| {
        let is_parquet = cause.is::<ParquetError>() || cause.is::<Box<ParquetError>>();
        let arrow = cause.downcast_ref::<Box<ArrowError>>().map(Box::as_ref);
        let arrow = arrow.or(cause.downcast_ref());
        is_parquet && cause.source().is_none() || matches!(arrow, Some(ArrowError::ParquetError(_)))
    };
    causes().any(is_of_decoder)
        && !causes().any(|cause| cause.downcast_ref().is_some_and(LakeError::is_retryable))
        && !error.to_string().contains("evaluating filter predicate")
}

/// The end of a file: the footer, the page index and, of files that are not long, the Bloom filters.
pub(crate) struct Tail {
    reader: FileReader,
    bytes: Bytes,
    from: u64,
    checksums: Option<Arc<Checksums>>,
}

impl Tail {
    /// As [`FileReader::once`].
    pub(super) fn once(self) -> Self {
        Self {
            reader: self.reader.once(),
            ..self
        }
    }

    /// Reads any range of the file.
    pub(super) async fn read(&self, range: Range<u64>) -> Result<Bytes, LakeError> {
        if range.start < self.from || range.is_empty() || range.end > self.reader.file.size {
            return self.reader.read_range(range).await;
        }
        let inside = |range: &Range<u64>| {
            (self.bytes).slice(index(range.start - self.from)..index(range.end - self.from))
        };
        if let Some(checksums) = &self.checksums {
            let around = checksums.blocks_around(&range);
            if let Err(wrong) = checksums.verify(around.start, &inside(&around)) {
                return Err(self.reader.damaged(wrong).await);
            }
        }
        Ok(inside(&range))
    }
}

impl MetadataFetch for &Tail {
    fn fetch(&mut self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, ParquetError>> {
        let read = self.read(range);
        read.map(|read| read.map_err(|error| ParquetError::External(Box::new(error))))
            .boxed()
    }
}
