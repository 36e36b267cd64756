//! Corrects the search for a key in a map.
//!
//! `map_extract` returns `[NULL]` instead of no element for a missing key (apache/datafusion#24999),
//! and a subscript panics for a key that is a list or a struct (#25130).

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result};
use datafusion::functions_nested::expr_fn::{array_element, array_has, map_extract, map_keys};
use datafusion::functions_nested::resize::array_resize_udf;
use datafusion::logical_expr::{Expr, ExprSchemable as _, cast, lit};

use crate::limits::expansion;
use crate::plans::replace;

/// Returns whether the expression was replaced.
pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) -> Result<bool> {
    let Expr::ScalarFunction(call) = &*expr else {
        return Ok(false);
    };
    let (name @ ("map_extract" | "get_field"), [map, key]) = (call.name(), &call.args[..]) else {
        return Ok(false);
    };
    let (Ok(DataType::Map(..)), Ok(kind)) = (map.get_type(schema), key.get_type(schema)) else {
        return Ok(false);
    };
    if name == "map_extract" {
        let is_found = array_has(map_keys(map.clone()), key.clone());
        let length = cast(is_found, DataType::Int64);
        replace(expr, |values| array_resize_udf().call(vec![values, length]));
    } else if kind.is_nested() {
        *expr = array_element(map_extract(map.clone(), key.clone()), lit(1_i64));
    } else {
        return Ok(false);
    }
    // Nested calls double at each level.
    expansion::nodes_of(expr).map(|_| true)
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn missing_key_has_a_value() {
        let sql = "SELECT map_extract(map([id], [n]), 1) FROM t WHERE id < 3";
        expect_wrong_rows(sql, "[7] []").await;
    }
}
