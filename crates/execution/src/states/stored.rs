//! A state as bytes: Arrow's stream format, without the names of the columns.

use std::io::Cursor;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::{Field, Schema, SchemaRef};
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};
use arrow::ipc::{CompressionType, MetadataVersion};
use bytes::Bytes;
use datafusion::common::Result;

use super::recipe::Recipe;
use crate::runtime::width;

/// A smaller state is not compressed.
const PLAIN_BYTES_MAX: usize = 16 << 10;

/// The same rows with a schema that may differ in names and in what is nullable.
pub(super) fn relabelled(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    Ok(RecordBatch::try_new(
        Arc::clone(schema),
        batch.columns().to_vec(),
    )?)
}

pub(super) fn encode(batches: &[RecordBatch], recipe: &Recipe) -> Result<Bytes> {
    let schema = &recipe.schema;
    let all = width::compact(concat_batches(schema, batches)?)?;
    if all.num_rows() == 0 {
        return Ok(Bytes::new());
    }
    let fields = schema.fields().iter();
    let fields = fields.map(|field| Field::new("", field.data_type().clone(), true));
    let nameless = Arc::new(Schema::new(Vec::from_iter(fields)));
    let shrinks = width::of_batch(&all) > PLAIN_BYTES_MAX && recipe.packer().is_none();
    let compression = shrinks.then_some(CompressionType::ZSTD);
    let options = IpcWriteOptions::try_new(8, false, MetadataVersion::V5)?;
    let options = options.try_with_compression(compression)?;
    let mut writer = StreamWriter::try_new_with_options(Vec::new(), &nameless, options)?;
    writer.write(&relabelled(&all, &nameless)?)?;
    Ok(writer.into_inner()?.into_boxed_slice().into())
}

/// `None` for a state without rows.
pub(super) fn decode(state: &Bytes, schema: &SchemaRef) -> Result<Option<RecordBatch>> {
    if state.is_empty() {
        return Ok(None);
    }
    let batch = StreamReader::try_new(Cursor::new(state), None)?.next();
    batch.map(|batch| relabelled(&batch?, schema)).transpose()
}
