//! Keeps physical filters from moving across joins and volatile values.
//!
//! DataFusion matches their columns by name, and both sides of a join of `events` have the same
//! names (apache/datafusion#25296). The logical optimizer has already moved the filters that can.
//! Below a volatile value, a filter would compute it again (#24720).

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;

use super::volatile;
use crate::plans::is_join;

type Plan = Arc<dyn ExecutionPlan>;

/// Applies a rule separately to each of the largest parts of a plan that have neither.
#[derive(Debug)]
pub(crate) struct BelowJoins(pub(crate) Arc<dyn PhysicalOptimizerRule + Send + Sync>);

impl PhysicalOptimizerRule for BelowJoins {
    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        let plan = plan.transform_down(|part| {
            if part.exists(|node| Ok(is_join(node.as_ref()) || volatile::is_computed_by(node)))? {
                return Ok(Transformed::no(part));
            }
            let optimized = self.0.optimize(part, options)?;
            Ok(Transformed::new(optimized, true, TreeNodeRecursion::Jump))
        });
        Ok(plan?.data)
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn filter_uses_the_other_side() {
        let sql = "SELECT c.id FROM files p RIGHT JOIN files c ON p.id = c.parent WHERE \
                   coalesce(c.n, p.n) < 5";
        expect_wrong_rows(sql, "2 3").await;
    }
}
