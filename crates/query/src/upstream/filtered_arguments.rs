//! Computes the arguments of an aggregate only for the rows of its `FILTER`.
//!
//! With groups or a window, DataFusion computes them for all rows, so a filter cannot prevent an
//! error (apache/datafusion#24444).

use datafusion::common::DFSchema;
use datafusion::logical_expr::{Case, Expr};

use super::case_branches::may_fail;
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

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn filtered_division_fails() {
        let sql = "SELECT sum(6 / parent) FILTER (WHERE parent <> 0) FROM t GROUP BY id > 0";
        expect_error(sql, "Divide by zero", "11").await;
    }
}
