//! Compares the year of a time in nanoseconds as a number.
//!
//! DataFusion compares the time with the start of that year, which it makes NULL outside of 1678 to
//! 2262 (apache/datafusion#25140).

use arrow::compute::kernels::cast_utils::IntervalUnit as Unit;
use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable as _};

use crate::functions::Internal;
use crate::plans::replace;

pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) {
    if let Expr::ScalarFunction(call) = &*expr
        && let ("date_part", [field, time]) = (call.name(), &call.args[..])
        && let Some(Some(field)) = field.as_literal().and_then(ScalarValue::try_as_str)
        && let Ok(Unit::Year) = field.trim_matches(['\'', '"']).parse()
        && let Ok(DataType::Timestamp(TimeUnit::Nanosecond, _)) = time.get_type(schema)
    {
        replace(expr, |year| Internal::Opaque.of(year));
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn no_year_is_before_3000() {
        let sql = "SELECT id FROM t WHERE extract(year FROM to_timestamp(n)) < 3000";
        expect_wrong_rows(sql, "1 2").await;
    }
}
