//! Faster forms of what dashboards write. They have the same values and types.

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, Operator, lit};
use watershed_pgtypes::{Numeric, TimeZone, Type};

use super::typing::Typing;
use crate::functions::JSON_GET;
use crate::functions::postgres::Call;

/// The arguments, if this is a call of PostgreSQL's function with that name.
fn call<'a, const N: usize>(expr: &'a Expr, name: &str) -> Option<&'a [Expr; N]> {
    let (_, arguments) = Call::of(expr).filter(|(function, _)| function.name() == name)?;
    arguments.try_into().ok()
}

fn text(expr: &Expr) -> Option<&str> {
    expr.as_literal()?.try_as_str()?
}

fn whole(expr: &Expr) -> Option<i64> {
    match expr.as_literal()? {
        ScalarValue::LargeBinary(Some(bytes)) => Numeric::decode(bytes)
            .filter(|number| number.scale() == 0)?
            .exact(0),
        _ => None,
    }
}

/// The timestamp whose seconds since 1970 these are, and its type.
fn of_epoch(seconds: &Expr) -> Option<(&Expr, Type)> {
    let (function, [unit, time]) = Call::of(seconds)? else {
        return None;
    };
    let kind = function.arguments()[1];
    let is_epoch = matches!(function.name(), "extract" | "date_part")
        && text(unit)?.eq_ignore_ascii_case("epoch");
    (is_epoch && matches!(kind, Type::Timestamp | Type::Timestamptz)).then_some((time, kind))
}

pub(super) fn apply(typing: Typing<'_>, expr: &mut Expr, zone: TimeZone) -> Result<()> {
    if let Some((time, seconds, factor)) = period(expr) {
        *expr = typing.part(
            "_period",
            [time, (lit(seconds), Type::Int8), (lit(factor), Type::Int8)],
        )?;
    } else if let Some(bound) = time_bound(expr) {
        *expr = std::mem::take(expr).and(bound);
    } else if let Some((function, arguments @ [unit, _])) = Call::of(expr)
        && function.name() == "date_trunc"
        && (function.result() == Type::Timestamp
            || function.result() == Type::Timestamptz && zone == TimeZone::default())
        && text(unit).is_some_and(|unit| {
            ["second", "minute", "hour", "day", "week", "month"].contains(&unit)
        })
    {
        *expr = datafusion::functions::datetime::date_trunc().call(arguments.to_vec());
    }
    Ok(())
}

/// `floor(extract(epoch FROM time) / 300) * 300`, in two steps.
fn period(expr: &Expr) -> Option<((Expr, Type), i64, i64)> {
    /// Beyond it, the quotient could be rounded to a whole number.
    const SECONDS_MAX: i64 = 1 << 25;
    if let Some([quotient]) = call(expr, "floor") {
        let [epoch, divisor] = call(quotient, "/")?;
        let (time, kind) = of_epoch(epoch)?;
        return Some((
            (time.clone(), kind),
            whole(divisor).filter(|seconds| (1..SECONDS_MAX).contains(seconds))?,
            1,
        ));
    }
    let [period, factor] = call(expr, "*")?;
    let ([time, seconds, one], (function, _)) = (call(period, "_period")?, Call::of(period)?);
    let (Some(ScalarValue::Int64(Some(seconds))), true) =
        (seconds.as_literal(), *one == lit(1_i64))
    else {
        return None;
    };
    Some((
        (time.clone(), function.arguments()[0]),
        *seconds,
        whole(factor).filter(|factor| (0..SECONDS_MAX).contains(factor))?,
    ))
}

/// The bound of a column that a comparison of its seconds implies. Scans are pruned by it.
fn time_bound(expr: &Expr) -> Option<Expr> {
    let Expr::BinaryExpr(test) = expr else {
        return None;
    };
    let (column, kind) =
        of_epoch(call(&test.left, "_key").map_or(&test.left, |[numeric]| numeric))?;
    let seconds = match test.right.as_literal()? {
        ScalarValue::Float64(Some(seconds)) => *seconds,
        key => Numeric::float_of_key(key.try_as_str()??)?,
    };
    // A second of slack covers the rounding of doubles.
    let at = |slack: f64| {
        let us = ScalarValue::Float64(Some((seconds + slack) * 1e6)).cast_to(&Type::Int8.arrow());
        us.and_then(|us| us.cast_to(&kind.arrow())).ok().map(lit)
    };
    match (test.op, column.try_as_col()) {
        (Operator::Gt | Operator::GtEq, Some(_)) => Some(column.clone().gt_eq(at(-1.0)?)),
        (Operator::Lt | Operator::LtEq, Some(_)) => Some(column.clone().lt_eq(at(1.0)?)),
        _ => None,
    }
}

/// For `column::jsonb ->> 'a.b' = 'text'` in a filter, adds the same with `json_get`, which it implies. Files
/// have columns and indexes for that.
pub(super) fn add_paths(filter: &mut Expr) {
    let Expr::BinaryExpr(test) = filter else {
        return;
    };
    if test.op == Operator::And {
        add_paths(&mut test.left);
        return add_paths(&mut test.right);
    }
    // In jsonb, numbers, objects and arrays have other texts.
    let is_word =
        |value: &str| value.starts_with(|first: char| first.is_alphabetic() || first == '/');
    if let (Operator::Eq, Some([document, key])) = (test.op, call(&test.left, "->>"))
        && let Some([document @ Expr::Column(_)]) = call(document, "::")
        && text(key).is_some()
        && text(&test.right).is_some_and(is_word)
    {
        let document = datafusion::logical_expr::cast(document.clone(), Type::Text.arrow());
        let implied = JSON_GET
            .call(vec![document, key.clone()])
            .eq((*test.right).clone());
        *filter = implied.and(std::mem::take(filter));
    }
}
