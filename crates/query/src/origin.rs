//! Finds the node of a logical plan that produces a column.

use datafusion::logical_expr::{Expr, LogicalPlan};

/// Follows a column down through filters and projections. Returns its producer and its index there.
pub(crate) fn origin<'a>(
    expr: &Expr,
    mut input: &'a LogicalPlan,
) -> Option<(&'a LogicalPlan, usize)> {
    let index = input
        .schema()
        .maybe_index_of_column(without_alias(expr).try_as_col()?)?;
    loop {
        match input {
            LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => input = input.inputs()[0],
            LogicalPlan::Projection(projection) => {
                return origin(&projection.expr[index], &projection.input);
            }
            _ => return Some((input, index)),
        }
    }
}

pub(crate) fn without_alias(mut expr: &Expr) -> &Expr {
    while let Expr::Alias(alias) = expr {
        expr = &alias.expr;
    }
    expr
}
