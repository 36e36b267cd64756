//! Keeps the sorts above and below an `OFFSET` where they are.
//!
//! DataFusion moves a later sort below it, where that changes which rows are skipped
//! (apache/datafusion#24958, #25408), unless a projection computes its keys. It removes an earlier
//! sort if a projection between the two drops its keys.

use std::cell::Cell;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Distinct, Expr, Limit, LogicalPlan, Projection, SkipType};

use crate::functions::Internal;

pub(crate) fn correct(plan: LogicalPlan) -> Result<LogicalPlan> {
    let sorts_above = Cell::new(0);
    let plan = plan.transform_down_up_with_subqueries(
        |node| {
            sorts_above.set(sorts_above.get() + usize::from(may_sort(&node)));
            Ok(Transformed::no(node))
        },
        |node| {
            sorts_above.set(sorts_above.get() - usize::from(may_sort(&node)));
            match node {
                LogicalPlan::Limit(limit)
                    if !matches!(limit.get_skip_type()?, SkipType::Literal(0)) =>
                {
                    protect(limit, sorts_above.get() > 0).map(Transformed::yes)
                }
                other => Ok(Transformed::no(other)),
            }
        },
    );
    Ok(plan?.data)
}

fn protect(mut limit: Limit, is_sorted_later: bool) -> Result<LogicalPlan> {
    if let LogicalPlan::Projection(projection) = &*limit.input
        && matches!(*projection.input, LogicalPlan::Sort(_))
    {
        let mut projection = projection.clone();
        limit.input = projection.input;
        projection.input = Arc::new(protect(limit, is_sorted_later)?);
        return Ok(LogicalPlan::Projection(projection));
    }
    let rows = LogicalPlan::Limit(limit);
    if !is_sorted_later {
        return Ok(rows);
    }
    let columns = rows.schema().columns().into_iter().map(|column| {
        let value = Internal::Opaque.of(Expr::Column(column.clone()));
        value.alias_qualified(column.relation, column.name)
    });
    Projection::try_new(columns.collect(), Arc::new(rows)).map(LogicalPlan::Projection)
}

fn may_sort(node: &LogicalPlan) -> bool {
    use LogicalPlan::{Aggregate, Sort, Window};
    matches!(
        node,
        Sort(_) | Window(_) | Aggregate(_) | LogicalPlan::Distinct(Distinct::On(_))
    )
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn sort_keeps_too_few_rows() {
        let sql =
            "SELECT id FROM (SELECT id, n FROM t ORDER BY id LIMIT 2 OFFSET 1) ORDER BY id, n";
        expect_wrong_rows(sql, "2 3").await;
    }

    #[tokio::test]
    async fn sort_by_a_dropped_column_is_lost() {
        let sql = "SELECT max(id) FROM (SELECT id FROM t ORDER BY parent DESC OFFSET 3)";
        expect_wrong_rows(sql, "1").await;
    }

    #[tokio::test]
    async fn other_rows_are_skipped() {
        let sql = "SELECT id FROM (SELECT id FROM t ORDER BY id OFFSET 3) ORDER BY id DESC";
        expect_wrong_rows(sql, "4").await;
    }
}
