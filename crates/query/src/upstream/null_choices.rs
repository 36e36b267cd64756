//! Gives `nvl2`, `nvl` and `ifnull` the type of the values that they choose from.
//!
//! DataFusion converts the results of `nvl2` to the type of its test (apache/datafusion#26498). For
//! the others, it makes doubles of decimals and texts of times (#25964).

use std::sync::LazyLock;

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, internal_err, plan_datafusion_err};
use datafusion::functions::core::coalesce;
use datafusion::logical_expr::type_coercion::binary::type_union_coercion;
use datafusion::logical_expr::{
    Case, ColumnarValue, Expr, ExprSchemable as _, ScalarFunctionArgs, ScalarUDFImpl, Signature,
    Volatility,
};

/// Tells the SQL planner the type of the `CASE` that [`correct`] puts in its place.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Nvl2;

impl ScalarUDFImpl for Nvl2 {
    fn name(&self) -> &'static str {
        "nvl2"
    }

    fn signature(&self) -> &Signature {
        static ANY: LazyLock<Signature> =
            LazyLock::new(|| Signature::any(3, Volatility::Immutable));
        &ANY
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        type_union_coercion(&types[1], &types[2])
            .ok_or_else(|| plan_datafusion_err!("the results of nvl2 have no common type"))
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("nvl2 was not replaced")
    }
}

/// Returns whether the expression was replaced.
pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) -> bool {
    let Expr::ScalarFunction(call) = expr else {
        return false;
    };
    match (call.func.name(), &mut call.args[..]) {
        ("nvl2", [test, value, other]) => {
            let [test, value, other] = [test, value, other].map(std::mem::take);
            let branch = (test.is_not_null().into(), value.into());
            *expr = Expr::Case(Case::new(None, vec![branch], Some(other.into())));
        }
        // Beside a text, a time remains one: `ifnull(time, 'never')`.
        ("nvl", [first, second])
            if let (Ok(a), Ok(b)) = (first.get_type(schema), second.get_type(schema))
                && type_union_coercion(&a, &b)
                    .is_some_and(|it| it.is_decimal() || it.is_temporal())
                && ![a, b].iter().any(|it| it.is_string() || it.is_floating()) =>
        {
            call.func = coalesce();
        }
        _ => return false,
    }
    true
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn results_become_texts() {
        expect_wrong_rows("SELECT max(nvl2(name, 9, 10)) FROM t", "10").await;
    }

    #[tokio::test]
    async fn decimal_loses_its_digits() {
        let sql = "SELECT ifnull('12345678901234567.89'::DECIMAL(20, 2), 0)";
        expect_wrong_rows(sql, "12345678901234567.89").await;
    }
}
