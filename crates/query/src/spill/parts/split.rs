//! Splits rows into parts on disk, by the hash of their keys.

use std::sync::Arc;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use datafusion::common::Result;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::runtime::JoinSet;
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{ExecutionPlanProperties as _, PhysicalExpr};
use futures::stream::select_all;

use crate::runtime::Scope;
use crate::spill::Plan;
use crate::spill::chunks::{self, Chunks};
use crate::spill::pieces::Pieces;

/// One for each value of a byte of the hash.
pub(super) const PARTS: usize = 256;
/// The hash tables of the operators have other seeds, so a part fills all of their slots.
const SEED: u64 = 0x7061_7274_7320_6f66;
/// A chunk is copied once, so splitting takes an eighth of the memory.
const CHUNKS_PER_THREAD: usize = 16;

pub(super) type Keys = Vec<Arc<dyn PhysicalExpr>>;

/// Reads all of `input`. `index` holds the memory of the lists of pieces.
pub(super) async fn split(
    input: &Plan,
    keys: &Keys,
    context: &Arc<TaskContext>,
    index: &Arc<MemoryReservation>,
) -> Result<Vec<Pieces>> {
    let partitions = input.output_partitioning().partition_count();
    let threads = context.session_config().target_partitions();
    let mut tasks = JoinSet::new();
    for thread in 0..threads.min(partitions) {
        let streams = (thread..partitions).step_by(threads);
        let streams = streams.map(|partition| input.execute(partition, Arc::clone(context)));
        let rows = select_all(streams.collect::<Result<Vec<_>>>()?);
        let rows = Box::pin(RecordBatchStreamAdapter::new(input.schema(), rows));
        let chunk_bytes = chunks::size(context, CHUNKS_PER_THREAD * threads);
        let chunks = Chunks::new(rows, chunk_bytes, context);
        tasks.spawn(write(chunks, keys.clone(), Arc::clone(index)));
    }
    let mut parts = empty_parts();
    while let Some(written) = tasks.join_next().await {
        let written = written
            .map_err(Box::new)
            .map_err(datafusion::common::DataFusionError::ExecutionJoin)?;
        for (part, pieces) in parts.iter_mut().zip(written?) {
            part.append(pieces);
        }
    }
    Ok(parts)
}

pub(super) fn empty_index(context: &TaskContext) -> Arc<MemoryReservation> {
    Arc::new(MemoryConsumer::new("parts").register(context.memory_pool()))
}

fn empty_parts() -> Vec<Pieces> {
    Vec::from_iter((0..PARTS).map(|_| Pieces::default()))
}

async fn write(
    mut chunks: Chunks,
    keys: Keys,
    index: Arc<MemoryReservation>,
) -> Result<Vec<Pieces>> {
    let (file, mut parts) = (Scope::current().spill_file()?, empty_parts());
    while let Some(chunk) = chunks.next_batch().await? {
        for (part, rows) in parts.iter_mut().zip(rows_by_part(&chunk, &keys)?) {
            if !rows.is_empty() {
                index.try_grow(Pieces::ENTRY_BYTES)?;
                part.write(&file, take_record_batch(&chunk, &UInt32Array::from(rows))?)?;
            }
        }
    }
    Ok(parts)
}

fn rows_by_part(chunk: &RecordBatch, keys: &Keys) -> Result<Vec<Vec<u32>>> {
    let count = chunk.num_rows();
    let keys = keys
        .iter()
        .map(|key| key.evaluate(chunk)?.into_array(count));
    let mut hashes = vec![0; count];
    create_hashes(
        &keys.collect::<Result<Vec<_>>>()?,
        &RandomState::with_seed(SEED),
        &mut hashes,
    )?;
    let mut parts = Vec::from_iter((0..PARTS).map(|_| Vec::with_capacity(count / PARTS * 9 / 8)));
    for (row, hash) in (0..).zip(hashes) {
        parts[usize::from(hash.to_le_bytes()[4])].push(row);
    }
    Ok(parts)
}
