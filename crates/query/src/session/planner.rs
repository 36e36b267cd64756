//! Optimizes a logical plan, creates physical plans for it, and starts them.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigNonZeroUsize;
use datafusion::execution::{SendableRecordBatchStream, SessionState, TaskContext};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use datafusion::prelude::DataFrame;
use futures::future::BoxFuture;
use watershed_memory::Reservation;

use crate::limits::{batch_size, checkpoint, expansion};
use crate::optimizer::unused_columns;
use crate::runtime::{Scope, threads};
use crate::upstream::{top_groups, volatile};

/// Optimizing a larger plan keeps a thread busy for a noticeable time.
const LARGE_NODES: usize = 1_000;
/// The memory of one node of a plan, with the copies that the optimizer holds.
const NODE_BYTES: usize = 512;
const EAGER_ROWS: usize = 1_024;

/// A physical plan and the context to run it in.
pub(crate) struct Executable {
    pub(crate) plan: Arc<dyn ExecutionPlan>,
    pub(crate) context: Arc<TaskContext>,
}

impl Executable {
    /// Optimizes a query and chooses its batch size.
    pub(crate) fn of(query: DataFrame) -> BoxFuture<'static, Result<Self>> {
        Box::pin(async move {
            let (planner, plan) = Planner::optimize(query)?;
            planner.physical(&plan).await
        })
    }

    pub(crate) fn execute(self) -> Result<SendableRecordBatchStream> {
        execute_stream(checkpoint::insert(self.plan)?, self.context)
    }
}

/// Creates physical plans for an optimized query, or for variants of it.
#[derive(Clone)]
pub(crate) struct Planner {
    pub(crate) state: Box<SessionState>,
    is_large: bool,
    _memory: Arc<Reservation>,
}

impl Planner {
    pub(crate) fn optimize(query: DataFrame) -> Result<(Self, LogicalPlan)> {
        let (mut state, plan) = query.into_parts();
        let scope = Scope::current();
        let nodes = expansion::expanded_nodes(&plan)?;
        let _memory = Arc::new(scope.reserve(nodes * NODE_BYTES)?);
        let is_large = nodes > LARGE_NODES;
        let optimize = || state.optimize(&unused_columns::of_scan(plan)?);
        let plan = threads::compute(is_large, || scope.while_folding(optimize))?;
        let options = state.config_mut().options_mut();
        let batch_rows = scope.limit_batch_rows(batch_size::of(&plan)?);
        options.execution.batch_size = ConfigNonZeroUsize::try_new(batch_rows)?;
        // A round-robin queue grows while one thread is slow, and a few batches of very wide rows would
        // exceed the query's memory, as would any queue of a query that spills.
        options.optimizer.enable_round_robin_repartition =
            batch_rows >= batch_size::WIDE_ROWS && !scope.is_spilling();
        options.optimizer.enable_topk_aggregation = top_groups::is_allowed(&plan)?;
        // A scan would compute a volatile key again for the filter of a sort.
        options.optimizer.enable_topk_dynamic_filter_pushdown &= !volatile::is_in(&plan)?;
        Ok((
            Self {
                state: Box::new(state),
                is_large,
                _memory,
            },
            plan,
        ))
    }

    pub(crate) async fn physical(&self, plan: &LogicalPlan) -> Result<Executable> {
        self.physical_in(&self.state, plan).await
    }

    /// A plan with one partition, for few rows.
    pub(crate) async fn serial(&self, plan: &LogicalPlan) -> Result<Executable> {
        let mut state = self.state.clone();
        let options = state.config_mut().options_mut();
        options.execution.target_partitions = 1;
        options.optimizer.enable_topk_dynamic_filter_pushdown = false;
        self.physical_in(&state, plan).await
    }

    /// A plan with small batches, for a reader that may stop after the first rows.
    pub(crate) async fn eager(&self, plan: &LogicalPlan) -> Result<Executable> {
        let mut state = self.state.clone();
        let rows = state.config().batch_size().min(EAGER_ROWS);
        state.config_mut().options_mut().execution.batch_size = ConfigNonZeroUsize::try_new(rows)?;
        self.physical_in(&state, plan).await
    }

    async fn physical_in(&self, state: &SessionState, plan: &LogicalPlan) -> Result<Executable> {
        let planning = state.query_planner().create_physical_plan(plan, state);
        Ok(Executable {
            plan: threads::compute_async(self.is_large, planning).await?,
            context: state.task_ctx(),
        })
    }
}
