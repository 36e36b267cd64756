//! Lets a recursive query continue a column with another one.
//!
//! DataFusion requires the same metadata of both, and each column of `events` has its own id there.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder};

use crate::functions::Internal;

pub(crate) fn correct(node: &mut LogicalPlan) -> Result<()> {
    let LogicalPlan::RecursiveQuery(query) = node else {
        return Ok(());
    };
    let [first, next] = [&query.static_term, &query.recursive_term].map(|term| term.schema());
    let pairs = first.fields().iter().zip(next.fields());
    let differs = Vec::from_iter(pairs.map(|(a, b)| a.metadata() != b.metadata()));
    if differs.contains(&true) {
        for term in [&mut query.static_term, &mut query.recursive_term] {
            let columns = term.schema().columns().into_iter().zip(&differs);
            let columns = columns.map(|(column, differs)| match differs {
                true => (Internal::Opaque.of(Expr::Column(column.clone())))
                    .alias_qualified(column.relation, column.name),
                false => Expr::Column(column),
            });
            let rows = LogicalPlanBuilder::from(Arc::clone(term));
            *term = Arc::new(rows.project(columns)?.build()?);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn other_metadata_fails() {
        let sql = "WITH RECURSIVE up(k) AS (SELECT with_metadata(id, 'id', '1') FROM t WHERE id = 2 \
                   UNION ALL SELECT parent FROM t JOIN up ON id = k) SELECT k FROM up";
        expect_error(sql, "metadata differs", "0 1 2").await;
    }
}
