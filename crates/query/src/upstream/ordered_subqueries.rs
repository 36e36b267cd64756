//! Keeps the `ORDER BY` of a statement with a scalar subquery.
//!
//! DataFusion looks for the order of the result only below operators with one input. It then removes
//! the sort as unnecessary, unless the result has its keys.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::scalar_subquery::ScalarSubqueryExec;

use crate::plans::with_inputs;

/// Applies the rule `OutputRequirements` to the statement itself first.
#[derive(Debug)]
pub(crate) struct BesideSubqueries(pub(crate) Arc<dyn PhysicalOptimizerRule + Send + Sync>);

impl PhysicalOptimizerRule for BesideSubqueries {
    fn optimize(
        &self,
        mut plan: Arc<dyn ExecutionPlan>,
        options: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        if plan.is::<ScalarSubqueryExec>() {
            let mut inputs = Vec::from_iter(plan.children().into_iter().cloned());
            inputs[0] = self.0.optimize(Arc::clone(&inputs[0]), options)?;
            plan = with_inputs(plan, inputs)?;
        }
        self.0.optimize(plan, options)
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use datafusion::physical_plan::displayable;
    use datafusion::prelude::SessionContext;

    #[tokio::test]
    async fn sort_by_a_column_outside_the_result_is_lost() {
        let sql = "SELECT n + (SELECT 1) FROM (VALUES (2, 5), (1, 7)) AS t (id, n) ORDER BY id";
        let sorts = async |session: SessionContext| {
            let plan = session
                .sql(sql)
                .await
                .unwrap()
                .create_physical_plan()
                .await
                .unwrap();
            displayable(&*plan)
                .indent(false)
                .to_string()
                .contains("SortExec")
        };
        assert!(sorts(crate::session::for_queries(64 << 20, 2).unwrap()).await);
        assert!(
            !sorts(SessionContext::new()).await,
            "DataFusion no longer has this defect: remove the correction"
        );
    }
}
