//! Reads a whole file in parts, past all caches, and checks it on the way if it is Parquet.
//!
//! Of a file without checksums, the footer and the page index are parsed and every page is
//! decompressed. A changed value in a well-formed page is then not detected.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use object_store::ObjectStoreExt as _;
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, PageIndexPolicy, ParquetMetaDataReader};
use parquet::file::reader::{ChunkReader, Length};
use parquet::file::serialized_reader::SerializedPageReader;
use watershed_supervision::boxed;

use crate::format::checksums::{Checksums, Found};
use crate::storage::ObjectLocation;

/// Bytes of a large file that are read with one request, unless a column chunk is longer.
const PART_BYTES: u64 = 8 << 20;
/// Read first from the end of a file that is longer than a part.
const TAIL_BYTES: u64 = 256 << 10;
/// The longest column chunk that is checked, and the longest footer.
const CHECKED_BYTES_MAX: u64 = 64 << 20;

/// A file that is being read.
#[derive(Debug)]
pub struct CheckedFile {
    place: ObjectLocation,
    /// The bytes that are not returned yet.
    rest: Range<u64>,
    /// The content of a short file, which was read for its footer.
    whole: Option<Bytes>,
    checksums: Option<Checksums>,
    /// Of a file without checksums, the column chunks in `rest`, in order.
    chunks: VecDeque<Chunk>,
    damage: Option<String>,
}

#[derive(Debug)]
struct Chunk {
    range: Range<u64>,
    metadata: ColumnChunkMetaData,
    rows: usize,
}

impl CheckedFile {
    /// Opens a file of this length.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn open(
        place: ObjectLocation,
        bytes: u64,
        is_parquet: bool,
    ) -> object_store::Result<Self> {
        let mut file = Self {
            place,
            rest: 0..bytes,
            whole: None,
            checksums: None,
            chunks: VecDeque::new(),
            damage: None,
        };
        if is_parquet {
            file.read_footer().await?;
        }
        Ok(file)
    }

    /// The first defect that was found so far. Reading can continue.
    #[must_use]
    pub fn damage(&self) -> Option<&str> {
        self.damage.as_deref()
    }

    pub(super) fn has_checksums(&self) -> bool {
        self.checksums.is_some()
    }

    /// Whether all parts were returned.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads and checks the next part of a file that is not finished.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn next_part(&mut self) -> object_store::Result<Bytes> {
        let start = self.rest.start;
        let mut end = self.rest.end.min(start + PART_BYTES);
        if let Some(cut) = self.chunks.iter().find(|chunk| chunk.range.end > end) {
            end = match cut.range.start {
                from if from > start => from.min(end),
                _ => cut.range.end,
            };
        }
        if let Some(checksums) = &self.checksums {
            end = checksums.blocks_around(&(start..end)).end;
        }
        let data = match self.whole.take() {
            Some(whole) => whole,
            None => self.read(start..end).await?,
        };
        self.rest.start = end;
        if let Some(checksums) = &self.checksums {
            if let Err(wrong) = checksums.verify(start, &data) {
                self.damage.get_or_insert(wrong.to_string());
            }
            return Ok(data);
        }
        let inside = self
            .chunks
            .iter()
            .take_while(|chunk| chunk.range.end <= end);
        let chunks: Vec<_> = self.chunks.drain(..inside.count()).collect();
        let part = Arc::new(Part {
            start,
            data: data.clone(),
        });
        let check = move || chunks.iter().try_for_each(|chunk| chunk.check(&part));
        if let Err(error) = blocking(check).await {
            self.damage.get_or_insert(error.to_string());
        }
        Ok(data)
    }

    async fn read(&mut self, range: Range<u64>) -> object_store::Result<Bytes> {
        let wanted = range.end - range.start;
        let data = self.place.store.get_range(&self.place.key, range).await?;
        if data.len() as u64 != wanted {
            self.damage.get_or_insert("it is truncated".to_owned());
        }
        Ok(data)
    }

    async fn read_footer(&mut self) -> object_store::Result<()> {
        let bytes = self.rest.end;
        let mut wanted = if bytes <= PART_BYTES {
            bytes
        } else {
            TAIL_BYTES
        };
        loop {
            let tail = self.read(bytes - wanted..bytes).await?;
            self.whole = (bytes <= PART_BYTES).then(|| tail.clone());
            if self.damage.is_some() {
                return Ok(());
            }
            match Checksums::find(&tail, bytes) {
                Ok(Found::NeedsFrom(from)) if bytes - from <= CHECKED_BYTES_MAX => {
                    wanted = bytes - from;
                    continue;
                }
                Ok(Found::Checksums(found)) => self.checksums = Some(found),
                Ok(Found::Nothing | Found::NeedsFrom(_)) => {}
                Err(reason) => self.damage = Some(reason.to_owned()),
            }
            if self.checksums.is_some() || self.damage.is_some() {
                return Ok(());
            }
            match blocking(move || chunks(&tail, bytes)).await {
                Ok(chunks) => self.chunks = chunks.into(),
                Err(ParquetError::NeedMoreData(more))
                    if (wanted + 1..=bytes.min(CHECKED_BYTES_MAX)).contains(&(more as u64)) =>
                {
                    wanted = more as u64;
                    continue;
                }
                Err(error) => drop(self.damage.get_or_insert(error.to_string())),
            }
            return Ok(());
        }
    }
}

/// A damaged file can also make the Parquet reader panic.
async fn blocking<T: Send + 'static>(
    check: impl FnOnce() -> Result<T, ParquetError> + Send + 'static,
) -> Result<T, ParquetError> {
    let checked = tokio::task::spawn_blocking(check).await;
    checked.map_err(|error| ParquetError::External(error.into()))?
}

/// The column chunks to check, from the end of a file of this length.
fn chunks(tail: &Bytes, bytes: u64) -> Result<Vec<Chunk>, ParquetError> {
    let mut reader = ParquetMetaDataReader::new().with_page_index_policy(PageIndexPolicy::Optional);
    reader.try_parse_sized(tail, bytes)?;
    let mut chunks = Vec::new();
    for group in reader.finish()?.row_groups() {
        for metadata in group.columns() {
            let (start, length) = metadata.byte_range();
            if start + length > bytes {
                return Err(invalid(metadata, "it ends after the file"));
            }
            if metadata.num_values() > 0 && length <= CHECKED_BYTES_MAX {
                chunks.push(Chunk {
                    range: start..start + length,
                    metadata: metadata.clone(),
                    rows: group.num_rows().try_into()?,
                });
            }
        }
    }
    chunks.sort_by_key(|chunk| chunk.range.start);
    Ok(chunks)
}

impl Chunk {
    fn check(&self, part: &Arc<Part>) -> Result<(), ParquetError> {
        let mut values = 0;
        for page in SerializedPageReader::new(Arc::clone(part), &self.metadata, self.rows, None)? {
            let page = page.map_err(|error| invalid(&self.metadata, error))?;
            if page.is_data_page() {
                values += i64::from(page.num_values());
            }
        }
        match self.metadata.num_values() {
            recorded if recorded == values => Ok(()),
            recorded => Err(invalid(
                &self.metadata,
                format!("it has {values} values instead of {recorded}"),
            )),
        }
    }
}

fn invalid(chunk: &ColumnChunkMetaData, reason: impl std::fmt::Display) -> ParquetError {
    ParquetError::General(format!("column {}: {reason}", chunk.column_path()))
}

/// Bytes of a file, addressed by their offsets in it.
struct Part {
    start: u64,
    data: Bytes,
}

impl Length for Part {
    fn len(&self) -> u64 {
        self.start + self.data.len() as u64
    }
}

impl ChunkReader for Part {
    type T = bytes::buf::Reader<Bytes>;

    fn get_read(&self, start: u64) -> Result<Self::T, ParquetError> {
        let length = self.len().saturating_sub(start).try_into()?;
        Ok(self.get_bytes(start, length)?.reader())
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes, ParquetError> {
        let overlap = || ParquetError::General("column chunks overlap".to_owned());
        self.data
            .get_bytes(start.checked_sub(self.start).ok_or_else(overlap)?, length)
    }
}
