//! Puts the constant of an equality on the right while filters are pushed down.
//!
//! DataFusion takes `5 = x AND x = 5` for a contradiction. The first form comes from the condition
//! of a join, from `5 IN (SELECT x …)`, and from a column that is a constant.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator};
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

/// Replaces the rule of the same name.
#[derive(Debug)]
pub(crate) struct ConstantsLast;

impl OptimizerRule for ConstantsLast {
    fn name(&self) -> &'static str {
        "push_down_filter"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        PushDownFilter::new().apply_order()
    }

    fn rewrite(
        &self,
        mut plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        // The rule joins adjacent filters in one step.
        let (mut node, mut terms) = (&mut plan, Vec::new());
        while let LogicalPlan::Filter(filter) = node {
            terms.push(&mut filter.predicate);
            node = Arc::make_mut(&mut filter.input);
        }
        while let Some(term) = terms.pop() {
            let Expr::BinaryExpr(test) = term else {
                continue;
            };
            let is_mirrored = test.left.as_literal().is_some() && test.right.as_literal().is_none();
            match test.op {
                Operator::And => terms.extend([&mut *test.left, &mut *test.right]),
                Operator::Eq if is_mirrored => std::mem::swap(&mut test.left, &mut test.right),
                _ => {}
            }
        }
        super::volatile::push_down_filter(plan, config)
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn equality_contradicts_itself() {
        let sql = "SELECT id FROM t WHERE 7 IN (SELECT n FROM t i WHERE n = 7)";
        expect_wrong_rows(sql, "1 2 3 4").await;
    }
}
