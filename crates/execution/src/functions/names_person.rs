//! `_names_person`, which tests an id without the links of persons, so that its aggregates are cached.

use std::sync::Arc;

use arrow::array::{AsArray as _, BooleanArray};
use arrow::datatypes::DataType::{Boolean, Utf8};
use datafusion::common::{Result, ScalarValue, exec_datafusion_err, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use watershed_schema::Placeholders;

use super::map_values;

const NAME: &str = "_names_person";

/// Takes an id, and the placeholders as a list in JSON. Never null.
pub(super) fn function() -> ScalarUDF {
    create_udf(
        NAME,
        vec![Utf8; 2],
        Boolean,
        Volatility::Immutable,
        Arc::new(invoke),
    )
}

fn invoke(arguments: &[ColumnarValue]) -> Result<ColumnarValue> {
    let [ids, ColumnarValue::Scalar(ScalarValue::Utf8(Some(list)))] = arguments else {
        return exec_err!("{NAME}: the placeholders must be a constant");
    };
    let list = serde_json::from_str::<Vec<String>>(list);
    let placeholders =
        Placeholders::new(list.map_err(|error| exec_datafusion_err!("{NAME}: {error}"))?);
    map_values(ids, |ids| {
        let are_real = ids
            .as_string::<i32>()
            .iter()
            .map(|id| Some(placeholders.real(id).is_some()));
        Ok(Arc::new(are_real.collect::<BooleanArray>()))
    })
}
