//! A pass-through node above every operator of a finished plan.
//!
//! It ends cancelled queries, lets other queries run, splits large batches, and reserves the
//! memory that DataFusion's pool does not count: batches in flight, the buffers of Parquet
//! readers, and the input of window functions.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use arrow::array::{RecordBatch, UInt64Array};
use arrow::compute::take_record_batch;
use datafusion::common::Result;
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::scalar_subquery::ScalarSubqueryExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::unnest::UnnestExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use datafusion_distributed::NetworkBoundaryExt as _;
use futures::{TryStreamExt as _, stream};
use watershed_memory::Reservation;

use crate::optimizer::window_keys;
use crate::plans::{is_join, with_inputs};
use crate::runtime::{Scope, check_cancelled, width};

/// The time after which a task lets other tasks run.
const TIME_SLICE: Duration = Duration::from_millis(10);
/// An estimate of what a Parquet reader holds for one column: chunk, dictionary, page, decoder.
const READER_COLUMN_BYTES: usize = 128 << 10;

type Plan = Arc<dyn ExecutionPlan>;

/// The use that the operator above makes of a batch.
#[derive(Clone, Copy, Debug)]
enum Consumer {
    /// Passes it on, or counts its own memory.
    Passes,
    /// Collects rows until it has a full batch.
    Coalesces,
    /// May copy one row into all rows of a batch.
    Replicates,
    /// Copies the other columns of a row for each element of its lists.
    Unnests {
        /// The number of lists that it does not copy.
        lists: usize,
    },
    /// Keeps all rows.
    Buffers {
        /// Whether a function copies a value of variable size from one row into all others.
        replicates: bool,
    },
}

/// Adds checkpoints to a plan.
pub fn insert(plan: Plan) -> Result<Plan> {
    above(plan, Consumer::Passes)
}

/// The same for a plan whose rows are repartitioned.
pub fn insert_below_exchange(plan: Plan) -> Result<Plan> {
    above(plan, Consumer::Coalesces)
}

fn above(plan: Plan, consumer: Consumer) -> Result<Plan> {
    check_cancelled()?;
    // The nodes that run a stage add its checkpoints.
    if plan.is_network_boundary() {
        return Ok(Arc::new(Checkpoint {
            input: plan,
            consumer,
        }));
    }
    let children = plan.children().into_iter().enumerate();
    let children = children
        .map(|(index, child)| {
            above(
                window_keys::sorted(&plan, child)?,
                consumer_of(&plan, index),
            )
        })
        .collect::<Result<Vec<_>>>()?;
    let input = if children.is_empty() {
        plan
    } else {
        with_inputs(plan, children)?
    };
    let only_forwards = input.is::<UnionExec>()
        || input.is::<CooperativeExec>()
        || input.is::<CoalescePartitionsExec>();
    if only_forwards && matches!(consumer, Consumer::Passes) {
        return Ok(input);
    }
    Ok(Arc::new(Checkpoint { input, consumer }))
}

fn consumer_of(plan: &Plan, child: usize) -> Consumer {
    if plan.is::<FilterExec>() || plan.is::<RepartitionExec>() {
        Consumer::Coalesces
    } else if plan.is::<WindowAggExec>() {
        let (schema, inputs) = (plan.schema(), plan.children()[0].schema().fields().len());
        let mut results = schema.fields().iter().skip(inputs);
        Consumer::Buffers {
            replicates: results.any(|field| !width::is_fixed(field.data_type())),
        }
    } else if let Some(unnest) = plan.downcast_ref::<UnnestExec>() {
        Consumer::Unnests {
            lists: unnest.list_column_indices().len(),
        }
    } else if plan.is::<BoundedWindowAggExec>()
        || (plan.is::<ScalarSubqueryExec>() && child > 0)
        || is_join(plan.as_ref())
    {
        Consumer::Replicates
    } else {
        Consumer::Passes
    }
}

#[derive(Debug)]
struct Checkpoint {
    input: Plan,
    consumer: Consumer,
}

impl Checkpoint {
    /// The memory of the Parquet reader below, if there is one. Small files need less.
    fn reader_bytes(&self, partition: usize) -> Option<usize> {
        let source = self.input.downcast_ref::<DataSourceExec>()?.data_source();
        let files = source
            .downcast_ref::<FileScanConfig>()?
            .file_groups
            .get(partition)?;
        let largest =
            usize::try_from(files.iter().map(|file| file.object_meta.size).max()?).ok()?;
        let columns = self.input.schema().fields().len();
        let all_columns = watershed_schema::Column::ALL.len();
        Some(
            (columns * READER_COLUMN_BYTES).min(largest * 16)
                + (largest / all_columns * columns).min(16 << 20),
        )
    }
}

impl DisplayAs for Checkpoint {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for Checkpoint {
    crate::accepts_no_dynamic_filter!();

    fn name(&self) -> &'static str {
        "Checkpoint"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        Ok(Arc::new(Self {
            input: children.swap_remove(0),
            consumer: self.consumer,
        }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let scope = Scope::current();
        let batch_rows = context.session_config().batch_size();
        let can_spill =
            matches!(self.consumer, Consumer::Buffers { .. }) && scope.can_still_spill();
        let operator =
            can_spill.then(|| MemoryConsumer::new("window").register(context.memory_pool()));
        let input = self.input.execute(partition, context)?;
        let batches = Batches {
            batch_rows,
            input,
            consumer: self.consumer,
            is_window: self.input.is::<WindowAggExec>() || self.input.is::<BoundedWindowAggExec>(),
            is_unnest: self.input.is::<UnnestExec>(),
            reader_bytes: self.reader_bytes(partition).unwrap_or(0),
            reservation: scope.reservation(),
            operator,
            scope,
            rest: None,
            kept_rows: 0,
            kept_bytes: 0,
            widest_bytes: 0,
            yielded: Instant::now(),
        };
        let batches = stream::try_unfold(Box::new(batches), async |mut batches| {
            Ok(batches.next().await?.map(|batch| (batch, batches)))
        });
        // Some operators poll their input again after its end.
        let batches = futures::StreamExt::fuse(batches);
        Ok(Box::pin(RecordBatchStreamAdapter::new(
            self.schema(),
            batches,
        )))
    }
}

struct Batches {
    input: SendableRecordBatchStream,
    consumer: Consumer,
    is_window: bool,
    /// That operator slices the rows of a long list itself.
    is_unnest: bool,
    batch_rows: usize,
    reader_bytes: usize,
    scope: Arc<Scope>,
    /// The most that was needed so far.
    reservation: Reservation,
    /// In its place: the query's own memory, whose refusal makes the query spill.
    operator: Option<MemoryReservation>,
    /// The remaining rows of a batch that was split.
    rest: Option<RecordBatch>,
    /// The rows that the consumer may still hold.
    kept_rows: usize,
    kept_bytes: usize,
    widest_bytes: usize,
    yielded: Instant,
}

impl Batches {
    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        if self.yielded.elapsed() > TIME_SLICE {
            tokio::task::yield_now().await;
            self.yielded = Instant::now();
        }
        check_cancelled()?;
        self.reserve(0).await?;
        let is_part = self.rest.is_some();
        let next = match self.rest.take() {
            Some(rest) => Some(rest),
            None => self.input.try_next().await?,
        };
        let Some(mut batch) = next else {
            return Ok(None);
        };
        if self.is_window {
            self.scope.window_bytes.store(0, Ordering::Relaxed);
        }
        if batch.num_rows() > self.batch_rows {
            if !is_part {
                self.reserve(width::of_batch(&batch)).await?;
            }
            self.rest = Some(batch.slice(self.batch_rows, batch.num_rows() - self.batch_rows));
            batch = batch.slice(0, self.batch_rows);
        }
        let bytes = self.needed_for(&batch)?;
        self.reserve(bytes).await?;
        let is_slice = is_part
            || self.rest.is_some()
            || self.is_unnest && batch.get_array_memory_size() > 2 * width::of_batch(&batch);
        if is_slice && batch.num_columns() > 0 {
            // Joins and sorts would count the whole batch's buffers once for each slice.
            let rows = UInt64Array::from_iter_values(0..batch.num_rows() as u64);
            batch = take_record_batch(&batch, &rows)?;
        }
        Ok(Some(batch))
    }

    fn needed_for(&mut self, batch: &RecordBatch) -> Result<usize> {
        let (mut rows, mut bytes) = (batch.num_rows(), width::of_batch(batch));
        match self.consumer {
            Consumer::Passes => {}
            Consumer::Unnests { lists } => bytes += width::of_unnested(batch, lists),
            Consumer::Buffers { replicates } => {
                // It concatenates the batches at the end.
                self.kept_bytes += 2 * bytes;
                self.kept_rows += rows;
                if replicates {
                    let widest = batch
                        .columns()
                        .iter()
                        .map(|column| width::of_widest(column));
                    self.widest_bytes = widest.fold(self.widest_bytes, usize::max);
                }
                return Ok(self.kept_bytes + self.widest_bytes * self.kept_rows);
            }
            Consumer::Coalesces => {
                if self.kept_rows + rows > self.batch_rows {
                    (self.kept_rows, self.kept_bytes) = (0, 0);
                }
                self.kept_rows += rows;
                self.kept_bytes += bytes;
                (rows, bytes) = (self.kept_rows, self.kept_bytes);
            }
            Consumer::Replicates => {
                let widest = batch
                    .columns()
                    .iter()
                    .map(|column| width::of_widest(column));
                (rows, bytes) = (self.batch_rows, widest.sum::<usize>() * self.batch_rows);
            }
        }
        self.scope.restart_if_too_wide(rows, bytes)?;
        Ok(bytes)
    }

    async fn reserve(&mut self, bytes: usize) -> Result<()> {
        if let Some(operator) = &self.operator {
            return operator.try_resize(operator.size().max(bytes + self.reader_bytes));
        }
        let missing = (bytes + self.reader_bytes).saturating_sub(self.reservation.bytes());
        if missing == 0 {
            return Ok(());
        }
        let grown = self.reservation.grow(missing).await;
        grown.map_err(|exhausted| self.scope.fail(exhausted.into()))
    }
}
