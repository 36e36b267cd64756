//! Computes a volatile expression, such as `random()`, once for each row.
//!
//! `coalesce` computes an argument for its test and again for its value (apache/datafusion#25561).
//! Below a `DISTINCT`, a join drops its repeated rows before they get their different values.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::functions_nested::expr_fn::{array_compact, array_element, make_array};
use datafusion::logical_expr::{Expr, LogicalPlan, lit};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

/// The name of the rule that drops the repeated rows of a join.
pub(crate) const RULE: &str = "eliminate_join";

/// The arguments must have their common type.
pub(crate) fn correct(expr: &mut Expr) {
    if let Expr::ScalarFunction(call) = expr
        && matches!(call.name(), "coalesce" | "nvl")
        && call.args.iter().rev().skip(1).any(Expr::is_volatile)
    {
        let values = array_compact(make_array(std::mem::take(&mut call.args)));
        *expr = array_element(values, lit(1_i64));
    }
}

/// Applies a rule for whole plans only to those without a volatile expression.
#[derive(Debug)]
pub(crate) struct UnlessVolatile(pub(crate) Arc<dyn OptimizerRule + Send + Sync>);

impl OptimizerRule for UnlessVolatile {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let found = plan.apply_with_subqueries(|node| {
            node.apply_expressions(|expr| {
                Ok(if expr.is_volatile() {
                    TreeNodeRecursion::Stop
                } else {
                    TreeNodeRecursion::Continue
                })
            })
        })?;
        if found == TreeNodeRecursion::Stop {
            return Ok(Transformed::no(plan));
        }
        self.0.rewrite(plan, config)
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn coalesce_yields_null() {
        let sql = "SELECT count(*) - count(nvl(nullif(random() < 0.5, true), false)) \
                   FROM t a, t b, t c, t d";
        expect_wrong_rows(sql, "0").await;
    }

    #[tokio::test]
    async fn join_drops_rows_that_would_differ() {
        let sql =
            "SELECT count(*) FROM (SELECT DISTINCT random() FROM t a JOIN t b ON a.name = b.name)";
        expect_wrong_rows(sql, "5").await;
    }
}
