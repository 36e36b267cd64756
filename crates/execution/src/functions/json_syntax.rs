//! The JSON syntax of other databases, as calls of `json_get`: `attributes['a.b']`, `->`, `->>`
//! and `json_extract(json, '$.a[0]')`.

use std::sync::{Arc, LazyLock};

use arrow::array::{AsArray as _, StringArray};
use arrow::compute::is_not_null;
use arrow::compute::kernels::zip::zip;
use arrow::datatypes::{DataType, Field};
use datafusion::common::{Column, DFSchema, Result, TableReference, exec_err};
use datafusion::logical_expr::planner::{
    ExprPlanner, PlannerResult, RawBinaryExpr, RawFieldAccessExpr,
};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable as _, GetFieldAccess, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, cast, lit,
};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use super::JSON_GET;
use super::internal::map_values;

/// The computed columns that hold JSON.
pub const COMPUTED_JSON: [&str; 2] = ["person", "group"];

pub(super) static JSON_EXTRACT: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    Arc::new(
        ScalarUDF::from(JsonExtract::Exact)
            .with_aliases(["json_extract_string", "json_extract_scalar"]),
    )
});

#[derive(Debug)]
pub(crate) struct JsonOperators;

impl ExprPlanner for JsonOperators {
    fn plan_binary_op(
        &self,
        expr: RawBinaryExpr,
        _: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        Ok(match expr.op {
            BinaryOperator::Arrow | BinaryOperator::LongArrow => {
                PlannerResult::Planned(extract(expr.left, expr.right))
            }
            _ => PlannerResult::Original(expr),
        })
    }

    fn plan_compound_identifier(
        &self,
        field: &Field,
        table: Option<&TableReference>,
        keys: &[String],
    ) -> Result<PlannerResult<Vec<Expr>>> {
        if *field.data_type() != DataType::Utf8 {
            return Ok(PlannerResult::Original(Vec::new()));
        }
        let json = Expr::Column(Column::from((table, field)));
        let path = keys.join(".");
        Ok(PlannerResult::Planned(
            if path == path.to_ascii_lowercase() {
                extract(json, lit(path))
            } else {
                ScalarUDF::from(JsonExtract::OrLowerCase).call(vec![json, lit(path)])
            },
        ))
    }

    fn plan_field_access(
        &self,
        access: RawFieldAccessExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawFieldAccessExpr>> {
        let is_text = matches!(
            access.expr.get_type(schema),
            Ok(DataType::Utf8 | DataType::Utf8View | DataType::LargeUtf8)
        );
        let key = match &access.field_access {
            GetFieldAccess::NamedStructField { name } if is_text => lit(name.clone()),
            GetFieldAccess::ListIndex { key } if is_text => key.as_ref().clone(),
            _ => return Ok(PlannerResult::Original(access)),
        };
        Ok(PlannerResult::Planned(extract(access.expr, key)))
    }
}

fn extract(json: Expr, key: Expr) -> Expr {
    JSON_EXTRACT.call(vec![json, cast(key, DataType::Utf8)])
}

#[derive(Debug, PartialEq, Eq, Hash)]
enum JsonExtract {
    Exact,
    /// Where the path is missing, the same path in lower case: SQL ignores the case of names.
    OrLowerCase,
}

impl ScalarUDFImpl for JsonExtract {
    fn name(&self) -> &'static str {
        "json_extract"
    }

    fn signature(&self) -> &Signature {
        JSON_GET.signature()
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        JSON_GET.return_type(types)
    }

    fn invoke_with_args(&self, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        call.args[1] = map_values(&call.args[1], |paths| {
            let paths = paths
                .as_string::<i32>()
                .iter()
                .map(|path| path.map(dotted).transpose());
            Ok(Arc::new(paths.collect::<Result<StringArray>>()?))
        })?;
        if *self == Self::Exact {
            return JSON_GET.invoke_with_args(call);
        }
        let rows = call.number_rows;
        let exact = JSON_GET.invoke_with_args(call.clone())?.into_array(rows)?;
        if exact.null_count() == 0 {
            return Ok(exact.into());
        }
        call.args[1] = map_values(&call.args[1], |paths| {
            let paths = paths.as_string::<i32>().iter();
            let paths = paths.map(|path| path.map(str::to_ascii_lowercase));
            Ok(Arc::new(paths.collect::<StringArray>()))
        })?;
        let lower = JSON_GET.invoke_with_args(call)?.into_array(rows)?;
        Ok(zip(&is_not_null(&exact)?, &exact, &lower)?.into())
    }
}

/// Turns `$.a."b.c"[0]` into `a.b.c.0`. Other paths, such as `$browser`, stay as they are.
pub fn dotted(path: &str) -> Result<String> {
    if path != "$" && !path.starts_with("$.") && !path.starts_with("$[") {
        return Ok(path.to_owned());
    }
    if path == "$"
        || ["*", "..", "[?", "[-", "[#"]
            .iter()
            .any(|selector| path.contains(selector))
    {
        return exec_err!(
            "the JSON path {path:?} is not supported; use keys and array positions, as in json_get(properties, 'items.0.price')"
        );
    }
    Ok(path[2..].replace('[', ".").replace([']', '"', '\''], ""))
}
