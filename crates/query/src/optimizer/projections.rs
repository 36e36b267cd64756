//! Skips the pushdown of projections in the second step of a search.
//!
//! Its input is one stream that has the right columns already, and the rule's time grows with them.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::projection_pushdown::ProjectionPushdown;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::streaming::StreamingTableExec;

use crate::{Optimization, runtime};

type Plan = Arc<dyn ExecutionPlan>;

/// DataFusion's rule for all other plans.
#[derive(Debug)]
pub(crate) struct UnlessOneStream;

impl PhysicalOptimizerRule for UnlessOneStream {
    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        let mut source = &plan;
        while let [child] = source.children()[..] {
            source = child;
        }
        if options.execution.target_partitions == 1
            && source.is::<StreamingTableExec>()
            && runtime::applies(Optimization::SearchPlanning)
        {
            return Ok(plan);
        }
        ProjectionPushdown::new().optimize(plan, options)
    }

    fn name(&self) -> &'static str {
        "ProjectionPushdown"
    }

    fn schema_check(&self) -> bool {
        true
    }
}
