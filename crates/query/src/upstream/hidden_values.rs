//! Empties the lists and structs that `nullif` or `CASE` makes NULL.
//!
//! They keep their content, which `array_append`, `unnest` and the fields of a struct bring back
//! (apache/datafusion#25229, #25230, #25389, #25122). A copy into a list leaves it behind.

use arrow::datatypes::DataType::{LargeList, List, Struct};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::functions_nested::expr_fn::{array_element, make_array};
use datafusion::logical_expr::{Expr, ExprSchemable as _, lit};

use crate::plans::{literal, replace};

pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) {
    let is_null = |value: &Expr| literal(value).is_some_and(ScalarValue::is_null);
    let hides = match &*expr {
        Expr::ScalarFunction(call) => call.name() == "nullif",
        Expr::Case(case) => case.else_expr.as_deref().is_none_or(is_null),
        _ => false,
    };
    if hides && let Ok(List(_) | LargeList(_) | Struct(_)) = expr.get_type(schema) {
        replace(expr, |value| {
            array_element(make_array(vec![value]), lit(1_i64))
        });
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn null_list_has_elements() {
        let sql = "SELECT array_append(nullif([id], [2]), 0) FROM t WHERE id = 2";
        expect_wrong_rows(sql, "[0]").await;
    }

    #[tokio::test]
    async fn null_struct_has_fields() {
        let sql = "SELECT nullif(named_struct('a', id), named_struct('a', 2))['a'] FROM t";
        expect_wrong_rows(sql, "1 3 4 NULL").await;
    }
}
