//! Files of the lake for DataFusion's Parquet source: their footers and bytes come from the lake, which caches them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::{ParquetAccessPlan, RowGroupAccess};
use datafusion::datasource::physical_plan::{ParquetFileMetrics, ParquetFileReaderFactory};
use datafusion::error::{DataFusionError, Result};
use datafusion::parquet::arrow::arrow_reader::ArrowReaderOptions;
use datafusion::parquet::arrow::async_reader::AsyncFileReader;
use datafusion::parquet::errors::{ParquetError, Result as ParquetResult};
use datafusion::parquet::file::metadata::ParquetMetaData;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use watershed_lake::{FileFilter, FileReader, FileToRead, LakeError, Pinned};

use super::tickets::Ticket;
use crate::Progress;
use crate::scan::decoded;
use crate::scan::subset::Chosen;

/// The memory of a byte that is read ahead: itself, and its part of the decompressed pages.
const DECODED_FACTOR: usize = 3;

/// A file as the lake knows it; goes along with its key in the store.
pub(crate) struct Location {
    pub(crate) file: FileToRead,
    /// Where the parts begin that were read already: there may be two readers for one, the first for its filters.
    read: Mutex<BTreeSet<u64>>,
}

impl Location {
    pub(crate) fn new(file: FileToRead) -> Self {
        Self {
            file,
            read: Mutex::default(),
        }
    }

    pub(crate) fn of(file: &PartitionedFile) -> Result<Arc<Self>> {
        let missing = || DataFusionError::Internal("a scanned file has no location".to_owned());
        file.extensions.get_arc().ok_or_else(missing)
    }
}

/// Opens files of one pinned snapshot.
#[derive(Debug)]
pub(crate) struct LakeFiles {
    pub(crate) pinned: Pinned,
    pub(crate) progress: Progress,
    /// The conditions by which the files were chosen.
    pub(crate) filter: FileFilter,
    pub(crate) chosen: Option<Arc<Chosen>>,
}

/// The bytes in which the row groups of a scanned file start.
pub(super) fn bytes_of(file: &PartitionedFile) -> Range<u64> {
    file.range
        .as_ref()
        .map_or(0..file.object_meta.size, |range| {
            range.start.cast_unsigned()..range.end.cast_unsigned()
        })
}

impl LakeFiles {
    /// Counts a file as read without opening it.
    pub(crate) fn skip(&self, file: &PartitionedFile) -> Result<()> {
        self.part(file).map(drop)
    }

    fn part(&self, file: &PartitionedFile) -> Result<Part> {
        Ok(Part {
            progress: self.progress.clone(),
            location: Location::of(file)?,
            range: bytes_of(file),
        })
    }
}

impl ParquetFileReaderFactory for LakeFiles {
    fn create_reader(
        &self,
        partition: usize,
        file: PartitionedFile,
        _footer_bytes: Option<usize>,
        metrics: &ExecutionPlanMetricsSet,
    ) -> Result<Box<dyn AsyncFileReader + Send>> {
        let part = self.part(&file)?;
        Ok(Box::new(ScannedFile {
            file: LakeFile::open(&self.pinned, &part.location.file)?,
            metrics: ParquetFileMetrics::new(
                partition,
                file.object_meta.location.as_ref(),
                metrics,
            ),
            ticket: file.extensions.get::<Arc<Ticket>>().cloned(),
            access: file.extensions.get_arc(),
            unread: None,
            _part: part,
        }))
    }
}

/// A file for Parquet's reader.
pub(super) struct LakeFile {
    pinned: Pinned,
    file: FileToRead,
    bytes: FileReader,
}

/// A file that a scan reads.
struct ScannedFile {
    file: LakeFile,
    metrics: ParquetFileMetrics,
    /// Set if it is read ahead.
    ticket: Option<Arc<Ticket>>,
    access: Option<Arc<ParquetAccessPlan>>,
    /// The bytes and the selected rows of the row groups of which nothing was requested yet.
    unread: Option<Vec<(Range<u64>, usize)>>,
    _part: Part,
}

impl ScannedFile {
    async fn count_rows(&mut self, requested: &[Range<u64>]) -> ParquetResult<()> {
        if self.unread.is_none() {
            let footer = self.file.footer().await?;
            let groups = footer
                .row_groups()
                .iter()
                .enumerate()
                .filter_map(|(at, group)| {
                    let rows = match self.access.as_ref().and_then(|plan| plan.inner().get(at)) {
                        Some(RowGroupAccess::Selection(rows)) => rows.row_count(),
                        _ => usize::try_from(group.num_rows()).ok()?,
                    };
                    let (first, last) = (
                        group.columns().first()?.byte_range(),
                        group.columns().last()?.byte_range(),
                    );
                    Some((first.0..last.0 + last.1, rows))
                });
            self.unread = Some(groups.collect());
        }
        let start = requested.first().map(|range| range.start);
        if let Some((unread, start)) = self.unread.as_mut().zip(start)
            && let Some(at) = unread.iter().position(|(bytes, _)| bytes.contains(&start))
        {
            decoded::count(unread.swap_remove(at).1);
        }
        Ok(())
    }
}

/// The part of a file that a reader is for: it was read when the reader is gone.
struct Part {
    progress: Progress,
    location: Arc<Location>,
    range: Range<u64>,
}

impl Drop for Part {
    fn drop(&mut self) {
        if self.location.read.lock().insert(self.range.start) {
            self.progress.read_bytes(&self.location.file, &self.range);
        }
    }
}

impl LakeFile {
    pub(super) fn open(pinned: &Pinned, file: &FileToRead) -> ParquetResult<Self> {
        Ok(Self {
            bytes: pinned.reader(&file.path, file.size).map_err(external)?,
            pinned: pinned.clone(),
            file: file.clone(),
        })
    }

    async fn footer(&self) -> ParquetResult<Arc<ParquetMetaData>> {
        let (file, reader) = (&self.file, Some(&self.bytes));
        let footer = self.pinned.scan_footer_by(&file.path, file.size, reader);
        footer.await.map_err(external)
    }
}

fn external(error: LakeError) -> ParquetError {
    ParquetError::External(Box::new(error))
}

impl AsyncFileReader for LakeFile {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, ParquetResult<Bytes>> {
        async { self.bytes.read_range(range).await.map_err(external) }.boxed()
    }

    fn get_byte_ranges(
        &mut self,
        ranges: Vec<Range<u64>>,
    ) -> BoxFuture<'_, ParquetResult<Vec<Bytes>>> {
        async move { self.bytes.read(&ranges).await.map_err(external) }.boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        _: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, ParquetResult<Arc<ParquetMetaData>>> {
        async move {
            self.file
                .statistics
                .footer_for_pruning(self.footer().await?)
        }
        .boxed()
    }
}

impl AsyncFileReader for ScannedFile {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, ParquetResult<Bytes>> {
        let parts = self.get_byte_ranges(vec![range]);
        async { Ok(parts.await?.pop().unwrap_or_default()) }.boxed()
    }

    fn get_byte_ranges(
        &mut self,
        ranges: Vec<Range<u64>>,
    ) -> BoxFuture<'_, ParquetResult<Vec<Bytes>>> {
        let lengths = ranges
            .iter()
            .map(|range| range.end.saturating_sub(range.start));
        let bytes = usize::try_from(lengths.sum::<u64>()).unwrap_or(usize::MAX);
        self.metrics.bytes_scanned.add(bytes);
        async move {
            self.count_rows(&ranges).await?;
            let file = &mut self.file;
            let Some(ticket) = &self.ticket else {
                return file.get_byte_ranges(ranges).await;
            };
            ticket.reserve(bytes.saturating_mul(DECODED_FACTOR)).await;
            let parts = file.get_byte_ranges(ranges).await;
            // The first batches of other files may have used up the space meanwhile.
            ticket.reserve(0).await;
            parts
        }
        .boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        options: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, ParquetResult<Arc<ParquetMetaData>>> {
        self.file.get_metadata(options)
    }
}
