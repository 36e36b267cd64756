//! Sorts all rows by a list or a struct, and applies the limit afterwards.
//!
//! With a limit, DataFusion skips the rows after its last one so far, by a comparison that orders
//! the NULLs in these values differently (apache/datafusion#25999).

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::sorts::sort::SortExec;

use crate::plans::Plan;

#[derive(Debug)]
pub(crate) struct SortNestedKeysWhole;

impl PhysicalOptimizerRule for SortNestedKeysWhole {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let plan = plan.transform_up(|node| {
            if let Some(sort) = node.downcast_ref::<SortExec>()
                && let Some(rows) = sort.fetch()
                && sort.expr().iter().any(|key| {
                    (key.expr.data_type(&sort.input().schema())).is_ok_and(|kind| kind.is_nested())
                })
            {
                let limit = LocalLimitExec::new(Arc::new(sort.with_fetch(None)), rows);
                return Ok(Transformed::yes(Arc::new(limit) as Plan));
            }
            Ok(Transformed::no(node))
        });
        Ok(plan?.data)
    }

    fn name(&self) -> &'static str {
        "sort_nested_keys_whole"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn null_element_hides_later_rows() {
        let sql = "SELECT u FROM (SELECT unnest(range(40000)) AS u) \
                   ORDER BY [nullif(u = 39999, false)], u LIMIT 1";
        expect_wrong_rows(sql, "39999").await;
    }
}
