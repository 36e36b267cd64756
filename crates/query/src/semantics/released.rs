//! Keeps the released results of functions for which DataFusion now has others.

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, ExprSchemable as _, cast};

use crate::functions::Internal;
use crate::plans::replace;

/// `round` of an integer and `trunc` of a decimal are doubles, so `round(n) / 2` has a fraction.
/// Returns whether the type has changed.
pub(crate) fn keep_doubles(expr: &mut Expr, schema: &DFSchema) -> bool {
    let Expr::ScalarFunction(call) = expr else {
        return false;
    };
    let is_changed = match call.name() {
        "round" => DataType::is_integer,
        "trunc" => DataType::is_decimal,
        _ => return false,
    };
    let has_type = |value: &&mut Expr| value.get_type(schema).is_ok_and(|kind| is_changed(&kind));
    let Some(value) = call.args.first_mut().filter(has_type) else {
        return false;
    };
    replace(value, |value| cast(value, DataType::Float64));
    true
}

/// The root of a negative number is NaN, and a text that is padded to a negative length is empty.
/// DataFusion fails for the first, and panics for the second.
pub(crate) fn allow_negatives(expr: &mut Expr) {
    let Expr::ScalarFunction(call) = expr else {
        return;
    };
    let at = match call.name() {
        "sqrt" => 0,
        "lpad" | "rpad" => 1,
        _ => return,
    };
    if let Some(number) = call.args.get_mut(at) {
        replace(number, |number| Internal::NotNegative.of(number));
    }
}
