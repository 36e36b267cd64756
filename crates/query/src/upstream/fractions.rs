//! Keeps the fraction of a second in the fields of an interval or of a difference of times.
//!
//! DataFusion loses it above 2.147 s, whose nanoseconds fill 32 bits (apache/datafusion#26676).

use arrow::compute::kernels::cast_utils::IntervalUnit as Unit;
use arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable as _, cast, lit};

use crate::functions::Internal;

pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) {
    let Expr::ScalarFunction(call) = &*expr else {
        return;
    };
    let ("date_part", [field, length]) = (call.name(), &call.args[..]) else {
        return;
    };
    let Some(Some(field)) = field.as_literal().and_then(ScalarValue::try_as_str) else {
        return;
    };
    let (field, kind) = (field.trim_matches(['\'', '"']), length.get_type(schema));
    let unit_ns = match (kind, field.parse()) {
        (Ok(DataType::Duration(unit)), _) if field.eq_ignore_ascii_case("epoch") => {
            let ticks = cast(cast(length.clone(), DataType::Int64), DataType::Float64);
            *expr = ticks / lit(1000_f64.powi(unit as i32));
            return;
        }
        (Ok(DataType::Duration(_) | DataType::Interval(IntervalUnit::MonthDayNano)), Ok(unit)) => {
            match unit {
                Unit::Millisecond => 1_000_000,
                Unit::Microsecond => 1_000,
                Unit::Nanosecond => 1,
                _ => return,
            }
        }
        _ => return,
    };
    if let Ok(kind) = expr.get_type(schema) {
        *expr = cast(Internal::Seconds(unit_ns).of(length.clone()), kind);
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn difference_has_whole_seconds() {
        let sql = "SELECT extract(epoch FROM TIMESTAMP '2020-01-01 00:01:13.75' - TIMESTAMP '2020-01-01')";
        expect_wrong_rows(sql, "73.75").await;
    }

    #[tokio::test]
    async fn interval_has_whole_seconds() {
        let sql = "SELECT extract(millisecond FROM INTERVAL '73.75 seconds')";
        expect_wrong_rows(sql, "13750").await;
    }
}
