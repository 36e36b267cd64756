//! Computes the arguments of an aggregate only for the rows of its `FILTER`.
//!
//! With groups or a window, DataFusion computes them for all rows, so a filter cannot prevent an
//! error (apache/datafusion#24444).

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::TreeNode as _;
use datafusion::logical_expr::{Case, Expr, ExprSchemable as _};

use crate::plans::replace;

pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) {
    let (arguments, order, filter) = match expr {
        Expr::AggregateFunction(call) => {
            let params = &mut call.params;
            // With `DISTINCT`, the order must stay the same as the arguments.
            let order = params.order_by.iter_mut().filter(|_| params.distinct);
            let order = Vec::from_iter(order.map(|sort| &mut sort.expr));
            (&mut params.args, order, &params.filter)
        }
        Expr::WindowFunction(call) => (&mut call.params.args, Vec::new(), &call.params.filter),
        _ => return,
    };
    let Some(filter) = filter.as_ref().filter(|filter| !filter.is_volatile()) else {
        return;
    };
    for argument in arguments.iter_mut().chain(order) {
        if argument.any_column_refs() && may_fail(argument, schema) {
            replace(argument, |value| {
                Expr::Case(Case::new(None, vec![(filter.clone(), value.into())], None))
            });
        }
    }
}

/// Our own functions, whose names begin with `_`, and the casts of their times do not.
fn may_fail(argument: &Expr, schema: &DFSchema) -> bool {
    let fails = argument.exists(|part| {
        Ok(match part {
            Expr::Cast(cast) => !matches!(
                (cast.expr.get_type(schema)?, cast.field.data_type()),
                (DataType::Timestamp(..), DataType::Int64)
            ),
            Expr::BinaryExpr(binary) => binary.op.is_numerical_operators(),
            Expr::ScalarFunction(call) => !call.name().starts_with('_'),
            _ => false,
        })
    });
    fails.unwrap_or(true)
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn filtered_division_fails() {
        let sql = "SELECT sum(6 / parent) FILTER (WHERE parent <> 0) FROM t GROUP BY id > 0";
        expect_error(sql, "Divide by zero", "11").await;
    }
}
