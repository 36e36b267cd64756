//! `json_has(json, path, 'value')`: whether the value at a path is this one, or an array that has it.

use std::sync::Arc;

use arrow::array::{AsArray as _, BooleanArray};
use arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, exec_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDFImpl, Signature, Volatility,
};
use serde_json::value::RawValue;

use super::{all_found, as_text};

#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct JsonHas(Signature);

impl Default for JsonHas {
    fn default() -> Self {
        Self(Signature::exact(
            vec![DataType::Utf8; 3],
            Volatility::Immutable,
        ))
    }
}

impl ScalarUDFImpl for JsonHas {
    fn name(&self) -> &'static str {
        "json_has"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [
            json,
            ColumnarValue::Scalar(path),
            ColumnarValue::Scalar(value),
        ] = &call.args[..]
        else {
            return exec_err!("json_has: the path and the value must be constants");
        };
        let (Some(Some(_)), Some(Some(value))) = (path.try_as_str(), value.try_as_str()) else {
            return Ok(ScalarValue::Boolean(None).into());
        };
        let (json, path) = (json.to_array(call.number_rows)?, path.to_array()?);
        let found = all_found(json.as_string(), path.as_string());
        let found: BooleanArray = found.map(|raw| Some(has(raw?, value))).collect();
        Ok(ColumnarValue::Array(Arc::new(found)))
    }
}

fn has(raw: &str, value: &str) -> bool {
    let is_value = |raw: &str| as_text(raw).is_some_and(|text| text == value);
    let elements = || serde_json::from_str::<Vec<&RawValue>>(raw).unwrap_or_default();
    is_value(raw) || raw.starts_with('[') && elements().iter().any(|one| is_value(one.get()))
}
