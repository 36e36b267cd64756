//! Cuts a stream into chunks that fit into memory.

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use datafusion::common::Result;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use futures::TryStreamExt as _;

use crate::runtime::width;

/// Larger chunks save little, and their texts must stay far below Arrow's limit of 2 GiB.
const CHUNK_BYTES_MAX: usize = 64 << 20;
/// The index or the hash of a row, while its chunk is sorted or split.
const ROW_BYTES: usize = 8;

/// The size of a chunk, if the query's memory is to hold `count` of them.
pub(super) fn size(context: &TaskContext, count: usize) -> usize {
    match context.memory_pool().memory_limit() {
        MemoryLimit::Finite(bytes) => (bytes / count).min(CHUNK_BYTES_MAX),
        _ => CHUNK_BYTES_MAX,
    }
}

pub(super) struct Chunks {
    /// None after its end.
    input: Option<SendableRecordBatchStream>,
    chunk_bytes: usize,
    /// Holds the last chunk and one copy of it.
    memory: MemoryReservation,
}

impl Chunks {
    pub(super) fn new(
        input: SendableRecordBatchStream,
        chunk_bytes: usize,
        context: &TaskContext,
    ) -> Self {
        Self {
            input: Some(input),
            chunk_bytes,
            memory: MemoryConsumer::new("chunk").register(context.memory_pool()),
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.input.is_none()
    }

    /// The next batches; fewer if memory is short. An empty stream has one empty chunk.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<RecordBatch>>> {
        self.memory.free();
        let Some(input) = &mut self.input else {
            return Ok(None);
        };
        let (mut batches, mut chunk_bytes) = (Vec::new(), 0);
        while let Some(batch) = input.try_next().await? {
            if batch.num_rows() == 0 {
                continue;
            }
            let bytes = width::of_batch(&batch) + batch.num_rows() * ROW_BYTES;
            batches.push(batch);
            chunk_bytes += bytes;
            if self.memory.try_grow(2 * bytes).is_err() || chunk_bytes >= self.chunk_bytes {
                return Ok(Some(batches));
            }
        }
        self.input = None;
        Ok(Some(batches))
    }

    /// The next chunk that has rows, as one batch.
    pub(super) async fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        let Some(schema) = self.input.as_ref().map(|input| input.schema()) else {
            self.memory.free();
            return Ok(None);
        };
        let batches = self.next().await?.unwrap_or_default();
        if batches.is_empty() {
            return Ok(None);
        }
        Ok(Some(concat_batches(&schema, &batches)?))
    }
}
