//! Splits rows into parts on disk, by the hash of their keys.

use std::sync::Arc;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::runtime::JoinSet;
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{ExecutionPlanProperties as _, PhysicalExpr};
use futures::stream::select_all;

use crate::runtime::Scope;
use crate::spill::Plan;
use crate::spill::chunks::{self, Chunks};
use crate::spill::pieces::{PIECE_BYTES_MIN, Pieces};

const PARTS_MIN: usize = 32;
/// One for each value of a byte of the hash.
const PARTS_MAX: usize = 256;
/// The hash tables of the operators have other seeds, so a part fills all of their slots.
const SEED: u64 = 0x7061_7274_7320_6f66;
/// A chunk is copied once, so splitting takes an eighth of the memory.
const CHUNKS_PER_THREAD: usize = 16;

pub(super) type Keys = Vec<Arc<dyn PhysicalExpr>>;

/// Splits the inputs of one operator in the same way.
pub(super) struct Splitter {
    context: Arc<TaskContext>,
    threads: usize,
    chunk_bytes: usize,
    /// A power of two.
    pub(super) parts: usize,
    /// The memory of the lists of pieces.
    index: MemoryReservation,
}

impl Splitter {
    pub(super) fn new(context: Arc<TaskContext>) -> Arc<Self> {
        let threads = context.session_config().target_partitions();
        let chunk_bytes = chunks::size(&context, CHUNKS_PER_THREAD * threads);
        let parts = (chunk_bytes / PIECE_BYTES_MIN).clamp(PARTS_MIN, PARTS_MAX);
        Arc::new(Self {
            threads,
            chunk_bytes,
            parts: parts.next_power_of_two(),
            index: MemoryConsumer::new("parts").register(context.memory_pool()),
            context,
        })
    }

    /// Reads all of `input`.
    pub(super) async fn split(self: &Arc<Self>, input: &Plan, keys: &Keys) -> Result<Vec<Pieces>> {
        let partitions = input.output_partitioning().partition_count();
        let mut tasks = JoinSet::new();
        for thread in 0..self.threads.min(partitions) {
            let streams = (thread..partitions).step_by(self.threads);
            let streams = streams.map(|at| input.execute(at, Arc::clone(&self.context)));
            let rows = select_all(streams.collect::<Result<Vec<_>>>()?);
            let rows = Box::pin(RecordBatchStreamAdapter::new(input.schema(), rows));
            let chunks = Chunks::new(rows, self.chunk_bytes, &self.context);
            tasks.spawn(Arc::clone(self).write(chunks, keys.clone()));
        }
        let mut parts = self.empty_parts();
        while let Some(written) = tasks.join_next().await {
            let written = written.map_err(|error| DataFusionError::ExecutionJoin(error.into()))?;
            for (part, pieces) in parts.iter_mut().zip(written?) {
                part.append(pieces);
            }
        }
        Ok(parts)
    }

    fn empty_parts(&self) -> Vec<Pieces> {
        Vec::from_iter((0..self.parts).map(|_| Pieces::default()))
    }

    async fn write(self: Arc<Self>, mut chunks: Chunks, keys: Keys) -> Result<Vec<Pieces>> {
        let (file, mut parts) = (Scope::current().spill_file()?, self.empty_parts());
        while let Some(chunk) = chunks.next_batch().await? {
            for (part, rows) in parts.iter_mut().zip(self.rows_by_part(&chunk, &keys)?) {
                if !rows.is_empty() {
                    self.index.try_grow(Pieces::ENTRY_BYTES)?;
                    part.write(&file, take_record_batch(&chunk, &UInt32Array::from(rows))?)?;
                }
            }
        }
        Ok(parts)
    }

    fn rows_by_part(&self, chunk: &RecordBatch, keys: &Keys) -> Result<Vec<Vec<u32>>> {
        let count = chunk.num_rows();
        let keys = keys
            .iter()
            .map(|key| key.evaluate(chunk)?.into_array(count));
        let (keys, mut hashes) = (keys.collect::<Result<Vec<_>>>()?, vec![0; count]);
        create_hashes(&keys, &RandomState::with_seed(SEED), &mut hashes)?;
        let usual_rows = count / self.parts * 9 / 8;
        let mut parts = Vec::from_iter((0..self.parts).map(|_| Vec::with_capacity(usual_rows)));
        for (row, hash) in (0..).zip(hashes) {
            parts[usize::from(hash.to_le_bytes()[4]) & (self.parts - 1)].push(row);
        }
        Ok(parts)
    }
}
