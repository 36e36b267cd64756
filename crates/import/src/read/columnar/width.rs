//! Measures the rows of a row group without expanding them.
//!
//! The sizes in a footer are those of encoded values, which dictionaries, shared prefixes and runs
//! make arbitrarily small. Parquet's column readers return references into the pages instead.

use std::fs::File;
use std::sync::Arc;

use parquet::basic::{Encoding, Type};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl, get_column_reader};
use parquet::data_type::{AsBytes as _, DataType};
use parquet::errors::Result;
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::serialized_reader::SerializedPageReader;

/// Counted for each value and null: a number, or the offset of a text.
const SLOT_BYTES: usize = 8;
/// Values keep their pages in memory, so larger chunks are measured one row at a time.
const SMALL_CHUNK_BYTES: i64 = 64 << 20;
const STEP_ROWS: usize = 1_024;

/// The most bytes that one of the `rows` has in a column.
pub(super) fn widest(file: &Arc<File>, chunk: &ColumnChunkMetaData, rows: usize) -> Result<usize> {
    if is_flat(chunk) && chunk.column_type() != Type::BYTE_ARRAY {
        return Ok(slot_bytes(chunk));
    }
    let pages = SerializedPageReader::new(Arc::clone(file), chunk, rows, None)?;
    match get_column_reader(chunk.column_descr_ptr(), Box::new(pages)) {
        ColumnReader::BoolColumnReader(reader) => measure(reader, chunk),
        ColumnReader::Int32ColumnReader(reader) => measure(reader, chunk),
        ColumnReader::Int64ColumnReader(reader) => measure(reader, chunk),
        ColumnReader::Int96ColumnReader(reader) => measure(reader, chunk),
        ColumnReader::FloatColumnReader(reader) => measure(reader, chunk),
        ColumnReader::DoubleColumnReader(reader) => measure(reader, chunk),
        ColumnReader::ByteArrayColumnReader(reader) => measure(reader, chunk),
        ColumnReader::FixedLenByteArrayColumnReader(reader) => measure(reader, chunk),
    }
}

fn is_flat(chunk: &ColumnChunkMetaData) -> bool {
    chunk.column_descr().max_rep_level() == 0
}

fn slot_bytes(chunk: &ColumnChunkMetaData) -> usize {
    SLOT_BYTES + usize::try_from(chunk.column_descr().type_length()).unwrap_or(0)
}

fn measure<T: DataType>(
    mut reader: ColumnReaderImpl<T>,
    chunk: &ColumnChunkMetaData,
) -> Result<usize> {
    let is_small = is_flat(chunk)
        && chunk.uncompressed_size() <= SMALL_CHUNK_BYTES
        && chunk
            .encodings()
            .all(|one| one != Encoding::DELTA_BYTE_ARRAY);
    let step = if is_small { STEP_ROWS } else { 1 };
    let (mut definitions, mut repetitions, mut values) = (Vec::new(), Vec::new(), Vec::new());
    let mut widest = 0;
    loop {
        definitions.clear();
        repetitions.clear();
        let (_, _, slots) = reader.read_records(
            step,
            Some(&mut definitions),
            Some(&mut repetitions),
            &mut values,
        )?;
        if slots == 0 {
            return Ok(widest);
        }
        let lengths = values.drain(..).map(|value| value.as_bytes().len());
        widest = widest.max(match is_small {
            true => slot_bytes(chunk) + lengths.max().unwrap_or(0),
            false => slots * slot_bytes(chunk) + lengths.sum::<usize>(),
        });
    }
}
