//! `time_bucket(interval, timestamp [, zone])`: the beginning of a minute, hour, day, week (Monday) or month.
//!
//! Without the last argument, the zone is that of the timestamp.

use std::cell::RefCell;
use std::sync::Arc;

use arrow::array::{Array as _, AsArray as _, TimestampMicrosecondArray};
use arrow::compute::{max, min};
use arrow::datatypes::{DataType, TimeUnit, TimestampMicrosecondType};
use datafusion::common::{Result, ScalarValue, exec_err, plan_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use super::calendar::{Calendar, Grain};
use super::internal::map_values;
use super::zone::Zone;

pub(super) fn function() -> ScalarUDF {
    TimeBucket {
        signature: Signature::user_defined(Volatility::Immutable),
    }
    .into()
}

/// The type of every time column.
pub(super) fn time_type() -> DataType {
    DataType::Timestamp(TimeUnit::Microsecond, Some("+00:00".into()))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct TimeBucket {
    signature: Signature,
}

impl ScalarUDFImpl for TimeBucket {
    fn name(&self) -> &'static str {
        "time_bucket"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        let time = match given {
            [_, time] | [_, time, _] if !time.is_numeric() => in_microseconds(time),
            _ => return plan_err!("time_bucket takes an interval, a time and optionally a zone"),
        };
        let mut types = vec![DataType::Utf8, time, DataType::Utf8];
        types.truncate(given.len());
        Ok(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types.get(1).map_or_else(time_type, in_microseconds))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let constant = |place: usize| match &args.args[place] {
            ColumnarValue::Scalar(ScalarValue::Utf8(Some(text))) => Ok(text.clone()),
            _ => exec_err!("time_bucket: the interval and the zone must be constant texts"),
        };
        let (label, times) = (constant(0)?, &args.args[1]);
        let Some(grain) = Grain::from_name(&label) else {
            return exec_err!(
                "time_bucket: the interval is one of {}, not {label:?}",
                Grain::NAMES
            );
        };
        let name = match times.data_type() {
            DataType::Timestamp(_, Some(zone)) if args.args.len() == 2 => zone.to_string(),
            _ => constant(args.args.len() - 1)?,
        };
        let Some(zone) = Zone::from_name(&name) else {
            return exec_err!("time_bucket: the zone is {}, not {name:?}", Zone::FORM);
        };
        let (calendar, seen) = (Calendar { grain, zone }, RefCell::default());
        match zone == Zone::UTC {
            true => map_times(times, |at| Some(calendar.floor(at))),
            false => map_times(times, |at| {
                Some(floor(calendar, &mut seen.borrow_mut(), at))
            }),
        }
    }
}

/// A time between two others of one bucket needs no rules of a zone. `seen` has the least and the greatest
/// time of each bucket, and its start, in order.
fn floor(calendar: Calendar, seen: &mut Vec<[i64; 3]>, at: i64) -> i64 {
    const BUCKETS_MAX: usize = 512;
    let next = seen.partition_point(|[least, ..]| *least <= at);
    let before = next.checked_sub(1).map(|before| seen[before]);
    if let Some([.., start]) = before.filter(|[_, greatest, _]| at <= *greatest) {
        return start;
    }
    let start = calendar.floor(at);
    if before.is_some_and(|[.., own]| own == start) {
        seen[next - 1][1] = at;
    } else if seen.get(next).is_some_and(|[.., own]| *own == start) {
        seen[next][0] = at;
    } else if seen.len() < BUCKETS_MAX {
        seen.insert(next, [at, at, start]);
    }
    start
}

fn in_microseconds(time: &DataType) -> DataType {
    match time {
        DataType::Timestamp(_, zone @ Some(_)) => {
            DataType::Timestamp(TimeUnit::Microsecond, zone.clone())
        }
        _ => time_type(),
    }
}

/// Rounds each time down. A batch is often within one period, which its two ends then show.
pub(crate) fn map_times(
    times: &ColumnarValue,
    round: impl Fn(i64) -> Option<i64>,
) -> Result<ColumnarValue> {
    map_values(times, |times| {
        let times = times.as_primitive::<TimestampMicrosecondType>();
        let rounded: TimestampMicrosecondArray =
            match [min(times), max(times)].map(|end| round(end?)) {
                [Some(first), Some(last)] if first == last => times.unary(|_| first),
                _ => times.unary_opt(round),
            };
        Ok(Arc::new(rounded.with_data_type(times.data_type().clone())))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_in_any_order_have_the_buckets_of_their_calendar() {
        let mut random = fastrand::Rng::with_seed(1);
        // Around the end of summer time in 2026.
        let middle_us = 1_792_890_000_000_000_i64;
        for name in ["Europe/Berlin", "Asia/Kolkata", "America/Santiago"] {
            for grain in ["minute", "hour", "day", "week", "month"] {
                let (grain, zone) = (
                    Grain::from_name(grain).unwrap(),
                    Zone::from_name(name).unwrap(),
                );
                let (calendar, mut seen) = (Calendar { grain, zone }, Vec::new());
                for _ in 0..2_000 {
                    let at = middle_us + (random.i64(..) >> random.u8(18..34));
                    assert_eq!(floor(calendar, &mut seen, at), calendar.floor(at));
                }
            }
        }
    }
}
