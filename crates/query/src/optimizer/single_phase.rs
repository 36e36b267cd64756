//! Runs funnels in one phase instead of two.
//!
//! A funnel keeps every event, so a partial aggregate reduces nothing: it only groups the events and
//! copies them into lists. Partial aggregates remain where other nodes compute them.

mod by_hash;
mod groups;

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
use crate::scan::remote::RemoteScan;
use crate::{Optimization, runtime};

type Plan = Arc<dyn ExecutionPlan>;

/// It must be the last rule: the others do not know what its operator requires of its input.
#[derive(Debug)]
pub(crate) struct SinglePhase;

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
        let single = AggregateExec::try_new(
            AggregateMode::SinglePartitioned,
            partial.group_expr().clone(),
            partial.aggr_expr().to_vec(),
            partial.filter_expr().to_vec(),
            Arc::new(RepartitionExec::try_new(
                Arc::clone(partial.input()),
                by_keys,
            )?),
            partial.input_schema(),
        )?;
        by_hash::or_unchanged(single).map(Transformed::yes)
    });
    Ok(plan?.data)
}

fn partial_funnel(node: &Plan) -> Option<&AggregateExec> {
    let last = node.downcast_ref::<AggregateExec>()?;
    let exchange = last.input().downcast_ref::<RepartitionExec>()?;
    let partial = exchange.input().downcast_ref::<AggregateExec>()?;
    let functions = partial.aggr_expr();
    let applies = (*last.mode(), *partial.mode())
        == (AggregateMode::FinalPartitioned, AggregateMode::Partial)
        && *partial.input_order_mode() == InputOrderMode::Linear
        && partial.group_expr().is_single()
        && !partial.group_expr().input_exprs().iter().any(is_volatile)
        && functions
            .iter()
            .any(|call| call.fun().inner().is::<WindowFunnel>())
        && functions.iter().all(|call| call.order_bys().is_empty())
        && !partial
            .input()
            .exists(|node| Ok(node.is::<RemoteScan>()))
            .ok()?
        && runtime::applies(Optimization::SinglePhase);
    applies.then_some(partial)
}
