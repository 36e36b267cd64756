//! Makes `INTERSECT ALL` and `EXCEPT ALL` count duplicates.
//!
//! DataFusion plans them as semi and anti joins, which keep or drop all copies of a row. With the
//! copies numbered on both sides, the same joins give the right result.

use std::sync::Arc;

use datafusion::common::{JoinType, NullEquality, Result};
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::{Expr, ExprFunctionExt as _, LogicalPlan, LogicalPlanBuilder, col};

const LEFT_COPY: &str = "__left_copy";
const RIGHT_COPY: &str = "__right_copy";

pub(crate) fn correct(node: LogicalPlan) -> Result<LogicalPlan> {
    let LogicalPlan::Join(mut join) = node else {
        return Ok(node);
    };
    // Before optimization, only set operations have joins in which NULL equals NULL.
    let is_multiset = join.null_equality == NullEquality::NullEqualsNull
        && matches!(join.join_type, JoinType::LeftSemi | JoinType::LeftAnti)
        && !matches!(*join.left, LogicalPlan::Distinct(_));
    if !is_multiset {
        return Ok(LogicalPlan::Join(join));
    }
    let columns = join.schema.columns();
    let (left_keys, right_keys) = join.on.iter().cloned().unzip();
    join.left = numbered(join.left, left_keys, LEFT_COPY)?;
    join.right = numbered(join.right, right_keys, RIGHT_COPY)?;
    join.on.push((col(LEFT_COPY), col(RIGHT_COPY)));
    LogicalPlanBuilder::from(LogicalPlan::Join(join).recompute_schema()?)
        .project(columns.into_iter().map(Expr::Column))?
        .build()
}

fn numbered(rows: Arc<LogicalPlan>, keys: Vec<Expr>, name: &str) -> Result<Arc<LogicalPlan>> {
    let copy = row_number().partition_by(keys).build()?.alias(name);
    LogicalPlanBuilder::from(rows)
        .window([copy])?
        .build()
        .map(Arc::new)
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn except_all_drops_all_copies() {
        let sql = "SELECT name FROM t EXCEPT ALL SELECT 'b'";
        expect_wrong_rows(sql, "NULL a b").await;
    }

    #[tokio::test]
    async fn intersect_all_keeps_all_copies() {
        let sql = "SELECT name FROM t INTERSECT ALL SELECT 'b'";
        expect_wrong_rows(sql, "b").await;
    }
}
