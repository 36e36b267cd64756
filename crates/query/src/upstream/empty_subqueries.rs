//! Lets a scalar subquery be NULL.
//!
//! DataFusion takes it for never NULL if its column is, although it may have no row
//! (apache/datafusion#24516).

use datafusion::logical_expr::Expr;

use crate::functions::Internal;
use crate::plans::replace;

/// Returns whether the expression has become nullable.
pub(crate) fn correct(expr: &mut Expr) -> bool {
    let is_wrong = matches!(expr, Expr::ScalarSubquery(query)
        if query.subquery.schema().fields().iter().any(|field| !field.is_nullable()));
    if is_wrong {
        replace(expr, |subquery| Internal::Unknown.of(subquery));
    }
    is_wrong
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn no_row_is_not_null() {
        expect_wrong_rows("SELECT (SELECT 1 FROM t WHERE id = 9) IS NULL", "true").await;
    }
}
