//! Computes the elements of `IN (…)` for each row.
//!
//! The planner evaluates the elements of `IN (…)` for no rows, and takes them for constants if all
//! results are scalars. A `CASE` over columns can give such a result.

use datafusion::logical_expr::Expr;

use crate::functions::Internal;
use crate::plans::replace;

pub(crate) fn correct(expr: &mut Expr) {
    let Expr::InList(list) = expr else {
        return;
    };
    for element in &mut list.list {
        let is_variable =
            element.any_column_refs() || element.contains_outer() || element.is_volatile();
        if is_variable && !matches!(element, Expr::Column(_) | Expr::OuterReferenceColumn(..)) {
            replace(element, |element| Internal::PerRow.of(element));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn case_is_taken_for_a_constant() {
        let sql = "SELECT id FROM t WHERE id IN (CASE WHEN parent < 2 THEN 0 ELSE id END, 7, 8, 9)";
        expect_wrong_rows(sql, "3 4").await;
    }
}
