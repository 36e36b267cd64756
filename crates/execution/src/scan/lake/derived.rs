//! Reads a derived column in place of a call, in the files that have it.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_expr::expressions::{CastExpr, Column as ColumnExpr, lit};
use watershed_lake::{DERIVED_KEY, Derivation};
use watershed_schema::Column;

use super::adapter::Expr;
use super::words::{column, constant};
use crate::functions::json_syntax;
use crate::{Optimization, runtime};

/// The derivation that answers a function, given its second argument if that is a constant. Such a
/// call cannot fail. Functions are wrapped, so only their names identify them.
pub(crate) fn derivation(function: &str, path: Option<&str>) -> Option<Derivation> {
    Some(match function {
        "json_get" | "json_number" | "json_has" => Derivation::Path(path?.to_owned()),
        "json_extract" => Derivation::Path(json_syntax::dotted(path?).ok()?),
        "_span_kind" => Derivation::SpanKind,
        "_span_weight" => Derivation::SpanWeight,
        "log_template" => Derivation::LogTemplate,
        _ => return None,
    })
}

/// The column and the derivation that would answer this expression.
pub(crate) fn of(expr: &Expr) -> Option<(Column, Derivation)> {
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    let path = call.args().get(1).and_then(constant);
    column(call.args().first()?).zip(derivation(call.name(), path))
}

pub(super) fn substitute(expr: Expr, file: &Schema) -> Result<Expr> {
    let substituted = expr.transform_up(|part| {
        let found = of(&part).and_then(|(column, derivation)| {
            let name = derivation.name(column);
            let is_text = (part.downcast_ref::<ScalarFunctionExpr>())
                .is_some_and(|call| ["json_get", "json_extract"].contains(&call.name()));
            let real = file.metadata().get(&name).filter(|_| is_text);
            let (index, field) = file.fields().find(real.unwrap_or(&name))?;
            let derivation = real.is_none().then_some(derivation);
            runtime::applies(Optimization::DerivedColumns).then_some((derivation, index, field))
        });
        let Some((derivation, index, field)) = found else {
            return Ok(Transformed::no(part));
        };
        let mut text: Expr = Arc::new(ColumnExpr::new(field.name(), index));
        if field.data_type() != &DataType::Utf8 {
            text = cast(text, DataType::Utf8);
        }
        Ok(Transformed::yes(match derivation {
            Some(Derivation::Path(_)) => {
                let rest = part.children().into_iter().skip(2).cloned();
                let arguments = [text, lit(DERIVED_KEY)].into_iter().chain(rest).collect();
                part.with_new_children(arguments)?
            }
            Some(Derivation::SpanKind) => cast(text, DataType::Int64),
            Some(Derivation::SpanWeight) => cast(text, DataType::Float64),
            Some(Derivation::LogTemplate) | None => text,
        }))
    });
    Ok(substituted?.data)
}

fn cast(expr: Expr, to: DataType) -> Expr {
    Arc::new(CastExpr::new(expr, to, None))
}
