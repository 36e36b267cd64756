//! The tasks of one query on one worker. They run on the query threads, in one scope.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock, Weak};
use std::task::Poll;

use arrow::array::RecordBatch;
use datafusion::common::tree_node::TreeNode as _;
use datafusion::common::{DataFusionError, Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, SessionStateBuilder, TaskContext};
use datafusion::physical_optimizer::PhysicalOptimizerRule as _;
use datafusion::physical_optimizer::filter_pushdown::FilterPushdown;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{ExecutionPlanProperties as _, PlanProperties};
use datafusion_distributed::{
    DistributedExt as _, DistributedTaskContext, Worker, WorkerQueryContext,
};
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use watershed_schema::NodeId;

use super::fragment::{FragmentCodec, Host, unless_ended};
use super::messages::Failure;
use super::operators::Operators;
use super::shares::Share;
use super::transport::{self, with_config};
use crate::QueryError;
use crate::codec::decode;
use crate::limits::checkpoint;
use crate::plans::{self, Plan};
use crate::runtime::Scope;
use crate::states;
use crate::upstream::join_filters::BelowJoins;

/// The error that a task passes on, after it has recorded the cause for the coordinator.
const RECORDED: &str = "a task of the query has failed";

type Slot = Mutex<BoxStream<'static, Result<RecordBatch>>>;

/// Dropping this frees all that the tasks hold, whatever the library keeps.
pub(super) struct Tasks {
    pub(super) worker: Worker,
    me: NodeId,
    operators: Operators,
    shares: Vec<Share>,
    failure: Arc<OnceLock<Failure>>,
    stages: Mutex<Vec<(Plan, Arc<TaskContext>)>>,
    streams: Mutex<Vec<Arc<Slot>>>,
}

impl Tasks {
    pub(super) fn new(
        me: NodeId,
        operators: Operators,
        shares: Vec<Share>,
        failure: Arc<OnceLock<Failure>>,
    ) -> Arc<Self> {
        Arc::new_cyclic(|host: &Weak<Self>| {
            let (host, context) = (host.clone(), Arc::clone(&operators.context));
            // The offered session refers to the worker, which would then never be dropped.
            let session = move |mut offered: WorkerQueryContext| {
                let mut config = context.session_config().clone();
                config.set_distributed_user_codec(FragmentCodec(Some(host.clone())));
                if let Some(task) = offered
                    .builder
                    .config()
                    .as_ref()
                    .and_then(|it| it.get_extension::<DistributedTaskContext>())
                {
                    config.set_extension(task);
                }
                std::future::ready(Ok(SessionStateBuilder::new()
                    .with_config(config)
                    .with_runtime_env(context.runtime_env())
                    .build()))
            };
            Self {
                worker: Worker::from_session_builder(session),
                me,
                operators,
                shares,
                failure,
                stages: Mutex::default(),
                streams: Mutex::default(),
            }
        })
    }
}

impl Host for Tasks {
    fn load(
        &self,
        stage: &[u8],
        inputs: &[Plan],
        context: &TaskContext,
    ) -> Result<(usize, Arc<PlanProperties>)> {
        let mut config = context.session_config().clone();
        config.set_distributed_local_worker_context(
            self.worker.to_local_worker_context(transport::url(self.me)),
        );
        let mut plan =
            self.operators
                .decode_tree(&decode(stage)?, &self.shares, &mut inputs.iter())?;
        // A sort with a limit tells the scans below it which rows to skip.
        if plan.exists(|node| Ok(node.fetch().is_some()))? {
            plan = BelowJoins(Arc::new(FilterPushdown::new_post_optimization()))
                .optimize(plan, config.options())?;
        }
        // Its rows can be large, and are not collected into batches.
        let is_ungrouped = plan
            .downcast_ref::<AggregateExec>()
            .is_some_and(|it| it.group_expr().is_empty());
        let plan = states::apply_to_stage(plan, &self.operators.context)?;
        let plan = match is_ungrouped {
            true => checkpoint::insert(plan)?,
            false => checkpoint::insert_below_exchange(plan)?,
        };
        let properties =
            plans::unordered(plan.schema(), plan.output_partitioning().partition_count());
        let mut stages = self.stages.lock();
        stages.push((plan, with_config(context, config)));
        Ok((stages.len() - 1, properties))
    }

    fn execute(&self, stage: usize, partition: usize) -> Result<SendableRecordBatchStream> {
        let (plan, context) = self.stages.lock()[stage].clone();
        let failure = Arc::clone(&self.failure);
        // The library would take a panic for the end of the rows.
        let batches = AssertUnwindSafe(plan.execute(partition, context)?)
            .catch_unwind()
            .map(|batch| batch.unwrap_or_else(|_| internal_err!("a task has panicked")))
            .map_err(move |error| {
                if !is_secondary(&error) {
                    failure
                        .get_or_init(|| Scope::current().cause_of(QueryError::of(error, 0)).into());
                }
                DataFusionError::Execution(RECORDED.to_owned())
            });
        let slot = Arc::new(Mutex::new(batches.boxed()));
        let lent = Lent(Arc::downgrade(&slot));
        self.streams.lock().push(slot);
        let batches = stream::poll_fn(move |task| lent.poll(task));
        Ok(Box::pin(RecordBatchStreamAdapter::new(
            plan.schema(),
            batches,
        )))
    }
}

/// Whether an error only follows from that of another task, or from a broken connection.
pub(super) fn is_secondary(error: &DataFusionError) -> bool {
    match error.find_root() {
        DataFusionError::Execution(text) => text == RECORDED,
        DataFusionError::External(cause) => cause.is::<tonic::Status>(),
        _ => false,
    }
}

/// A stream that is dropped with its reader or with the tasks, whichever comes first.
struct Lent(Weak<Slot>);

impl Lent {
    fn poll(&self, task: &mut std::task::Context<'_>) -> Poll<Option<Result<RecordBatch>>> {
        unless_ended(&self.0)?.lock().poll_next_unpin(task)
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        if let Some(slot) = self.0.upgrade() {
            *slot.lock() = stream::empty().boxed();
        }
    }
}
