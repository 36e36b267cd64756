//! Computes `date_bin` of a time in seconds or milliseconds in microseconds.
//!
//! DataFusion uses nanoseconds, and returns NULL outside of 1678 to 2262 (apache/datafusion#25815).

use arrow::datatypes::DataType::Timestamp;
use arrow::datatypes::TimeUnit::{Microsecond, Millisecond, Second};
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, ExprSchemable as _, cast};

use crate::functions::dates;
use crate::plans::replace;

pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) {
    if matches!(expr, Expr::ScalarFunction(call) if call.name() == "date_bin")
        && let Ok(Timestamp(unit @ (Second | Millisecond), zone)) = expr.get_type(schema)
        && let Expr::ScalarFunction(call) = expr
        && let Some(function) = dates::replacement(call.name())
    {
        call.func = function;
        let fine = Timestamp(Microsecond, zone.clone());
        replace(&mut call.args[1], |time| cast(time, fine));
        replace(expr, |start| cast(start, Timestamp(unit, zone)));
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn distant_day_is_null() {
        let sql = "SELECT date_bin(INTERVAL '1 day', to_timestamp_seconds(32503690000))";
        expect_wrong_rows(sql, "3000-01-01T00:00:00").await;
    }
}
