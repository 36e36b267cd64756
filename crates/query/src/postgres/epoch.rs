//! Lets a condition on `extract(epoch FROM time)` prune by time, as one on the column does.

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable as _, Operator, lit};

use crate::plans::replace;

/// Adds the bounds of the column that a comparison implies, which changes no result.
pub(super) fn add_bounds(expr: &mut Expr, schema: &DFSchema) {
    let (epoch, low, high) = match &*expr {
        Expr::Between(between) if !between.negated => {
            (&between.expr, Some(&between.low), Some(&between.high))
        }
        Expr::BinaryExpr(binary) => match binary.op {
            Operator::Gt | Operator::GtEq => (&binary.left, Some(&binary.right), None),
            Operator::Lt | Operator::LtEq => (&binary.left, None, Some(&binary.right)),
            _ => return,
        },
        _ => return,
    };
    let Some(column) = column_of(epoch) else {
        return;
    };
    let Ok(DataType::Timestamp(TimeUnit::Microsecond, zone)) = column.get_type(schema) else {
        return;
    };
    // A second of slack covers the rounding of doubles.
    let bound = |seconds: &Expr, slack: i64| {
        let ScalarValue::Int64(Some(seconds)) = seconds.as_literal()? else {
            return None;
        };
        let us = seconds.checked_add(slack)?.checked_mul(1_000_000)?;
        Some(lit(ScalarValue::TimestampMicrosecond(
            Some(us),
            zone.clone(),
        )))
    };
    let low = low.and_then(|seconds| Some(column.clone().gt_eq(bound(seconds, -1)?)));
    let high = high.and_then(|seconds| Some(column.clone().lt_eq(bound(seconds, 1)?)));
    for implied in low.into_iter().chain(high) {
        replace(expr, |condition| condition.and(implied));
    }
}

fn column_of(epoch: &Expr) -> Option<&Expr> {
    let Expr::ScalarFunction(call) = epoch else {
        return None;
    };
    let [part, column @ Expr::Column(_)] = &call.args[..] else {
        return None;
    };
    let part = part.as_literal()?.try_as_str()??;
    (call.name() == "date_part" && part.eq_ignore_ascii_case("epoch")).then_some(column)
}
