//! Hides the casts that lose a part of their value from the optimizer.
//!
//! It takes the time of day for sorted like its timestamp (apache/datafusion#25506), and compares a
//! constant with the value before a cast that rounds or yields NULL.

use arrow::datatypes::DataType::{self, Decimal128, Decimal256, Time32, Time64, Timestamp};
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, ExprSchemable as _};

use crate::functions::Internal;
use crate::plans::replace;

/// Returns whether the expression has become nullable.
pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) -> bool {
    let (value, to, is_try) = match &*expr {
        Expr::Cast(cast) => (&cast.expr, cast.field.data_type(), false),
        Expr::TryCast(cast) => (&cast.expr, cast.field.data_type(), true),
        _ => return false,
    };
    let is_time = matches!(to, Time32(_) | Time64(_));
    if !is_time && scale(to).is_none() {
        return false;
    }
    let is_lossy = value.get_type(schema).is_ok_and(|from| match scale(&from) {
        Some(digits) => is_try || Some(digits) > scale(to),
        None => is_time && matches!(from, Timestamp(..)),
    });
    if is_lossy {
        replace(expr, |cast| Internal::Unknown.of(cast));
    }
    is_lossy
}

/// The digits after the point of an exact number.
fn scale(kind: &DataType) -> Option<i8> {
    match kind {
        Decimal128(_, scale) | Decimal256(_, scale) => Some(*scale),
        _ => kind.is_integer().then_some(0),
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn time_of_day_is_sorted_by_date() {
        let sql = "SELECT at::TIME FROM (SELECT to_timestamp(id * 72000) AS at FROM t \
                   ORDER BY 1 LIMIT 9) ORDER BY 1 LIMIT 1";
        expect_wrong_rows(sql, "08:00:00").await;
    }

    #[tokio::test]
    async fn comparison_skips_the_rounding() {
        let sql = "SELECT id FROM t WHERE (id / 2.0)::DECIMAL(9, 2)::INT = 1";
        expect_wrong_rows(sql, "2 3").await;
    }

    #[tokio::test]
    async fn comparison_skips_the_null() {
        let sql = "SELECT id FROM t WHERE TRY_CAST(id * 100 AS TINYINT) > 5";
        expect_wrong_rows(sql, "1").await;
    }
}
