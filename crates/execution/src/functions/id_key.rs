//! `_id_key`: the [`Key`] of an id, by which events are joined to what timelines tell of their person.

use std::sync::{Arc, LazyLock};

use arrow::array::{AsArray as _, BinaryArray};
use arrow::datatypes::DataType::{Binary, Utf8};
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};

use super::map_values;
use crate::packs::Key;

pub static ID_KEY: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    let invoke = Arc::new(|arguments: &[ColumnarValue]| {
        map_values(&arguments[0], |ids| {
            let keys = ids.as_string::<i32>().iter().map(|id| Some(Key::of(id?).0));
            Ok(Arc::new(keys.collect::<BinaryArray>()))
        })
    });
    Arc::new(create_udf(
        "_id_key",
        vec![Utf8],
        Binary,
        Volatility::Immutable,
        invoke,
    ))
});
