//! Removes duplicates for `count(DISTINCT x)` and the like with one set for all partitions.
//!
//! DataFusion groups by `x` in each partition, exchanges the groups and groups them again, so it
//! stores and compares every string up to three times. Here a row passes when its hash is new.

mod seen;

use std::fmt;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::filter_record_batch;
use arrow::datatypes::SchemaRef;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Result, internal_err};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, InputOrderMode,
    Partitioning, PhysicalExpr, PlanProperties,
};
use futures::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;

use super::row_hashes::{self, RowHasher};
use crate::{Optimization, runtime};
use seen::Seen;

use crate::plans::with_inputs;

type Plan = Arc<dyn ExecutionPlan>;

/// Replaces a grouping without aggregates that feeds an aggregate. It must run before partitions
/// are assigned. Other groupings stay, because a `LIMIT` above them bounds their memory.
#[derive(Debug)]
pub struct SharedDistinct;

impl PhysicalOptimizerRule for SharedDistinct {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let plan = plan.transform_up(|node| {
            let aggregate = node.downcast_ref::<AggregateExec>();
            let Some(grouping) = aggregate.and_then(|above| grouping(above.input())) else {
                return Ok(Transformed::no(node));
            };
            let distinct = Distinct::new(
                Arc::clone(grouping.input()),
                grouping.group_expr().input_exprs(),
                grouping.schema(),
            );
            with_inputs(node, vec![Arc::new(distinct)]).map(Transformed::yes)
        });
        Ok(plan?.data)
    }

    fn name(&self) -> &'static str {
        "shared_distinct"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// The first phase of a grouping that only removes duplicates.
fn grouping(node: &Plan) -> Option<&AggregateExec> {
    let last = node.downcast_ref::<AggregateExec>()?;
    let partial = last.input().downcast_ref::<AggregateExec>()?;
    let applies = matches!(
        last.mode(),
        AggregateMode::Final | AggregateMode::FinalPartitioned
    ) && *partial.mode() == AggregateMode::Partial
        && *partial.input_order_mode() == InputOrderMode::Linear
        && partial.aggr_expr().is_empty()
        && partial.limit_options().is_none()
        && partial.group_expr().is_single()
        && partial.schema() == last.schema()
        && row_hashes::suits(&partial.schema())
        && runtime::applies(Optimization::SharedDistinct);
    applies.then_some(partial)
}

#[derive(Debug)]
pub struct Distinct {
    input: Plan,
    pub keys: Vec<Arc<dyn PhysicalExpr>>,
    properties: Arc<PlanProperties>,
    hasher: RowHasher,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// Partitions that have not started. After the last one, only the streams hold the set.
    waiting: usize,
    seen: Option<Arc<Seen>>,
}

impl Distinct {
    pub fn new(input: Plan, keys: Vec<Arc<dyn PhysicalExpr>>, schema: SchemaRef) -> Self {
        let partitions = input.output_partitioning().partition_count();
        let properties = PlanProperties::new(
            EquivalenceProperties::new(schema),
            Partitioning::UnknownPartitioning(partitions),
            input.pipeline_behavior(),
            input.boundedness(),
        );
        Self {
            input,
            keys,
            properties: Arc::new(properties),
            hasher: RowHasher::random(),
            state: Mutex::new(State {
                waiting: partitions,
                seen: None,
            }),
        }
    }

    fn seen(&self, context: &TaskContext) -> Result<Arc<Seen>> {
        let mut state = self.state.lock();
        if state.waiting == 0 {
            return internal_err!("a partition of DISTINCT was executed twice");
        }
        state.waiting -= 1;
        let seen = state.seen.take().unwrap_or_else(|| {
            let memory = MemoryConsumer::new("DISTINCT").register(context.memory_pool());
            Arc::new(Seen::new(memory))
        });
        state.seen = (state.waiting > 0).then(|| Arc::clone(&seen));
        Ok(seen)
    }
}

impl DisplayAs for Distinct {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = Vec::from_iter(self.keys.iter().map(ToString::to_string));
        write!(f, "{}: keys=[{}]", self.name(), keys.join(", "))
    }
}

impl ExecutionPlan for Distinct {
    crate::accepts_no_dynamic_filter!();

    fn name(&self) -> &'static str {
        "SharedDistinct"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        let (input, keys) = (children.swap_remove(0), self.keys.clone());
        Ok(Arc::new(Self::new(input, keys, self.schema())))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let (seen, hasher) = (self.seen(&context)?, self.hasher);
        let (keys, schema) = (self.keys.clone(), self.schema());
        let batches = self.input.execute(partition, context)?.map(move |batch| {
            let batch = batch?;
            let columns = keys
                .iter()
                .map(|key| key.evaluate(&batch)?.into_array(batch.num_rows()))
                .collect::<Result<_>>()?;
            let rows = RecordBatch::try_new(Arc::clone(&schema), columns)?;
            let is_new = seen.insert(&hasher.of(&rows)?)?;
            Ok(filter_record_batch(&rows, &is_new)?)
        });
        let batches = batches.try_filter(|batch| std::future::ready(batch.num_rows() > 0));
        Ok(Box::pin(RecordBatchStreamAdapter::new(
            self.schema(),
            batches,
        )))
    }
}
