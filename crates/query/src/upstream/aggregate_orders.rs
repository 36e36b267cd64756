//! Removes the keys of an aggregate's `ORDER BY` that have no effect.
//!
//! DataFusion passes them as further arguments, which `avg` and others do not expect
//! (apache/datafusion#25401, #24997), and miscounts a key that is repeated (#25400).

use std::collections::HashSet;

use datafusion::logical_expr::Expr;

/// The aggregates that depend on the order of their rows, besides those with `WITHIN GROUP`.
const ORDERED: [&str; 5] = [
    "array_agg",
    "string_agg",
    "first_value",
    "last_value",
    "nth_value",
];

pub(crate) fn correct(expr: &mut Expr) {
    let Expr::AggregateFunction(call) = expr else {
        return;
    };
    let is_ordered =
        ORDERED.contains(&call.func.name()) || call.func.supports_within_group_clause();
    let (keys, mut seen) = (&mut call.params.order_by, HashSet::new());
    keys.retain(|key| is_ordered && seen.insert(key.expr.clone()));
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn ordered_average_fails() {
        let sql = "SELECT avg(parent ORDER BY id) FROM files GROUP BY name";
        expect_error(sql, "panicked", "0.0 1.5 3.0").await;
    }

    #[tokio::test]
    async fn repeated_key_fails() {
        let sql = "SELECT first_value(parent ORDER BY id, id) FROM files GROUP BY name";
        expect_error(sql, "panicked", "0 1 3").await;
    }
}
