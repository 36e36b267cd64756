//! Rounds a time down before it is converted to a coarser unit.
//!
//! Arrow rounds towards 1970, which moves an earlier time into the next second, day or year.

use arrow::datatypes::DataType::Timestamp;
use arrow::datatypes::TimeUnit::{Microsecond, Millisecond, Second};
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Cast, Expr, ExprSchemable as _, TryCast};

use crate::functions::Internal;
use crate::plans::replace;

pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) {
    let (time, to) = match expr {
        Expr::Cast(Cast { expr, field }) | Expr::TryCast(TryCast { expr, field }) => {
            let Timestamp(unit, _) = field.data_type() else {
                return;
            };
            (&mut **expr, *unit)
        }
        Expr::ScalarFunction(call) => match (call.func.name(), &mut call.args[..]) {
            ("to_unixtime" | "to_timestamp_seconds", [time]) => (time, Second),
            ("to_timestamp_millis", [time]) => (time, Millisecond),
            ("to_timestamp_micros", [time]) => (time, Microsecond),
            _ => return,
        },
        _ => return,
    };
    if let Ok(Timestamp(from, _)) = time.get_type(schema)
        && from > to
    {
        let ticks = 1_000_i64.pow(from as u32 - to as u32);
        replace(time, |time| Internal::Floor(ticks).of(time));
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn cast_rounds_up() {
        let sql = "SELECT to_timestamp_millis(-n)::TIMESTAMP(0) FROM t WHERE id = 1";
        expect_wrong_rows(sql, "1969-12-31T23:59:59").await;
    }
}
