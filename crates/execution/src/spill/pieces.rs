//! Batches in spill files. Each is an Arrow IPC stream of its own, so they can be read in any order.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::buffer::Buffer;
use arrow::datatypes::SchemaRef;
use arrow::ipc::MetadataVersion;
use arrow::ipc::reader::StreamDecoder;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};
use datafusion::common::{Result, internal_datafusion_err};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::stream;

use crate::runtime::disk::SpillFile;
use crate::runtime::{check_cancelled, width};

/// Smaller pieces cost more for their headers than for their rows.
pub(super) const PIECE_BYTES_MIN: usize = 8 << 10;
/// Enough for all values but 128-bit ones, which the reader copies.
const ALIGNMENT_BYTES: usize = 8;

/// A sequence of batches on disk. The files live as long as some of their pieces do.
#[derive(Debug, Default)]
pub(super) struct Pieces(Vec<(Arc<SpillFile>, Range<u64>)>);

impl Pieces {
    /// The memory that a piece takes while it is on disk, with the slack of the list.
    pub(super) const ENTRY_BYTES: usize = 2 * size_of::<(Arc<SpillFile>, Range<u64>)>();

    pub(super) fn write(&mut self, file: &Arc<SpillFile>, batch: RecordBatch) -> Result<()> {
        check_cancelled()?;
        let batch = width::compact(batch)?;
        let options = IpcWriteOptions::try_new(ALIGNMENT_BYTES, false, MetadataVersion::V5)?;
        let bytes = Vec::with_capacity(width::of_batch(&batch) * 9 / 8 + 1024);
        let mut writer = StreamWriter::try_new_with_options(bytes, batch.schema_ref(), options)?;
        writer.write(&batch)?;
        let place = file.append(&writer.into_inner()?)?;
        self.0.push((Arc::clone(file), place));
        Ok(())
    }

    pub(super) fn append(&mut self, mut more: Self) {
        self.0.append(&mut more.0);
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.iter().map(|(_, at)| at.end - at.start).sum()
    }

    pub(super) fn read(self, schema: SchemaRef) -> SendableRecordBatchStream {
        let batches = self.0.into_iter().map(|(file, place)| {
            check_cancelled()?;
            let mut bytes = Buffer::from_vec(file.read(place)?);
            let batch = StreamDecoder::new().decode(&mut bytes)?;
            batch.ok_or_else(|| internal_datafusion_err!("a spilled batch is incomplete"))
        });
        Box::pin(RecordBatchStreamAdapter::new(schema, stream::iter(batches)))
    }
}
