//! `time_bucket(interval, timestamp)`: the beginning of a minute, hour, day, week (Monday) or month, UTC.

use std::sync::Arc;

use arrow::array::{Array as _, AsArray as _, TimestampMicrosecondArray};
use arrow::compute::{max, min};
use arrow::datatypes::{DataType, TimeUnit, TimestampMicrosecondType};
use datafusion::common::{Result, ScalarValue, exec_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use super::calendar::Grain;
use super::internal::map_values;

pub(super) fn function() -> ScalarUDF {
    TimeBucket {
        signature: Signature::exact(vec![DataType::Utf8, time_type()], Volatility::Immutable),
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

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(time_type())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [ColumnarValue::Scalar(ScalarValue::Utf8(Some(label))), times] = &args.args[..] else {
            return exec_err!(
                "time_bucket: the interval must be a constant text, the second argument a time"
            );
        };
        let Some(grain) = Grain::from_name(label) else {
            return exec_err!(
                "time_bucket: the interval is one of {}, not {label:?}",
                Grain::NAMES
            );
        };
        map_times(times, |at| Some(grain.start(grain.index(at))))?.cast_to(&time_type(), None)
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
