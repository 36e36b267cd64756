//! Keeps the two sides of `ANY`, `ALL` and `IN` apart if their columns have the same name.
//!
//! DataFusion moves the comparison into the subquery, and then reads both sides from there
//! (apache/datafusion#25273). It also compares all pairs of rows, so `= ANY` and `<> ALL` become `IN`.

use std::sync::Arc;

use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Column, Result, plan_err};
use datafusion::logical_expr::expr::{InSubquery, SetComparison, SetQuantifier};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, Operator, Subquery};

use crate::plans::replace;

const NAME: &str = "__compared";

/// Replaces the forms that are the same as `IN` and `NOT IN`.
pub(crate) fn use_in(expr: &mut Expr) {
    replace(expr, |expr| match expr {
        Expr::SetComparison(SetComparison {
            expr,
            subquery,
            op,
            quantifier,
        }) if matches!(
            (op, quantifier),
            (Operator::Eq, SetQuantifier::Any) | (Operator::NotEq, SetQuantifier::All)
        ) =>
        {
            Expr::InSubquery(InSubquery::new(expr, subquery, op == Operator::NotEq))
        }
        other => other,
    });
}

pub(crate) fn correct(expr: &mut Expr) -> Result<()> {
    match expr {
        Expr::SetComparison(test) => rename(&mut test.subquery),
        Expr::InSubquery(test) => {
            let values = test.subquery.subquery.schema();
            let is_ambiguous = |column: &&Column| {
                column.relation.is_none() && values.has_column_with_unqualified_name(&column.name)
            };
            // Below `NOT` or `OR`, DataFusion would project a column without a table twice.
            let is_bare = values.iter().any(|(table, _)| table.is_none());
            match is_bare || test.expr.column_refs().iter().any(is_ambiguous) {
                true => rename(&mut test.subquery),
                false => Ok(()),
            }
        }
        _ => Ok(()),
    }
}

/// Refuses `ANY` and `ALL` as a value, which DataFusion cannot plan (apache/datafusion#24972).
pub(crate) fn check_place(node: &LogicalPlan) -> Result<()> {
    if let LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_) | LogicalPlan::Window(_) = node {
        node.apply_expressions(|expr| {
            if expr.exists(|part| Ok(matches!(part, Expr::SetComparison(_))))? {
                return plan_err!(
                    "ANY and ALL of a subquery belong in WHERE or HAVING; \
                     elsewhere, compare with (SELECT min(…) …) or (SELECT max(…) …)"
                );
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    Ok(())
}

fn rename(subquery: &mut Subquery) -> Result<()> {
    // DataFusion refuses any other number of columns.
    if let [column] = &subquery.subquery.schema().columns()[..] {
        let values = LogicalPlanBuilder::from(Arc::clone(&subquery.subquery));
        let value = Expr::Column(column.clone()).alias_qualified(Some(NAME), NAME);
        subquery.subquery = Arc::new(values.project([value])?.build()?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::{expect_error, expect_wrong_rows};

    #[tokio::test]
    async fn column_is_compared_with_itself() {
        expect_wrong_rows("SELECT id FROM t WHERE id >= ALL (SELECT id FROM t)", "4").await;
    }

    #[tokio::test]
    async fn alias_on_both_sides_is_ambiguous() {
        let sql = "SELECT k FROM (SELECT id AS k FROM t) WHERE k + 3 IN (SELECT id AS k FROM t)";
        expect_error(sql, "Ambiguous", "1").await;
    }
}
