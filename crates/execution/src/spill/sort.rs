//! An external sort: writes sorted chunks to disk, and merges them.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::common::Result;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet};
use datafusion::physical_plan::sorts::sort::{SortExec, sort_batch};
use datafusion::physical_plan::sorts::streaming_merge::StreamingMergeBuilder;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, PlanProperties,
};
use futures::{TryStreamExt as _, stream};

use super::Plan;
use super::chunks::{self, Chunks};
use super::pieces::{PIECE_BYTES_MIN, Pieces};
use crate::runtime::disk::SpillFile;
use crate::runtime::{Scope, width};

/// With a lower limit, DataFusion's sort keeps few rows and tells the scan which ones to skip.
const TOP_ROWS_MAX: usize = 10_000;
/// A chunk is copied once, so sorts take a third of the memory.
const CHUNKS_PER_PARTITION: usize = 6;
/// The sorted runs that are merged at once.
const FAN_IN_MIN: usize = 4;
const FAN_IN_MAX: usize = 64;
/// A merge holds two pieces of each run and their keys: together, a chunk.
const PIECES_PER_RUN: usize = 4;

pub(super) fn replace(node: &Plan) -> Option<Plan> {
    let sort = node.downcast_ref::<SortExec>()?;
    let is_large = sort.fetch().is_none_or(|rows| rows > TOP_ROWS_MAX);
    is_large.then(|| external(sort.clone()))
}

pub fn external(sort: SortExec) -> Plan {
    Arc::new(ExternalSort {
        input: Arc::clone(sort.input()),
        sort: Arc::new(sort),
    })
}

#[derive(Debug)]
pub struct ExternalSort {
    input: Plan,
    /// Describes the work; it is not executed.
    pub sort: Arc<SortExec>,
}

impl DisplayAs for ExternalSort {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of ", self.name())?;
        self.sort.fmt_as(format, f)
    }
}

impl ExecutionPlan for ExternalSort {
    crate::accepts_no_dynamic_filter!();

    fn name(&self) -> &'static str {
        "ExternalSort"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.sort.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        let (input, sort) = (children.swap_remove(0), Arc::clone(&self.sort));
        Ok(Arc::new(Self { input, sort }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let partitions = self.input.output_partitioning().partition_count();
        let partitions = partitions.max(context.session_config().target_partitions());
        let input = self.input.execute(partition, Arc::clone(&context))?;
        let chunk_bytes = chunks::size(&context, CHUNKS_PER_PARTITION * partitions).max(1);
        let fan_in = chunk_bytes / (PIECES_PER_RUN * PIECE_BYTES_MIN);
        let sorter = Sorter {
            sort: Arc::clone(&self.sort),
            chunk_bytes,
            fan_in: fan_in.clamp(FAN_IN_MIN, FAN_IN_MAX),
            batch_rows: context.session_config().batch_size(),
            context,
        };
        let sorted = stream::once(sorter.run(input)).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(
            self.schema(),
            sorted,
        )))
    }
}

struct Sorter {
    sort: Arc<SortExec>,
    chunk_bytes: usize,
    fan_in: usize,
    /// The batches of a merge; it keeps the pieces that a batch comes from.
    batch_rows: usize,
    context: Arc<TaskContext>,
}

impl Sorter {
    async fn run(mut self, input: SendableRecordBatchStream) -> Result<SendableRecordBatchStream> {
        let mut chunks = Chunks::new(input, self.chunk_bytes, &self.context);
        let (mut runs, mut only) = (VecDeque::new(), None);
        let mut file = None;
        while let Some(chunk) = chunks.next_batch().await? {
            let sorted = sort_batch(&chunk, self.sort.expr(), self.sort.fetch())?;
            drop(chunk);
            if runs.is_empty() && chunks.has_ended() {
                only = Some(sorted);
                break;
            }
            let file = match &file {
                Some(file) => file,
                None => file.insert(Scope::current().spill_file()?),
            };
            let mut run = Pieces::default();
            self.write(&mut run, file, &sorted)?;
            runs.push_back(run);
        }
        if runs.is_empty() {
            // The checkpoint above splits the batch, and counts its memory.
            let rows = stream::iter(only.map(Ok));
            return Ok(Box::pin(RecordBatchStreamAdapter::new(
                self.sort.schema(),
                rows,
            )));
        }
        drop((chunks, file));
        while runs.len() > self.fan_in {
            let count = self.fan_in.min(runs.len() - self.fan_in + 1);
            let mut merged = self.merge(runs.drain(..count).collect())?;
            let (file, mut run) = (Scope::current().spill_file()?, Pieces::default());
            while let Some(batch) = merged.try_next().await? {
                self.write(&mut run, &file, &batch)?;
                tokio::task::yield_now().await;
            }
            runs.push_back(run);
        }
        self.merge(runs.into())
    }

    fn write(
        &mut self,
        run: &mut Pieces,
        file: &Arc<SpillFile>,
        sorted: &RecordBatch,
    ) -> Result<()> {
        let rows = sorted.num_rows();
        let row_bytes = width::of_batch(sorted) / rows.max(1) + 1;
        let quarter_rows = self.chunk_bytes / PIECES_PER_RUN / row_bytes;
        self.batch_rows = self.batch_rows.min(quarter_rows.max(1));
        let piece_rows = (quarter_rows / self.fan_in).max(1);
        (0..rows).step_by(piece_rows).try_for_each(|first| {
            run.write(file, sorted.slice(first, piece_rows.min(rows - first)))
        })
    }

    fn merge(&self, runs: Vec<Pieces>) -> Result<SendableRecordBatchStream> {
        let schema = self.sort.schema();
        let runs = runs.into_iter().map(|run| run.read(Arc::clone(&schema)));
        StreamingMergeBuilder::new()
            .with_streams(runs.collect())
            .with_schema(schema)
            .with_expressions(self.sort.expr())
            .with_fetch(self.sort.fetch())
            .with_batch_size(self.batch_rows)
            .with_metrics(BaselineMetrics::new(&ExecutionPlanMetricsSet::new(), 0))
            .with_reservation(MemoryConsumer::new("merge").register(self.context.memory_pool()))
            .build()
    }
}
