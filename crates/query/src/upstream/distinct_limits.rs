//! Removes the limit from a `DISTINCT` whose input has turned out to be sorted.
//!
//! DataFusion would run it with the operator for the top groups, which fails without a direction
//! (apache/datafusion#25350). The limit above it stays.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::aggregates::AggregateExec;

use crate::plans::Plan;

#[derive(Debug)]
pub(crate) struct UnlimitSortedDistinct;

impl PhysicalOptimizerRule for UnlimitSortedDistinct {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let plan = plan.transform_up(|node| {
            if let Some(groups) = node.downcast_ref::<AggregateExec>()
                && let Some(limit) = groups.limit_options()
                && limit.descending.is_none()
                && groups.aggr_expr().is_empty()
                && !groups.is_unordered_unfiltered_group_by_distinct()
            {
                let unlimited = groups.with_new_limit_options(None);
                return Ok(Transformed::yes(Arc::new(unlimited) as Plan));
            }
            Ok(Transformed::no(node))
        });
        Ok(plan?.data)
    }

    fn name(&self) -> &'static str {
        "unlimit_sorted_distinct"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn distinct_after_a_window_fails() {
        let sql = "SELECT DISTINCT name, count(*) OVER (PARTITION BY name) FROM t LIMIT 9";
        expect_error(sql, "Ordering direction required", "NULL,1 a,1 b,2").await;
    }
}
