//! Avoids two wrong shortcuts of scalar functions.
//!
//! If no row of a batch has anything to look for, `array_has_all` and `array_has_any` ignore NULL
//! (apache/datafusion#24986). `date_trunc` rounds a constant before 1970 up (#25430).

use arrow::compute::{is_null, nullif};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

/// Calls any function.
pub(crate) fn invoke(function: &ScalarUDF, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
    match (function.name(), &call.args[..]) {
        ("array_has_all" | "array_has_any", arguments) => {
            let (arguments, rows) = (arguments.to_vec(), call.number_rows);
            let mut result = function.invoke_with_args(call)?;
            for argument in arguments {
                result = match argument {
                    ColumnarValue::Array(lists) => {
                        nullif(&result.into_array(rows)?, &is_null(&lists)?)?.into()
                    }
                    ColumnarValue::Scalar(list) if list.is_null() => {
                        ScalarValue::Boolean(None).into()
                    }
                    ColumnarValue::Scalar(_) => result,
                };
            }
            Ok(result)
        }
        ("date_trunc", [_, ColumnarValue::Scalar(time)]) if !time.is_null() => {
            (call.args[1], call.number_rows) = (time.to_array()?.into(), 1);
            let row = function.invoke_with_args(call)?.into_array(1)?;
            Ok(ScalarValue::try_from_array(&row, 0)?.into())
        }
        _ => function.invoke_with_args(call),
    }
}
