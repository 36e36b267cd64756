//! A file's rows: which of them go, and a file of those that stay.

use arrow::array::BooleanBufferBuilder;
use arrow::buffer::BooleanBuffer;
use arrow::error::ArrowError;
use futures::TryStreamExt as _;
use iceberg::arrow::ArrowFileReader;
use iceberg::io::FileMetadata;
use iceberg::table::Table;
use parquet::arrow::ProjectionMask;
use parquet::arrow::async_reader::ParquetRecordBatchStreamBuilder;

use super::{DeleteFilter, Hit};
use crate::maintenance::compact::files::Written;
use crate::maintenance::compact::order::Order;
use crate::maintenance::compact::rewrite::{Rewrite, Rewritten};
use crate::{CompactionLimits, LakeError};

/// Marks the rows to delete, reading only the filter's columns.
pub(super) async fn gone(
    table: &Table,
    path: &str,
    size: u64,
    delete_filter: &DeleteFilter,
) -> Result<BooleanBuffer, LakeError> {
    let reader = table.file_io().new_input(path)?.reader().await?;
    let reader = ArrowFileReader::new(FileMetadata { size }, reader);
    let builder = ParquetRecordBatchStreamBuilder::new(reader)
        .await
        .map_err(ArrowError::from)?;
    let columns = ProjectionMask::columns(
        builder.parquet_schema(),
        DeleteFilter::COLUMNS.map(|column| column.name()),
    );
    let mut rows = builder
        .with_projection(columns)
        .build()
        .map_err(ArrowError::from)?;
    let mut gone = BooleanBufferBuilder::new(0);
    while let Some(batch) = rows.try_next().await.map_err(ArrowError::from)? {
        gone.append_buffer(delete_filter.mask(&batch)?.values());
    }
    Ok(gone.finish())
}

/// A file of the rows that stay, in their order, in the partition that the file was in.
pub(super) async fn without(
    table: &Table,
    hit: &Hit,
    delete_filter: &DeleteFilter,
    limits: &CompactionLimits,
    written: &Written,
) -> Result<Option<Rewritten>, LakeError> {
    let order = Order::without(&gone(table, &hit.file.path, hit.file.bytes, delete_filter).await?);
    let rewrite = Rewrite::open(table, std::slice::from_ref(&hit.file), limits, written).await?;
    rewrite
        .write(&order, &hit.spec, hit.file.partition.clone())
        .await
}
