//! Computes only the branch of a `CASE` that applies to a row.
//!
//! The optimizer turns a boolean `CASE` into `AND` and `OR`, which evaluate every branch for every
//! row. It leaves the form `CASE true WHEN …` alone.

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::TreeNode as _;
use datafusion::logical_expr::{Expr, ExprSchemable as _, lit};

use crate::plans::literal;

pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) {
    let Expr::Case(case) = expr else {
        return;
    };
    let may_fail = |branch: &Expr| {
        let fails = branch.exists(|part| {
            Ok(match part {
                Expr::Cast(_) => literal(part).is_none(),
                Expr::BinaryExpr(binary) => binary.op.is_numerical_operators(),
                _ => matches!(part, Expr::ScalarFunction(_)),
            })
        });
        fails.unwrap_or(true)
    };
    let is_boolean = |result: &&Expr| matches!(result.get_type(schema), Ok(DataType::Boolean));
    // A `CASE` of other constants becomes boolean when it is compared with one.
    let conditions = case.when_then_expr.iter().skip(1).map(|(when, _)| &**when);
    let results = case.when_then_expr.iter().map(|(_, then)| &**then);
    let results = results.chain(case.else_expr.as_deref()).filter(is_boolean);
    if case.expr.is_none() && conditions.chain(results).any(may_fail) {
        case.expr = Some(Box::new(lit(true)));
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn guarded_division_fails() {
        let sql = "SELECT id FROM t WHERE CASE WHEN id <> 1 THEN 6 / (id - 1) > 2 ELSE true END";
        expect_error(sql, "Divide by zero", "1 2 3").await;
    }
}
