//! Comparisons of text with numbers. DataFusion casts the text, so that one other value fails a query.

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable as _, Operator, lit, try_cast};

use crate::functions::Internal;
use crate::plans::{compared, replace};

/// Doubles are exact for integers up to this.
const EXACT_MAX: u64 = 1 << f64::MANTISSA_DIGITS;

/// Reads a JSON path as a number if it is compared with one. Other values become NULL.
pub(crate) fn read_paths_as_numbers(expr: &mut Expr, schema: &DFSchema) {
    let operands = compared(expr);
    if !operands.iter().any(|operand| is_path(operand)) {
        return;
    }
    let is_number = |operand: &Expr| operand.get_type(schema).is_ok_and(|kind| kind.is_numeric());
    if !operands.iter().any(|operand| is_number(operand)) {
        return;
    }
    let is_long = operands.iter().any(|operand| may_be_long(operand, schema));
    for path in operands.into_iter().filter(|operand| is_path(operand)) {
        replace(path, |text| {
            if is_long {
                try_cast(text, DataType::Decimal128(38, 15))
            } else {
                Internal::Number.of(text)
            }
        });
    }
}

fn is_path(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if matches!(call.name(), "json_get" | "json_extract" | "pg_->>"))
}

/// Whether this may be an integer that a double cannot tell from its neighbours, such as an id.
fn may_be_long(expr: &Expr, schema: &DFSchema) -> bool {
    match expr.as_literal() {
        Some(ScalarValue::Int64(Some(value))) => value.unsigned_abs() >= EXACT_MAX,
        _ => matches!(
            expr.get_type(schema),
            Ok(DataType::Int64 | DataType::UInt64)
        ),
    }
}

/// Turns `actor_id = 17` into `actor_id = '17'`, for every text column that is named like an id.
pub(crate) fn compare_ids_as_text(expr: &mut Expr, schema: &DFSchema) {
    let is_equality = match &*expr {
        Expr::BinaryExpr(binary) => matches!(binary.op, Operator::Eq | Operator::NotEq),
        other => matches!(other, Expr::InList(_)),
    };
    let is_id = |operand: &Expr| {
        let name = operand.try_as_col().map_or("", |column| column.name());
        (name == "id" || name.ends_with("_id"))
            && operand
                .get_type(schema)
                .is_ok_and(|kind| kind == DataType::Utf8)
    };
    let operands = compared(expr);
    if !is_equality || !operands.iter().any(|operand| is_id(operand)) {
        return;
    }
    for operand in operands {
        let integer = |value: &&ScalarValue| value.data_type().is_integer() && !value.is_null();
        if let Some(value) = operand.as_literal().filter(integer) {
            *operand = lit(value.to_string());
        }
    }
}
