//! Keeps the first phase of a grouping with `percentile_cont`.
//!
//! DataFusion skips that phase if most rows have a group of their own, and then panics for this
//! function (apache/datafusion#25755).

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Expr, LogicalPlan};

use crate::plans::without_alias;

pub(crate) fn correct(plan: &LogicalPlan, options: &mut ConfigOptions) -> Result<()> {
    let is_affected = |expr: &Expr| matches!(without_alias(expr), Expr::AggregateFunction(call) if call.func.name() == "percentile_cont");
    plan.apply_with_subqueries(|node| {
        if matches!(node, LogicalPlan::Aggregate(groups) if groups.aggr_expr.iter().any(is_affected))
        {
            let execution = &mut options.execution;
            execution.skip_partial_aggregation_probe_rows_threshold = usize::MAX;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn many_groups_fail() {
        let sql =
            "SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY parent) FROM files GROUP BY id";
        expect_error(sql, "panicked", "0.0 1.0 2.0 3.0").await;
    }
}
