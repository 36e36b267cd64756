//! Roundings and bounds of `timestamp`, and their value in a file that is within one bucket or range.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal, lit};
use datafusion::physical_plan::PhysicalExpr;
use watershed_schema::arrow::UTC;

use crate::{Optimization, runtime};

type Expr = Arc<dyn PhysicalExpr>;

/// These never decrease as their second argument, a time in UTC, increases.
const ROUNDINGS: [&str; 3] = ["date_trunc", "date_bin", "time_bucket"];

/// The column `timestamp`, if `expr` rounds it.
pub(crate) fn rounded_column(expr: &Expr) -> Option<&Column> {
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    let [unit, time, origin @ ..] = call.args() else {
        return None;
    };
    let time = time.downcast_ref::<Column>()?;
    let applies = ROUNDINGS.contains(&call.name())
        && time.name() == watershed_schema::Column::Timestamp.name()
        && origin.iter().chain([unit]).all(|part| part.is::<Literal>());
    applies.then_some(time)
}

/// The value of a rounding for all rows of a file, if they have the same.
pub(super) fn only_bucket(expr: &Expr, file: &Schema) -> Option<ScalarValue> {
    rounded_column(expr)?;
    let round = |at_us| {
        let mut arguments = Vec::from_iter(expr.children().into_iter().cloned());
        arguments[1] = lit(ScalarValue::TimestampMicrosecond(
            Some(at_us),
            Some(UTC.into()),
        ));
        let call = Arc::clone(expr).with_new_children(arguments).ok()?;
        let no_rows = RecordBatch::new_empty(Arc::new(Schema::empty()));
        match call.evaluate(&no_rows).ok()? {
            ColumnarValue::Scalar(bucket) if !bucket.is_null() => Some(bucket),
            _ => None,
        }
    };
    let (first_us, last_us) = watershed_lake::time_bounds(file)?;
    round(first_us).filter(|first| {
        round(last_us).as_ref() == Some(first) && runtime::applies(Optimization::TimeBuckets)
    })
}

/// Whether `expr` is a bound of `timestamp` that all rows of a file are within.
pub(super) fn holds_for_all(expr: &Expr, file: &Schema) -> bool {
    if let Some(test) = expr.downcast_ref::<BinaryExpr>()
        && let Some(time) = test.left().downcast_ref::<Column>()
        && time.name() == watershed_schema::Column::Timestamp.name()
        && let Some(bound) = test.right().downcast_ref::<Literal>()
        && let ScalarValue::TimestampMicrosecond(Some(bound_us), _) = *bound.value()
        && let Some((first_us, last_us)) = watershed_lake::time_bounds(file)
    {
        let holds = match test.op() {
            Operator::Gt => first_us > bound_us,
            Operator::GtEq => first_us >= bound_us,
            Operator::Lt => last_us < bound_us,
            Operator::LtEq => last_us <= bound_us,
            _ => false,
        };
        return holds && runtime::applies(Optimization::TimeBuckets);
    }
    false
}
