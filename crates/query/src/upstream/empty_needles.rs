//! Makes `array_has_all` and `array_has_any` of NULL yield NULL.
//!
//! If no row of a batch has anything to look for, they ignore the array (apache/datafusion#24986).

use datafusion::common::ScalarValue;
use datafusion::common::tree_node::TreeNode as _;
use datafusion::logical_expr::{Case, Expr, lit};

use crate::plans::replace;

pub(crate) fn correct(expr: &mut Expr) {
    // The arguments are repeated, so the plan would double with each level of nested calls.
    let has_call = |argument: &Expr| argument.exists(|part| Ok(is_call(part))).unwrap_or(true);
    if is_call(expr)
        && let Expr::ScalarFunction(call) = expr
        && !call.args.iter().any(has_call)
        && let [array, needles] = &call.args[..]
        && !has_elements(needles)
    {
        let is_known = array
            .clone()
            .is_not_null()
            .and(needles.clone().is_not_null());
        let unknown = Some(Box::new(lit(ScalarValue::Boolean(None))));
        replace(expr, |call| {
            Expr::Case(Case::new(
                None,
                vec![(is_known.into(), call.into())],
                unknown,
            ))
        });
    }
}

fn is_call(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if matches!(call.name(), "array_has_all" | "array_has_any"))
}

fn has_elements(array: &Expr) -> bool {
    match array {
        Expr::Cast(cast) => has_elements(&cast.expr),
        Expr::ScalarFunction(call) => call.name() == "make_array" && !call.args.is_empty(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn null_has_all_of_nothing() {
        let sql = "SELECT array_has_all(CASE WHEN n > 0 THEN [n] END, CAST([] AS BIGINT[])) FROM t";
        expect_wrong_rows(sql, "NULL NULL true true").await;
    }
}
