//! Encodes a query result as a Parquet file, one row group at a time.

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use datafusion::parquet::arrow::ArrowWriter;
use datafusion::parquet::basic::{Compression, ZstdLevel};
use datafusion::parquet::file::properties::WriterProperties;
use watershed_memory::Reservation;

use crate::Encoder;
use crate::runtime::Scope;

/// Encoded bytes at which a row group is closed and sent.
const ROW_GROUP_BYTES: usize = 4 << 20;

/// The pieces that it returns, concatenated, are the file.
#[derive(Default)]
pub struct ParquetWriter {
    writer: Option<ArrowWriter<Vec<u8>>>,
    /// The memory of the open row group.
    memory: Option<Reservation>,
}

const BEGUN: &str = "invariant: `begin` is called first";

impl Encoder for ParquetWriter {
    fn begin(&mut self, schema: &Schema) -> Result<Vec<u8>, ArrowError> {
        let properties = WriterProperties::builder()
            .set_compression(Compression::ZSTD(ZstdLevel::default()))
            .build();
        self.writer = Some(ArrowWriter::try_new(
            Vec::new(),
            schema.clone().into(),
            Some(properties),
        )?);
        Ok(Vec::new())
    }

    fn rows(&mut self, batch: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
        let writer = self.writer.as_mut().expect(BEGUN);
        writer.write(batch)?;
        if writer.in_progress_size() >= ROW_GROUP_BYTES {
            writer.flush()?;
        }
        drop(self.memory.take());
        self.memory = Some(Scope::current().reserve(writer.memory_size())?);
        Ok(std::mem::take(writer.inner_mut()))
    }

    fn end(&mut self) -> Result<Vec<u8>, ArrowError> {
        let writer = self.writer.as_mut().expect(BEGUN);
        writer.finish()?;
        Ok(std::mem::take(writer.inner_mut()))
    }
}
