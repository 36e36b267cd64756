//! Runs funnels in one phase instead of two.
//!
//! A funnel keeps every event, so a partial aggregate reduces nothing: it only groups the events and
//! copies them into lists.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{ExecutionPlan, InputOrderMode, Partitioning};

use crate::functions::WindowFunnel;
use crate::{Optimization, runtime};

type Plan = Arc<dyn ExecutionPlan>;

/// It must be the last rule: the others do not know what its operator requires of its input.
#[derive(Debug)]
pub struct SinglePhase;

impl PhysicalOptimizerRule for SinglePhase {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        apply(plan)
    }

    fn name(&self) -> &'static str {
        "single_phase"
    }

    fn schema_check(&self) -> bool {
        false
    }
}

fn apply(plan: Plan) -> Result<Plan> {
    let plan = plan.transform_up(|node| {
        let Some(partial) = partial_funnel(&node) else {
            return Ok(Transformed::no(node));
        };
        // Operators above rely on the partitions, which the same keys and count preserve.
        let count = node.properties().output_partitioning().partition_count();
        let by_keys = Partitioning::Hash(partial.group_expr().input_exprs(), count);
        let exchange = RepartitionExec::try_new(Arc::clone(partial.input()), by_keys)?;
        over(partial, Arc::new(exchange)).map(Transformed::yes)
    });
    Ok(plan?.data)
}

/// Both phases of `partial` as one, over an input that has all rows of a group in one partition.
pub(crate) fn over(partial: &AggregateExec, input: Plan) -> Result<Plan> {
    Ok(Arc::new(AggregateExec::try_new(
        AggregateMode::SinglePartitioned,
        partial.group_expr().clone(),
        partial.aggr_expr().to_vec(),
        partial.filter_expr().to_vec(),
        input,
        partial.input_schema(),
    )?))
}

fn partial_funnel(node: &Plan) -> Option<&AggregateExec> {
    let last = node.downcast_ref::<AggregateExec>()?;
    let exchange = last.input().downcast_ref::<RepartitionExec>()?;
    let partial = exchange.input().downcast_ref::<AggregateExec>()?;
    (*last.mode() == AggregateMode::FinalPartitioned && applies(partial)).then_some(partial)
}

/// Whether this is the first phase of a funnel that is to run in one.
pub(crate) fn applies(partial: &AggregateExec) -> bool {
    let (keys, functions) = (partial.group_expr(), partial.aggr_expr());
    *partial.mode() == AggregateMode::Partial
        && *partial.input_order_mode() == InputOrderMode::Linear
        && keys.is_single()
        && !keys.is_empty()
        && !keys.input_exprs().iter().any(is_volatile)
        && functions
            .iter()
            .any(|call| call.fun().inner().is::<WindowFunnel>())
        && functions.iter().all(|call| call.order_bys().is_empty())
        && runtime::applies(Optimization::SinglePhase)
}
