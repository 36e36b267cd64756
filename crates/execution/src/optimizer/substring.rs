//! Replaces `ILIKE '%text%'` by a substring search.

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, ExprSchemable as _};

use crate::functions::Internal;
use crate::functions::contains::substring;
use crate::{Optimization, runtime};

pub fn apply(expr: &mut Expr, schema: &DFSchema) {
    if let Expr::Like(like) = expr
        && like.case_insensitive
        && !like.negated
        && like.escape_char.is_none()
        && like.pattern.as_literal().and_then(substring).is_some()
        && matches!(like.expr.get_type(schema), Ok(DataType::Utf8))
        && runtime::applies(Optimization::SubstringSearch)
    {
        let operands = [&mut *like.expr, &mut *like.pattern].map(std::mem::take);
        *expr = Internal::Contains.call(operands.into());
    }
}
