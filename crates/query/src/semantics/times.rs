//! Keeps timestamps in microseconds, the unit of all time columns.
//!
//! DataFusion converts them to nanoseconds in many places. Those cover only the years 1677 to
//! 2262, so one event with Go's zero time (the year 1) would fail the whole query.

use std::sync::Arc;

use arrow::datatypes::DataType::{self, Timestamp};
use arrow::datatypes::IntervalUnit::MonthDayNano;
use arrow::datatypes::TimeUnit::{Microsecond, Nanosecond};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable as _, LogicalPlan, Operator, Projection, Union, cast, lit,
    try_cast,
};

use crate::functions::Internal;
use crate::functions::dates;
use crate::plans::{compared, replace};

/// The functions that return their arguments in one type.
const CHOOSERS: [&str; 5] = ["coalesce", "greatest", "least", "make_array", "nullif"];

fn is_microseconds(expr: &Expr, schema: &DFSchema) -> bool {
    matches!(expr.get_type(schema), Ok(Timestamp(Microsecond, _)))
}

/// Rewrites what the statement itself asks for. Returns whether a type may have changed.
pub(crate) fn keep_microseconds(expr: &mut Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::ScalarFunction(call)
            if matches!(
                call.name(),
                "to_timestamp" | "to_timestamp_nanos" | "to_local_time"
            ) =>
        {
            // They convert to nanoseconds themselves. The two casts make NULL of other years.
            if let Some(time) = call.args.first_mut()
                && let Ok(Timestamp(Microsecond, zone)) = time.get_type(schema)
            {
                replace(time, |time| {
                    cast(
                        try_cast(time, Timestamp(Nanosecond, zone.clone())),
                        Timestamp(Microsecond, zone),
                    )
                });
            }
        }
        Expr::ScalarFunction(call) => {
            let Some(function) = dates::replacement(call.name()) else {
                return false;
            };
            if !call
                .args
                .get(usize::from(call.name() != "to_char"))
                .is_some_and(|time| is_microseconds(time, schema))
            {
                return false;
            }
            call.func = function;
        }
        Expr::Cast(outer) => match outer.field.data_type().clone() {
            Timestamp(Nanosecond, zone) => {
                let is_out_of_range = outer
                    .expr
                    .as_literal()
                    .is_some_and(|value| value.cast_to(outer.field.data_type()).is_err());
                if !is_out_of_range && !is_microseconds(&outer.expr, schema) {
                    return false;
                }
                Arc::make_mut(&mut outer.field).set_data_type(Timestamp(Microsecond, zone));
            }
            // As a number, the result of `date_bin` or of a cast to TIMESTAMP is nanoseconds.
            number if number.is_numeric() && was_nanoseconds(&outer.expr, schema) => {
                replace(&mut outer.expr, |time| {
                    try_cast(time, Timestamp(Nanosecond, None))
                });
            }
            _ => return false,
        },
        _ => return false,
    }
    true
}

/// Keeps the result of several times in the unit of a time column among them. Returns whether the
/// type may have changed.
pub(crate) fn share_microseconds(expr: &mut Expr, schema: &DFSchema) -> bool {
    let times: Vec<&mut Expr> = match expr {
        Expr::BinaryExpr(binary) if binary.op == Operator::Minus => {
            vec![&mut binary.left, &mut binary.right]
        }
        Expr::Case(case) => {
            let values = case.when_then_expr.iter_mut().map(|(_, then)| &mut **then);
            values.chain(case.else_expr.as_deref_mut()).collect()
        }
        Expr::ScalarFunction(call) if CHOOSERS.contains(&call.name()) => {
            call.args.iter_mut().collect()
        }
        _ => return false,
    };
    let has_column = times.iter().any(|time| is_microseconds(time, schema));
    let finer = times.into_iter().filter(|_| has_column);
    finer.fold(false, |is_changed, time| coarsen(time, schema) | is_changed)
}

/// The same for the columns of a union.
pub(crate) fn unite_microseconds(node: &mut LogicalPlan) -> Result<bool> {
    let LogicalPlan::Union(union) = node else {
        return Ok(false);
    };
    let has = |at: usize, unit| {
        let mut fields = union.inputs.iter().map(|input| input.schema().field(at));
        fields.any(|field| matches!(field.data_type(), Timestamp(own, _) if *own == unit))
    };
    let all = 0..union.schema.fields().len();
    let mixed = Vec::from_iter(all.filter(|&at| has(at, Microsecond) && has(at, Nanosecond)));
    if mixed.is_empty() {
        return Ok(false);
    }
    for input in &mut union.inputs {
        let mut columns = Vec::from_iter(input.schema().iter().map(Expr::from));
        for &at in &mixed {
            let (table, name) = columns[at].qualified_name();
            if coarsen(&mut columns[at], input.schema()) {
                replace(&mut columns[at], |time| time.alias_qualified(table, name));
            }
        }
        let coarser = Projection::try_new(columns, Arc::clone(input))?;
        *input = Arc::new(LogicalPlan::Projection(coarser));
    }
    *union = Union::try_new_with_loose_types(std::mem::take(&mut union.inputs))?;
    Ok(true)
}

/// Casts a time in nanoseconds to microseconds. Returns whether it was one.
fn coarsen(time: &mut Expr, schema: &DFSchema) -> bool {
    let Ok(Timestamp(Nanosecond, zone)) = time.get_type(schema) else {
        return false;
    };
    replace(time, |time| cast(time, Timestamp(Microsecond, zone)));
    true
}

/// Arrow adds only the days of an interval to a date. Returns whether the type has changed.
pub(crate) fn add_hours_to_dates(expr: &mut Expr, schema: &DFSchema) -> bool {
    let Expr::BinaryExpr(BinaryExpr {
        left,
        op: Operator::Plus | Operator::Minus,
        right,
    }) = expr
    else {
        return false;
    };
    let has_hours = |length: &Expr| match length.as_literal() {
        Some(ScalarValue::IntervalMonthDayNano(length)) => {
            length.is_some_and(|length| length.nanoseconds != 0)
        }
        _ => matches!(
            length.get_type(schema),
            Ok(DataType::Interval(MonthDayNano))
        ),
    };
    let is_date = |date: &Expr| matches!(date.get_type(schema), Ok(DataType::Date32));
    let date = match () {
        () if has_hours(right) && is_date(left) => left,
        () if has_hours(left) && is_date(right) => right,
        () => return false,
    };
    replace(date, |date| cast(date, Timestamp(Microsecond, None)));
    true
}

/// Of the difference of two times, Arrow gives the total in a unit in place of that field.
pub(crate) fn extract_fields(expr: &mut Expr, schema: &DFSchema) {
    if let Expr::ScalarFunction(call) = expr
        && call.name() == "date_part"
        && let [field, length] = &mut call.args[..]
        && let Some(Some(field)) = field.as_literal().and_then(ScalarValue::try_as_str)
        && let Ok(kind @ DataType::Duration(_)) = length.get_type(schema)
    {
        let whole_seconds = match field
            .to_lowercase()
            .trim_matches('\'')
            .trim_end_matches('s')
        {
            "hour" => 86_400,
            "minute" => 3_600,
            "second" => 60,
            _ => return,
        };
        let ticks = |length| cast(length, DataType::Int64);
        let whole = cast(
            lit(ScalarValue::DurationSecond(Some(whole_seconds))),
            kind.clone(),
        );
        replace(length, |length| cast(ticks(length) % ticks(whole), kind));
    }
}

fn was_nanoseconds(expr: &Expr, schema: &DFSchema) -> bool {
    let is_rewritten = match expr {
        Expr::ScalarFunction(call) => call.name() == "date_bin",
        Expr::Cast(inner) => is_microseconds(&inner.expr, schema),
        _ => false,
    };
    is_rewritten && is_microseconds(expr, schema)
}

/// The type in microseconds, if the expression is a cast to nanoseconds that may overflow.
fn narrowed(expr: &Expr, schema: &DFSchema) -> Option<DataType> {
    let Expr::Cast(outer) = expr else { return None };
    let Timestamp(Nanosecond, zone) = outer.field.data_type() else {
        return None;
    };
    let is_wider = matches!(
        outer.expr.get_type(schema),
        Ok(Timestamp(Microsecond, _) | DataType::Date32)
    );
    is_wider.then(|| Timestamp(Microsecond, zone.clone()))
}

/// Rewrites the casts that type coercion has added.
pub(crate) fn avoid_nanoseconds(expr: &mut Expr, schema: &DFSchema) {
    let operands = compared(expr);
    if let Some(common) = operands
        .iter()
        .find_map(|operand| narrowed(operand, schema))
    {
        for operand in operands {
            replace(operand, |operand| match operand {
                Expr::Cast(outer)
                    if !outer
                        .expr
                        .get_type(schema)
                        .is_ok_and(|kind| kind.is_numeric()) =>
                {
                    cast(*outer.expr, common.clone())
                }
                other => cast(other, common.clone()),
            });
        }
        return;
    }
    // Anything else that needs nanoseconds yields NULL for the years that they do not cover.
    let operands: Vec<&mut Expr> = match expr {
        Expr::ScalarFunction(call) => call.args.iter_mut().collect(),
        Expr::BinaryExpr(binary) if binary.op == Operator::Minus => {
            vec![&mut binary.left, &mut binary.right]
        }
        _ => return,
    };
    for operand in operands {
        if narrowed(operand, schema).is_some()
            && let Expr::Cast(outer) = operand
        {
            let time = std::mem::take(&mut *outer.expr);
            // Arrow does not check for overflow when it casts a date.
            let time = if is_microseconds(&time, schema) {
                time
            } else {
                cast(time, Timestamp(Microsecond, None))
            };
            *operand = try_cast(time, outer.field.data_type().clone());
        }
    }
}

/// Arrow compares intervals field by field, so that any number of hours is less than one day.
pub(crate) fn compare_lengths(expr: &mut Expr, schema: &DFSchema) {
    let operands = compared(expr);
    let is_interval = |operand: &Expr| {
        matches!(
            operand.get_type(schema),
            Ok(DataType::Interval(MonthDayNano))
        )
    };
    if !operands.iter().rev().all(|operand| is_interval(operand)) {
        return;
    }
    for operand in operands {
        replace(operand, |operand| {
            Internal::IntervalLength.of(match operand {
                Expr::Cast(outer)
                    if matches!(outer.expr.get_type(schema), Ok(DataType::Duration(_))) =>
                {
                    *outer.expr
                }
                other => other,
            })
        });
    }
}
