//! Parquet. Its rows take the way of JSON, so that lists, maps and decimals have one form in both.

mod width;

use std::fs::File;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, StringArray};
use arrow::error::ArrowError;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use parquet::file::metadata::RowGroupMetaData;

use super::json;
use crate::error::Error;
use crate::record::Each;

const BATCH_BYTES: usize = 8 << 20;
const BATCH_ROWS: usize = 1_024;
/// Up to this size, a row that is too large is decoded and then rejected like one of JSON.
const DECODED_BYTES_MAX: usize = 128 << 20;

pub(super) fn read(file: File, each: Each<'_>) -> Result<(), Error> {
    let footer =
        ArrowReaderMetadata::load(&file, ArrowReaderOptions::new()).map_err(Error::damaged)?;
    let (file, mut number, mut lines) = (Arc::new(file), 0, Vec::new());
    for (index, group) in footer.metadata().row_groups().iter().enumerate() {
        let reader =
            ParquetRecordBatchReaderBuilder::new_with_metadata(file.try_clone()?, footer.clone())
                .with_row_groups(vec![index])
                .with_batch_size(batch_rows(&file, group)?);
        for batch in reader.build().map_err(Error::damaged)? {
            lines.clear();
            let mut writer = arrow::json::LineDelimitedWriter::new(&mut lines);
            let written = batch.and_then(|batch| writer.write(&with_uuids(&batch)?));
            written
                .and_then(|()| writer.finish())
                .map_err(Error::damaged)?;
            for line in std::str::from_utf8(&lines).map_err(Error::damaged)?.lines() {
                number += 1;
                json::row(number, line.as_bytes(), each)?;
            }
        }
    }
    Ok(())
}

/// The rows that fit into a batch even if each has the largest value of every column.
fn batch_rows(file: &Arc<File>, group: &RowGroupMetaData) -> Result<usize, Error> {
    let (rows, mut bytes) = (group.num_rows().try_into().map_err(Error::damaged)?, 0);
    for chunk in group.columns() {
        // JSON repeats the name in each row.
        let name = chunk.column_path().string();
        bytes += name.len() + width::widest(file, chunk, rows).map_err(Error::damaged)?;
        if bytes > DECODED_BYTES_MAX {
            return Err(Error::damaged(format!(
                "with the column {name:.60}, a row has up to {bytes} bytes, limit {DECODED_BYTES_MAX}; write the file without it"
            )));
        }
    }
    Ok((BATCH_BYTES / bytes.max(1)).clamp(1, BATCH_ROWS))
}

/// Gives UUIDs their dashes, so that they equal the ids of live events.
fn with_uuids(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let text = |bytes: &[u8]| {
        let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
        Some(
            [
                &hex[..8],
                &hex[8..12],
                &hex[12..16],
                &hex[16..20],
                &hex[20..],
            ]
            .join("-"),
        )
    };
    let columns = batch.columns().iter().map(|column| -> ArrayRef {
        match column
            .as_fixed_size_binary_opt()
            .filter(|ids| ids.value_length() == 16)
        {
            Some(ids) => Arc::new(ids.iter().map(|id| text(id?)).collect::<StringArray>()),
            None => Arc::clone(column),
        }
    });
    let names = batch.schema_ref().fields().iter().map(|field| field.name());
    RecordBatch::try_from_iter(names.zip(columns))
}
