//! `date_trunc`, `date_bin` and `to_char` for timestamps in microseconds, of any year.
//!
//! DataFusion's compute in nanoseconds, and its `date_bin` by months fails before 1970.

use std::sync::{Arc, LazyLock};

use arrow::array::timezone::Tz;
use arrow::datatypes::{DataType, IntervalMonthDayNano, IntervalUnit};
use chrono::{DateTime, Months, Offset as _, TimeZone as _};
use datafusion::common::{Result, ScalarValue, exec_err};
use datafusion::logical_expr::sort_properties::{ExprProperties, SortProperties};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use watershed_schema::DAY_US;

use crate::functions::calendar::Grain;
use crate::functions::time_bucket::map_times;

const SECOND_US: i64 = 1_000_000;

static SIGNATURE: LazyLock<Signature> =
    LazyLock::new(|| Signature::user_defined(Volatility::Immutable));

/// Our version of the DataFusion function with this name.
pub fn replacement(name: &str) -> Option<Arc<ScalarUDF>> {
    if name == ToChar.name() {
        return Some(Arc::new(ToChar.into()));
    }
    let function = [Rounding::Trunc, Rounding::Bin]
        .into_iter()
        .find(|function| function.name() == name)?;
    Some(Arc::new(function.into()))
}

#[derive(Debug, PartialEq, Eq, Hash)]
enum Rounding {
    Trunc,
    Bin,
}

impl ScalarUDFImpl for Rounding {
    fn name(&self) -> &'static str {
        match self {
            Self::Trunc => "date_trunc",
            Self::Bin => "date_bin",
        }
    }

    fn signature(&self) -> &Signature {
        &SIGNATURE
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let mut coerced = vec![types[1].clone(); types.len()];
        coerced[0] = match (self, types.len()) {
            (Self::Trunc, 2) => DataType::Utf8,
            (Self::Bin, 2 | 3) => DataType::Interval(IntervalUnit::MonthDayNano),
            (_, count) => return exec_err!("{} does not take {count} arguments", self.name()),
        };
        Ok(coerced)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[1].clone())
    }

    fn output_ordering(&self, inputs: &[ExprProperties]) -> Result<SortProperties> {
        Ok(inputs[1].sort_properties)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        use ColumnarValue::Scalar;
        let times = &call.args[1];
        match (&call.args[0], call.args.get(2)) {
            (Scalar(ScalarValue::Utf8(Some(unit))), None) => truncate(unit, times),
            (Scalar(ScalarValue::IntervalMonthDayNano(None)), _) => map_times(times, |_| None),
            (Scalar(ScalarValue::IntervalMonthDayNano(Some(stride))), None) => {
                bin(*stride, times, 0)
            }
            (
                Scalar(ScalarValue::IntervalMonthDayNano(Some(stride))),
                Some(Scalar(ScalarValue::TimestampMicrosecond(Some(origin), _))),
            ) => bin(*stride, times, *origin),
            _ => exec_err!(
                "{}: all arguments but the second must be constants",
                self.name()
            ),
        }
    }
}

/// DataFusion's function with a signature that keeps the unit.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ToChar;

impl ScalarUDFImpl for ToChar {
    fn name(&self) -> &'static str {
        "to_char"
    }

    fn signature(&self) -> &Signature {
        &SIGNATURE
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        Ok(vec![types[0].clone(), DataType::Utf8])
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        datafusion::functions::datetime::to_char().invoke_with_args(call)
    }
}

fn floor(value: i64, stride: i64, origin: i64) -> Option<i64> {
    value.checked_sub(value.checked_sub(origin)?.rem_euclid(stride))
}

fn floor_months(at: i64, months: i64) -> Option<i64> {
    Some(Grain::Month.start(floor(Grain::Month.index(at), months, 0)?))
}

fn truncate(unit: &str, times: &ColumnarValue) -> Result<ColumnarValue> {
    let unit = unit.to_lowercase();
    let round: fn(i64) -> Option<i64> = match unit.as_str() {
        "microsecond" => return Ok(times.clone()),
        "millisecond" => return map_times(times, |at| floor(at, 1_000, 0)),
        "second" => return map_times(times, |at| floor(at, SECOND_US, 0)),
        "minute" => return map_times(times, |at| floor(at, 60 * SECOND_US, 0)),
        "hour" => |at| floor(at, 3_600 * SECOND_US, 0),
        "day" => |at| floor(at, DAY_US, 0),
        "week" => |at| Some(Grain::Week.start(Grain::Week.index(at))),
        "month" => |at| floor_months(at, 1),
        "quarter" => |at| floor_months(at, 3),
        "year" => |at| floor_months(at, 12),
        _ => {
            return exec_err!(
                "date_trunc: unknown unit {unit:?}; use microsecond, millisecond, second, minute, hour, day, week, month, quarter or year"
            );
        }
    };
    match times.data_type() {
        DataType::Timestamp(_, Some(zone)) if !matches!(&*zone, "+00:00" | "UTC") => {
            let zone: Tz = zone.parse()?;
            map_times(times, |at| truncate_local(at, zone, round))
        }
        _ => map_times(times, round),
    }
}

/// Truncates the time on the clocks of a zone.
fn truncate_local(at: i64, zone: Tz, round: fn(i64) -> Option<i64>) -> Option<i64> {
    let naive = |at| DateTime::from_timestamp_micros(at).map(|time| time.naive_utc());
    let offset_us = |at| {
        Some(
            i64::from(
                zone.offset_from_utc_datetime(&naive(at)?)
                    .fix()
                    .local_minus_utc(),
            ) * SECOND_US,
        )
    };
    let local = round(at.checked_add(offset_us(at)?)?)?;
    let starts = zone
        .from_local_datetime(&naive(local)?)
        .map(|start| start.timestamp_micros());
    // When clocks change, a local time occurs twice or is skipped.
    let start = starts
        .latest()
        .filter(|start| *start <= at)
        .or(starts.earliest());
    start.or_else(|| Some(local - offset_us(local - DAY_US)?))
}

fn bin(stride: IntervalMonthDayNano, times: &ColumnarValue, origin: i64) -> Result<ColumnarValue> {
    let stride_us = i64::from(stride.days)
        .saturating_mul(DAY_US)
        .saturating_add(stride.nanoseconds / 1_000);
    match (
        i64::from(stride.months),
        stride_us,
        stride.nanoseconds % 1_000,
    ) {
        (0, 1.., 0) => map_times(times, |at| floor(at, stride_us, origin)),
        (months @ 1.., 0, 0) => map_times(times, |at| {
            let elapsed = floor(
                Grain::Month.index(at) - Grain::Month.index(origin),
                months,
                0,
            )?;
            add_months(origin, elapsed)
                .filter(|start| *start <= at)
                .or_else(|| add_months(origin, elapsed - months))
        }),
        _ => exec_err!(
            "date_bin: the interval must be a positive number of either months or microseconds"
        ),
    }
}

fn add_months(at: i64, months: i64) -> Option<i64> {
    let time = DateTime::from_timestamp_micros(at)?;
    let distance = Months::new(u32::try_from(months.unsigned_abs()).ok()?);
    let moved = if months < 0 {
        time.checked_sub_months(distance)
    } else {
        time.checked_add_months(distance)
    };
    Some(moved?.timestamp_micros())
}
