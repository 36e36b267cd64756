//! Reads a date or a time without a zone as the local time of the zone that it meets.

use std::sync::LazyLock;

use arrow::array::{AsArray as _, Int64Array};
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable as _, Operator, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, Volatility, cast,
};
use watershed_schema::arrow::UTC;

use crate::functions::map_values;
use crate::functions::zone::Zone;
use crate::plans::{compared, replace};

static SIGNATURE: LazyLock<Signature> = LazyLock::new(|| Signature::any(1, Volatility::Immutable));

/// The zone of a type, unless that is UTC.
pub(super) fn other_zone(kind: &DataType) -> Option<Zone> {
    match kind {
        DataType::Timestamp(_, Some(name)) => Zone::from_name(name).filter(|it| *it != Zone::UTC),
        _ => None,
    }
}

/// Gives the zone of one operand of a comparison or a difference to the others. DataFusion takes
/// a date for UTC, and in a difference also a time of the same unit (apache/datafusion#25240).
///
/// Returns whether the type may have changed.
pub(crate) fn share_zone(expr: &mut Expr, schema: &DFSchema) -> bool {
    let is_difference = matches!(expr, Expr::BinaryExpr(binary) if binary.op == Operator::Minus);
    let operands: Vec<&mut Expr> = match (is_difference, expr) {
        (true, Expr::BinaryExpr(binary)) => vec![&mut binary.left, &mut binary.right],
        (_, other) => compared(other),
    };
    let mut kinds = operands.iter().flat_map(|one| one.get_type(schema));
    let Some(zoned @ DataType::Timestamp(unit, _)) = kinds.find(|it| other_zone(it).is_some())
    else {
        return false;
    };
    for operand in operands {
        match operand.get_type(schema) {
            Ok(DataType::Date32) => replace(operand, |date| {
                let midnight = cast(date, DataType::Timestamp(TimeUnit::Microsecond, None));
                cast(midnight, zoned.clone())
            }),
            Ok(DataType::Timestamp(own, None)) if own == unit => {
                replace(operand, |time| cast(time, zoned.clone()));
            }
            _ => {}
        }
    }
    is_difference
}

/// Converts a local time to UTC before it is cast to another zone. Arrow's cast refuses the times
/// that a clock change skips or repeats, and the optimizer removes it from comparisons.
pub(crate) fn resolve_local_times(expr: &mut Expr, schema: &DFSchema) {
    if let Expr::Cast(cast) = expr
        && let Some(zone) = other_zone(cast.field.data_type())
        && let Ok(DataType::Timestamp(unit, None)) = cast.expr.get_type(schema)
    {
        let function = ScalarUDF::from(FromLocal { zone, unit });
        replace(&mut cast.expr, |local| function.call(vec![local]));
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct FromLocal {
    zone: Zone,
    unit: TimeUnit,
}

impl ScalarUDFImpl for FromLocal {
    fn name(&self) -> &'static str {
        "from_local_time"
    }

    fn signature(&self) -> &Signature {
        &SIGNATURE
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Timestamp(self.unit, Some(UTC.into())))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let per_second = 1_000_i64.pow(self.unit as u32);
        let instant = |local: i64| {
            let local_us = local.div_euclid(per_second).checked_mul(1_000_000)?;
            let shift_s = (self.zone.instant(local_us) - local_us) / 1_000_000;
            local.checked_add(shift_s * per_second)
        };
        map_values(&call.args[0], |times| {
            let times = arrow::compute::cast(times, &DataType::Int64)?;
            let instants: Int64Array = times.as_primitive::<Int64Type>().unary_opt(instant);
            Ok(arrow::compute::cast(&instants, call.return_type())?)
        })
    }
}
