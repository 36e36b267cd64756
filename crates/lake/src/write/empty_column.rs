//! Writes a column in which every row is null, which most columns of a file are.

use std::io::Write;

use parquet::column::writer::ColumnWriter as Typed;
use parquet::errors::{ParquetError, Result};
use parquet::file::writer::SerializedRowGroupWriter;

/// Definition levels of null values.
static NULLS: [i16; 4_096] = [0; 4_096];

/// Writes the next column, which must be nullable. An Arrow writer would examine each row.
pub(crate) fn append<W: Write + Send>(
    group: &mut SerializedRowGroupWriter<'_, W>,
    rows: usize,
) -> Result<()> {
    let mut column = group
        .next_column()?
        .ok_or_else(|| ParquetError::General("the row group has no more columns".to_owned()))?;
    for from in (0..rows).step_by(NULLS.len()) {
        let levels = Some(&NULLS[..NULLS.len().min(rows - from)]);
        match column.untyped() {
            Typed::BoolColumnWriter(writer) => writer.write_batch(&[], levels, None),
            Typed::Int32ColumnWriter(writer) => writer.write_batch(&[], levels, None),
            Typed::Int64ColumnWriter(writer) => writer.write_batch(&[], levels, None),
            Typed::Int96ColumnWriter(writer) => writer.write_batch(&[], levels, None),
            Typed::FloatColumnWriter(writer) => writer.write_batch(&[], levels, None),
            Typed::DoubleColumnWriter(writer) => writer.write_batch(&[], levels, None),
            Typed::ByteArrayColumnWriter(writer) => writer.write_batch(&[], levels, None),
            Typed::FixedLenByteArrayColumnWriter(writer) => writer.write_batch(&[], levels, None),
        }?;
    }
    column.close()
}
