//! Makes nested projections differ that compute a column from one of the same name.
//!
//! DataFusion applies only one of two equal projections, such as `n + 1 AS n`
//! (apache/datafusion#24686).

use std::collections::HashSet;

use datafusion::logical_expr::{Expr, LogicalPlan, lit};

use crate::functions::Internal;
use crate::plans::replace;

/// Is given the nodes of a plan from the leaves up.
#[derive(Default)]
pub(crate) struct Projections {
    /// The columns that were computed from a column that their projection replaces.
    redefined: HashSet<String>,
    marks: u64,
}

impl Projections {
    pub(crate) fn correct(&mut self, node: &mut LogicalPlan) {
        let LogicalPlan::Projection(projection) = node else {
            return;
        };
        let outputs = &projection.schema;
        for expr in &mut projection.expr {
            let Expr::Alias(alias) = expr else { continue };
            if matches!(&*alias.expr, Expr::Column(column) if column.name == alias.name) {
                continue;
            }
            if self.redefined.contains(&alias.name) {
                self.marks += 1;
                let mark = lit(self.marks);
                replace(&mut alias.expr, |value| {
                    Internal::Opaque.call(vec![value, mark])
                });
            } else if alias.expr.column_refs().into_iter().any(|column| {
                column.relation.is_none() && outputs.has_column_with_unqualified_name(&column.name)
            }) {
                self.redefined.insert(alias.name.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn one_of_two_is_applied() {
        let sql = "SELECT i * 2 AS i FROM (SELECT i * 2 AS i FROM (SELECT id + 1 AS i FROM t))";
        expect_wrong_rows(sql, "12 16 20 8").await;
    }
}
