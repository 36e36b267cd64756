//! Decides whether `GROUP BY … ORDER BY … LIMIT n` may keep only n groups.
//!
//! DataFusion's rule for that also applies below windows and computed columns, and its operator
//! mishandles NaN (apache/datafusion#26445).

use datafusion::common::Result;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Expr, LogicalPlan, Sort};
use watershed_schema::Column;

use crate::plans::{origin, without_alias};

/// The operator allocates for all n groups at once.
const GROUPS_MAX: usize = 10_000;

/// True for one grouping that is sorted by its only key, or by an aggregate of `timestamp`. Other
/// aggregates keep all groups, so that their states can be cached.
pub(crate) fn is_allowed(plan: &LogicalPlan) -> Result<bool> {
    let (mut aggregates, mut are_sorts_safe) = (0, true);
    plan.apply_with_subqueries(|node| {
        match node {
            LogicalPlan::Aggregate(_) => aggregates += 1,
            LogicalPlan::Sort(sort) => are_sorts_safe &= is_safe(sort),
            _ => {}
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(aggregates == 1 && are_sorts_safe)
}

fn is_safe(sort: &Sort) -> bool {
    let ([key], Some(..=GROUPS_MAX)) = (&sort.expr[..], sort.fetch) else {
        return false;
    };
    let Some((LogicalPlan::Aggregate(groups), index)) = origin(&key.expr, &sort.input) else {
        return false;
    };
    match (groups.aggr_expr.first().map(without_alias), index) {
        _ if groups.schema.field(0).data_type().is_floating() => false,
        (None, 0) => true,
        (Some(Expr::AggregateFunction(call)), 1) => {
            let value = call.params.args.first();
            matches!(
                value.and_then(|value| origin(value, &groups.input)),
                Some((scan @ LogicalPlan::TableScan(_), index))
                    if scan.schema().field(index).name() == Column::Timestamp.name()
            )
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn limit_applies_below_a_window() {
        let sql =
            "SELECT k, count(*) OVER () FROM (SELECT DISTINCT id AS k FROM t) ORDER BY k LIMIT 1";
        expect_wrong_rows(sql, "1,4").await;
    }
}
