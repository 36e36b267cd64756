//! `AT TIME ZONE` as in PostgreSQL, and the effects of a session's time zone.
//!
//! Instants keep the type of our columns, which is UTC. Only the operands that need it are
//! converted, so a condition on a column still prunes.

use std::sync::LazyLock;

use arrow::array::{AsArray as _, TimestampMicrosecondArray};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::DataType::{self, Date32, Date64, Timestamp};
use arrow::datatypes::TimeUnit::Microsecond;
use arrow::datatypes::TimestampMicrosecondType;
use datafusion::common::{DFSchema, Result, ScalarValue, exec_datafusion_err, plan_err};
use datafusion::logical_expr::{
    Cast, ColumnarValue, Expr, ExprSchemable as _, Operator, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, TryCast, Volatility, cast, lit,
};

use super::time_zone::TimeZone;
use crate::functions::map_values;
use crate::plans::{compared, replace};

/// These return one of their arguments, which DataFusion would convert to a local time.
const CHOICES: [&str; 4] = ["coalesce", "greatest", "least", "nullif"];
const LOCAL: DataType = Timestamp(Microsecond, None);

/// Makes an expression use `zone` where PostgreSQL uses the session's.
pub(super) fn apply(expr: &mut Expr, schema: &DFSchema, zone: TimeZone) {
    let chooses = matches!(expr, Expr::ScalarFunction(call) if CHOICES.contains(&call.name()));
    if zone == TimeZone::default() && !chooses {
        return;
    }
    let is_instant = |expr: &Expr| matches!(expr.get_type(schema), Ok(Timestamp(_, Some(_))));
    let is_interval = |expr: &Expr| matches!(expr.get_type(schema), Ok(DataType::Interval(_)));
    let in_zone = |instant: &mut Expr| replace(instant, |time| cast(time, zone.data_type()));
    let utc = TimeZone::default().data_type();
    let to_instant = |local: &mut Expr| {
        match local.get_type(schema) {
            Ok(Date32 | Date64) => replace(local, |date| cast(date, LOCAL)),
            Ok(kind) if kind.is_string() || matches!(kind, Timestamp(_, None)) => {}
            _ => return,
        }
        replace(local, |time| {
            cast(cast(time, zone.data_type()), utc.clone())
        });
    };
    let result = expr.get_type(schema).ok().filter(|_| is_instant(expr));
    let mut operands = match &mut *expr {
        Expr::Cast(Cast { expr, field }) | Expr::TryCast(TryCast { expr, field }) => {
            return match field.data_type() {
                Timestamp(_, Some(_)) => to_instant(expr),
                _ if !is_instant(expr) => {}
                Timestamp(..) | Date32 | DataType::Time64(_) => {
                    replace(expr, |time| at_time_zone(zone).call(vec![lit(""), time]));
                }
                kind if kind.is_string() => in_zone(expr),
                _ => {}
            };
        }
        Expr::ScalarFunction(call) => match call.name() {
            "date_part" if is_epoch(&call.args) => return,
            "date_trunc" | "date_part" | "time_bucket" | "to_char" => {
                let times = call.args.iter_mut().filter(|time| is_instant(time));
                times.for_each(in_zone);
                return restore(expr, result);
            }
            _ if chooses => call.args.iter_mut().collect(),
            _ => return,
        },
        Expr::BinaryExpr(sum) if matches!(sum.op, Operator::Plus | Operator::Minus) => {
            let mut operands = vec![&mut *sum.left, &mut *sum.right];
            if operands.iter().any(|operand| is_interval(operand)) {
                operands.retain(|operand| is_instant(operand));
                operands.into_iter().for_each(in_zone);
                return restore(expr, result);
            }
            operands
        }
        other => compared(other),
    };
    if operands.iter().any(|operand| is_instant(operand)) {
        operands.iter_mut().for_each(|operand| to_instant(operand));
    }
}

/// Arrow does not read a time such as `2025-03-01 12:30`.
pub(super) fn complete_seconds(expr: &mut Expr, schema: &DFSchema) {
    const MINUTES_END: usize = "2025-03-01 12:30".len();
    let is_time = |expr: &Expr| matches!(expr.get_type(schema), Ok(Timestamp(..)));
    let (mut operands, is_cast) = match expr {
        Expr::Cast(cast) if matches!(cast.field.data_type(), Timestamp(..)) => {
            (vec![&mut *cast.expr], true)
        }
        other => (compared(other), false),
    };
    if !is_cast && !operands.iter().any(|operand| is_time(operand)) {
        return;
    }
    for operand in &mut operands {
        if let Expr::Literal(ScalarValue::Utf8(Some(text)), _) = operand
            && let Some((start, rest)) = text.split_at_checked(MINUTES_END)
            && start.as_bytes()[MINUTES_END - 3] == b':'
            && !rest.starts_with(':')
        {
            text.insert_str(MINUTES_END, ":00");
        }
    }
}

fn is_epoch(arguments: &[Expr]) -> bool {
    let part = arguments.first().and_then(Expr::as_literal);
    (part.and_then(|part| part.try_as_str()?))
        .is_some_and(|part| part.eq_ignore_ascii_case("epoch"))
}

fn restore(expr: &mut Expr, kind: Option<DataType>) {
    if let Some(kind) = kind {
        replace(expr, |time| cast(time, kind));
    }
}

/// `timezone(zone, time)`: the local time of an instant, or the instant of a local time. An empty
/// name is the session's zone.
pub(super) fn at_time_zone(session: TimeZone) -> ScalarUDF {
    AtTimeZone(session).into()
}

/// The microseconds of times, or of the instants that texts and dates mean in a session.
pub(super) fn microseconds(
    times: &dyn arrow::array::Array,
    session: TimeZone,
) -> Result<TimestampMicrosecondArray> {
    let exact = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    let target = match times.data_type() {
        Timestamp(_, None) | Date32 | Date64 => LOCAL,
        _ => session.data_type(),
    };
    let converted = cast_with_options(times, &target, &exact)?;
    let converted = converted.as_primitive::<TimestampMicrosecondType>();
    Ok(match times.data_type() {
        Date32 | Date64 => converted.unary(|midnight| session.0.instant(midnight)),
        _ => converted.clone(),
    })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct AtTimeZone(TimeZone);

impl ScalarUDFImpl for AtTimeZone {
    fn name(&self) -> &'static str {
        "timezone"
    }

    fn signature(&self) -> &Signature {
        static TWO: LazyLock<Signature> =
            LazyLock::new(|| Signature::any(2, Volatility::Immutable));
        &TWO
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        match &types[1] {
            Timestamp(_, None) => Ok(TimeZone::default().data_type()),
            Timestamp(..) | Date32 | Date64 | DataType::Null => Ok(LOCAL),
            text if text.is_string() => Ok(LOCAL),
            other => plan_err!("AT TIME ZONE needs a timestamp, found {other}"),
        }
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let zone = match &call.args[0] {
            ColumnarValue::Scalar(name) => match name.try_as_str().flatten() {
                Some("") => Some(self.0),
                name => name.and_then(TimeZone::from_name),
            },
            ColumnarValue::Array(_) => None,
        };
        let TimeZone(zone) = zone.ok_or_else(|| {
            exec_datafusion_err!("AT TIME ZONE needs a constant name such as Europe/Berlin")
        })?;
        map_values(&call.args[1], |times| {
            let convert = |us| match times.data_type() {
                Timestamp(_, None) => zone.instant(us),
                _ => zone.local(us),
            };
            let converted: TimestampMicrosecondArray = microseconds(times, self.0)?.unary(convert);
            let converted = converted.with_data_type(call.return_type().clone());
            Ok(std::sync::Arc::new(converted) as _)
        })
    }
}
