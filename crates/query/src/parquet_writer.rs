//! Encodes a query result as a Parquet file, one row group at a time.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::parquet::arrow::ArrowWriter;
use datafusion::parquet::basic::{Compression, ZstdLevel};
use datafusion::parquet::errors::ParquetError;
use datafusion::parquet::file::properties::WriterProperties;

use crate::QueryError;

/// Encoded bytes at which a row group is closed and sent.
const ROW_GROUP_BYTES: usize = 4 << 20;

/// The pieces that it returns, concatenated, are the file.
pub struct ParquetWriter(Box<ArrowWriter<Vec<u8>>>);

impl ParquetWriter {
    /// Starts a file.
    ///
    /// # Errors
    /// When Parquet has no type for a column.
    pub fn new(schema: SchemaRef) -> Result<Self, QueryError> {
        let properties = WriterProperties::builder()
            .set_compression(Compression::ZSTD(ZstdLevel::default()))
            .build();
        let writer = ArrowWriter::try_new(Vec::new(), schema, Some(properties));
        Ok(Self(Box::new(writer.map_err(unsupported)?)))
    }

    /// Adds rows and returns the next piece, which may be empty.
    ///
    /// # Errors
    /// When a value cannot be encoded.
    pub fn write(&mut self, batch: &RecordBatch) -> Result<Vec<u8>, QueryError> {
        self.0.write(batch).map_err(unsupported)?;
        if self.0.in_progress_size() >= ROW_GROUP_BYTES {
            self.0.flush().map_err(unsupported)?;
        }
        Ok(std::mem::take(self.0.inner_mut()))
    }

    /// Returns the last piece.
    ///
    /// # Errors
    /// When a value cannot be encoded.
    pub fn finish(&mut self) -> Result<Vec<u8>, QueryError> {
        self.0.finish().map_err(unsupported)?;
        Ok(std::mem::take(self.0.inner_mut()))
    }
}

fn unsupported(error: ParquetError) -> QueryError {
    QueryError::invalid(
        "format",
        format!("cannot write the result as Parquet: {error}"),
    )
}
