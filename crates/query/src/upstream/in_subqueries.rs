//! Gives `x [NOT] IN (SELECT …)` its third value.
//!
//! DataFusion turns it into a join that yields false where SQL yields NULL (apache/datafusion#8241
//! and #25340). Its null-aware anti join covers only the plainest `NOT IN`, and fails on
//! correlated ones. So the join only decides whether there is a match, and `EXISTS` decides
//! whether no match means NULL.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Column, DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::InSubquery;
use datafusion::logical_expr::{
    Expr, ExprSchemable as _, LogicalPlanBuilder, Operator, exists, lit,
};

/// Corrects the predicate of a filter.
pub(crate) fn correct(predicate: &mut Expr, schema: &DFSchema) -> Result<()> {
    match predicate {
        // Below nothing but AND and OR, false and NULL both drop the row.
        Expr::InSubquery(InSubquery { negated: false, .. }) => {}
        Expr::BinaryExpr(binary) if matches!(binary.op, Operator::And | Operator::Or) => {
            correct(&mut binary.left, schema)?;
            correct(&mut binary.right, schema)?;
        }
        _ => {
            let corrected = std::mem::take(predicate).transform_up(|part| match part {
                Expr::InSubquery(test) => three_valued(test, schema).map(Transformed::yes),
                other => Ok(Transformed::no(other)),
            })?;
            *predicate = corrected.data;
        }
    }
    Ok(())
}

fn three_valued(test: InSubquery, schema: &DFSchema) -> Result<Expr> {
    let values = Arc::clone(&test.subquery.subquery);
    let (table, field) = values.schema().qualified_field(0);
    let rows = || LogicalPlanBuilder::from(Arc::clone(&values));
    let any = |rows: LogicalPlanBuilder| -> Result<Expr> {
        let is_correlated = !test.subquery.outer_ref_columns.is_empty();
        let rows = if is_correlated {
            rows
        } else {
            rows.limit(0, Some(1))?
        };
        Ok(exists(Arc::new(rows.build()?)))
    };
    let mut unknown = Vec::new();
    if field.is_nullable() {
        let value = Expr::Column(Column::from((table, field)));
        unknown.push(any(rows().filter(value.is_null())?)?);
    }
    if test.expr.nullable(schema)? {
        unknown.push(test.expr.clone().is_null().and(any(rows())?));
    }
    let is_negated = test.negated;
    // `IS TRUE` keeps the optimizer from making a `NOT IN` of it again.
    let mut result = Expr::InSubquery(InSubquery {
        negated: false,
        ..test
    })
    .is_true();
    if let Some(unknown) = unknown.into_iter().reduce(Expr::or) {
        result = result.or(unknown.and(lit(ScalarValue::Boolean(None))));
    }
    Ok(if is_negated { !result } else { result })
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn not_in_ignores_null() {
        let sql = "SELECT id FROM t WHERE id NOT IN (SELECT n FROM t) OR id = 3";
        expect_wrong_rows(sql, "3").await;
    }
}
