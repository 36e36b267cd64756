//! Reads a few columns of a data file completely, past the cache of file contents.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array as _, AsArray as _, Int64Array, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Int64Type};
use arrow::error::ArrowError;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _, TryStreamExt as _};
use iceberg::table::Table;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::ArrowReaderOptions;
use parquet::arrow::async_reader::{AsyncFileReader, ParquetRecordBatchStreamBuilder};
use parquet::errors::ParquetError;
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData};
use watershed_schema::Column;
use watershed_schema::arrow::schema_of;

use crate::format::column_types::as_type;
use crate::format::file_columns;
use crate::storage::Files;
use crate::{FileReader, LakeError, schema};

/// The end of a file that usually has its footer.
const TAIL_BYTES: usize = 64 << 10;

/// Passes the rows to `take` in order, with those of the columns that the file has.
pub(crate) async fn each_batch(
    table: &Table,
    files: &Files,
    (path, bytes): (&str, u64),
    columns: &[Column],
    take: impl FnMut(&RecordBatch) -> Result<(), ArrowError>,
) -> Result<(), LakeError> {
    let reader = FileReader::new(files, table.file_io(), path, bytes)?.once();
    let read = decode(table, Input(reader.clone()), columns, take).await;
    read.map_err(|error| reader.blame(error))
}

async fn decode(
    table: &Table,
    reader: Input,
    columns: &[Column],
    mut take: impl FnMut(&RecordBatch) -> Result<(), ArrowError>,
) -> Result<(), LakeError> {
    // The Arrow types that another writer recorded, such as large strings, are not ours.
    let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
    let builder = ParquetRecordBatchStreamBuilder::new_with_options(reader, options).await?;
    let stored = file_columns::by_id(table.metadata(), builder.parquet_schema())?;
    let columns: BTreeMap<usize, Column> = columns
        .iter()
        .copied()
        .filter_map(|column| Some((stored.get(&schema::id(column))?.root, column)))
        .collect();
    let projection = ProjectionMask::roots(builder.parquet_schema(), columns.keys().copied());
    let ours = schema_of(&Vec::from_iter(columns.into_values()));
    let mut rows = builder.with_projection(projection).build()?;
    while let Some(batch) = rows.try_next().await? {
        let columns = (batch.columns().iter().zip(ours.fields()))
            .map(|(column, field)| Ok((field.name(), as_type(column, field)?)))
            .collect::<Result<Vec<_>, ArrowError>>()?;
        take(&RecordBatch::try_from_iter(columns)?)?;
        tokio::task::consume_budget().await;
    }
    Ok(())
}

/// A column of texts; none in a file that is older than the column.
pub(crate) fn texts_of(
    rows: &RecordBatch,
    column: Column,
) -> Result<Option<&StringArray>, ArrowError> {
    let Some(texts) = rows.column_by_name(column.name()) else {
        return Ok(None);
    };
    texts
        .as_string_opt::<i32>()
        .map(Some)
        .ok_or_else(|| unfit(column))
}

pub(crate) fn text(texts: Option<&StringArray>, row: usize) -> Option<&str> {
    texts
        .filter(|texts| texts.is_valid(row))
        .map(|texts| texts.value(row))
}

/// A column of whole numbers or times; nulls in a file that lacks it.
pub(crate) fn numbers_of(rows: &RecordBatch, column: Column) -> Result<Int64Array, ArrowError> {
    let Some(numbers) = rows.column_by_name(column.name()) else {
        return Ok(Int64Array::new_null(rows.num_rows()));
    };
    Ok(arrow::compute::cast(numbers, &DataType::Int64)?
        .as_primitive::<Int64Type>()
        .clone())
}

pub(crate) fn unfit(column: Column) -> ArrowError {
    ArrowError::SchemaError(format!(
        "column {} has another type than ours",
        column.name()
    ))
}

/// A data file as Parquet's reader takes it.
struct Input(FileReader);

fn external(error: LakeError) -> ParquetError {
    ParquetError::External(Box::new(error))
}

impl AsyncFileReader for Input {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, ParquetError>> {
        self.0.read_range(range).map_err(external).boxed()
    }

    fn get_byte_ranges(
        &mut self,
        ranges: Vec<Range<u64>>,
    ) -> BoxFuture<'_, Result<Vec<Bytes>, ParquetError>> {
        async move { self.0.read(&ranges).await.map_err(external) }.boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        _: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, Result<Arc<ParquetMetaData>, ParquetError>> {
        let footer = self.0.footer(TAIL_BYTES, PageIndexPolicy::Skip);
        (footer.map_ok(|(_, footer)| Arc::new(footer)))
            .map_err(external)
            .boxed()
    }
}
