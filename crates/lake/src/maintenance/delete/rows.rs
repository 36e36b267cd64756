//! The rows of a file that a filter matches.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{BooleanBufferBuilder, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::error::ArrowError;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _, TryStreamExt as _};
use iceberg::table::Table;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::ArrowReaderOptions;
use parquet::arrow::async_reader::{AsyncFileReader, ParquetRecordBatchStreamBuilder};
use parquet::errors::ParquetError;
use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader};
use watershed_schema::Column;
use watershed_schema::arrow::schema_of;

use super::DeleteFilter;
use crate::format::file_columns;
use crate::maintenance::compact::live::LiveFile;
use crate::maintenance::compact::reader::as_type;
use crate::storage::Files;
use crate::{FileReader, LakeError, schema};

/// The end of a file that usually has its footer.
const TAIL_BYTES: usize = 64 << 10;

/// Marks the rows to delete, reading only the filter's columns.
pub(crate) async fn matching_rows(
    table: &Table,
    files: &Files,
    file: &LiveFile,
    delete_filter: &DeleteFilter,
) -> Result<BooleanBuffer, LakeError> {
    let reader = FileReader::new(files, table.file_io(), &file.path, file.bytes)?.once();
    let reader = Input {
        reader,
        bytes: file.bytes,
    };
    // The Arrow types that another writer recorded, such as large strings, are not ours.
    let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
    let builder = ParquetRecordBatchStreamBuilder::new_with_options(reader, options).await?;
    let stored = file_columns::by_id(table.metadata(), builder.parquet_schema())?;
    let columns: BTreeMap<usize, Column> = (delete_filter.columns())
        .filter_map(|column| Some((stored.get(&schema::id(column))?.root, column)))
        .collect();
    let projection = ProjectionMask::roots(builder.parquet_schema(), columns.keys().copied());
    let ours = schema_of(&Vec::from_iter(columns.into_values()));
    let mut rows = builder.with_projection(projection).build()?;
    let mut gone = BooleanBufferBuilder::new(0);
    while let Some(batch) = rows.try_next().await? {
        let columns = (batch.columns().iter().zip(ours.fields()))
            .map(|(column, field)| Ok((field.name(), as_type(column, field)?)))
            .collect::<Result<Vec<_>, ArrowError>>()?;
        let batch = RecordBatch::try_from_iter(columns)?;
        gone.append_buffer(delete_filter.mask(&batch)?.values());
    }
    Ok(gone.finish())
}

/// A data file as Parquet's reader takes it.
struct Input {
    reader: FileReader,
    bytes: u64,
}

fn external(error: LakeError) -> ParquetError {
    ParquetError::External(Box::new(error))
}

impl AsyncFileReader for Input {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, ParquetError>> {
        self.reader.read_range(range).map_err(external).boxed()
    }

    fn get_byte_ranges(
        &mut self,
        ranges: Vec<Range<u64>>,
    ) -> BoxFuture<'_, Result<Vec<Bytes>, ParquetError>> {
        async move { self.reader.read(&ranges).await.map_err(external) }.boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        _: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, Result<Arc<ParquetMetaData>, ParquetError>> {
        let footer = ParquetMetaDataReader::new().with_prefetch_hint(Some(TAIL_BYTES));
        footer
            .load_and_finish(&self.reader, self.bytes)
            .map_ok(Arc::new)
            .boxed()
    }
}
