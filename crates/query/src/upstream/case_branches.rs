//! Computes only the branch of a `CASE` that applies to a row.
//!
//! The optimizer turns a boolean `CASE` into `AND` and `OR`, which evaluate every branch for every
//! row, and a volatile condition twice. It leaves the form `CASE true WHEN …` alone.

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::TreeNode as _;
use datafusion::logical_expr::{Expr, ExprSchemable as _, lit};

use crate::plans::literal;

pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) {
    let Expr::Case(case) = expr else {
        return;
    };
    let is_boolean = |result: &&Expr| matches!(result.get_type(schema), Ok(DataType::Boolean));
    // A `CASE` of other constants becomes boolean when it is compared with one.
    let conditions = case.when_then_expr.iter().skip(1).map(|(when, _)| &**when);
    let results = case.when_then_expr.iter().map(|(_, then)| &**then);
    let results = results.chain(case.else_expr.as_deref()).filter(is_boolean);
    if case.expr.is_none()
        && (conditions.chain(results).any(|part| may_fail(part, schema))
            || (case.when_then_expr.iter()).any(|(when, _)| when.is_volatile()))
    {
        case.expr = Some(Box::new(lit(true)));
    }
}

/// Whether some rows may cause an error. Our own functions, whose names begin with `_`, and the
/// casts of their times do not.
pub(super) fn may_fail(expr: &Expr, schema: &DFSchema) -> bool {
    let fails = expr.exists(|part| {
        Ok(match part {
            Expr::Cast(cast) => {
                literal(part).is_none()
                    && !matches!(
                        (cast.expr.get_type(schema)?, cast.field.data_type()),
                        (DataType::Timestamp(..), DataType::Int64)
                    )
            }
            Expr::BinaryExpr(binary) => binary.op.is_numerical_operators(),
            Expr::ScalarFunction(call) => !call.name().starts_with('_'),
            _ => false,
        })
    });
    fails.unwrap_or(true)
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
