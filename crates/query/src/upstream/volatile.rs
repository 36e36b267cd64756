//! Computes a volatile expression, such as `random()`, once for each row.
//!
//! `coalesce` computes an argument for its test and again for its value (apache/datafusion#25561),
//! and a comparison of `floor` or of a year computes it for both ends of a range (#26995). A filter
//! is moved to where the rows are others, or computes a key of their groups again (#25416, #25511).
//! Below a `DISTINCT`, a join drops its repeated rows before they get their different values.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Result, plan_err};
use datafusion::functions_nested::expr_fn::{array_compact, array_element, make_array};
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{Expr, Filter, LogicalPlan, lit};
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::projection::ProjectionExec;

use crate::functions::Internal;
use crate::plans::{Plan, replace, without_alias};

/// The name of the rule that drops the repeated rows of a join.
pub(crate) const RULE: &str = "eliminate_join";

/// The arguments must have their common type.
pub(crate) fn correct(expr: &mut Expr) {
    if let Expr::ScalarFunction(call) = expr
        && matches!(call.name(), "coalesce" | "nvl")
        && call.args.iter().rev().skip(1).any(Expr::is_volatile)
    {
        let values = array_compact(make_array(std::mem::take(&mut call.args)));
        *expr = array_element(values, lit(1_i64));
    } else if let Expr::ScalarFunction(call) = expr
        && matches!(call.name(), "floor" | "date_part")
        && call.args.iter().any(Expr::is_volatile)
    {
        replace(expr, |value| Internal::Opaque.of(value));
    }
}

/// One step of DataFusion's rule for filters, which leaves what is volatile in its place.
pub(super) fn push_down_filter(
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    let (mut input, mut terms) = (&plan, Vec::new());
    while let LogicalPlan::Filter(filter) = input {
        terms.extend(split_conjunction(&filter.predicate));
        input = &filter.input;
    }
    let is_barrier = match input {
        LogicalPlan::Aggregate(groups) => groups.group_expr.iter().any(Expr::is_volatile),
        LogicalPlan::Join(join) => join.filter.iter().any(Expr::is_volatile),
        _ => false,
    };
    if is_barrier {
        return Ok(Transformed::no(plan));
    }
    let (kept, moved): (Vec<_>, Vec<_>) = terms.into_iter().partition(|term| term.is_volatile());
    let Some(kept) = conjunction(kept.into_iter().cloned()) else {
        return PushDownFilter::new().rewrite(plan, config);
    };
    // The rule visits the new filter next.
    let mut input = Arc::new(input.clone());
    if let Some(moved) = conjunction(moved.into_iter().cloned()) {
        input = Arc::new(LogicalPlan::Filter(Filter::try_new(moved, input)?));
    }
    let filter = Filter::try_new(kept, input)?;
    Ok(Transformed::yes(LogicalPlan::Filter(filter)))
}

/// Whether a physical filter that is moved below this node would compute its value again.
pub(super) fn is_computed_by(node: &Plan) -> bool {
    if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
        return projection.expr().iter().any(|it| is_volatile(&it.expr));
    }
    let groups = node.downcast_ref::<AggregateExec>();
    groups.is_some_and(|it| it.group_expr().input_exprs().iter().any(is_volatile))
}

/// Refuses a selected value in `HAVING` or `QUALIFY`, where the planner has put a copy in place of
/// its alias (apache/datafusion#26850).
pub(crate) fn check_aliases(node: &LogicalPlan) -> Result<()> {
    use LogicalPlan::{Aggregate, Window};
    let LogicalPlan::Projection(select) = node else {
        return Ok(());
    };
    let values = select.expr.iter().filter(|value| value.is_volatile());
    for value in values.map(without_alias) {
        let mut input = &*select.input;
        while let LogicalPlan::Filter(_) | Window(_) = input {
            if let LogicalPlan::Filter(filter) = input
                && matches!(*filter.input, Aggregate(_) | Window(_))
                && filter.predicate.exists(|part| Ok(part == value))?
            {
                return plan_err!(
                    "HAVING or QUALIFY would draw a selected random value again; \
                     filter it with WHERE in an outer query"
                );
            }
            input = input.inputs()[0];
        }
    }
    Ok(())
}

pub(crate) fn is_in(plan: &LogicalPlan) -> Result<bool> {
    let found = plan.apply_with_subqueries(|node| {
        node.apply_expressions(|expr| {
            Ok(if expr.is_volatile() {
                TreeNodeRecursion::Stop
            } else {
                TreeNodeRecursion::Continue
            })
        })
    })?;
    Ok(found == TreeNodeRecursion::Stop)
}

/// Applies a rule for whole plans only to those without a volatile expression.
#[derive(Debug)]
pub(crate) struct UnlessVolatile(pub(crate) Arc<dyn OptimizerRule + Send + Sync>);

impl OptimizerRule for UnlessVolatile {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        if is_in(&plan)? {
            return Ok(Transformed::no(plan));
        }
        self.0.rewrite(plan, config)
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::{expect_refusal, expect_wrong_rows};

    #[tokio::test]
    async fn coalesce_yields_null() {
        let sql = "SELECT count(*) - count(nvl(nullif(random() < 0.5, true), false)) \
                   FROM t a, t b, t c, t d";
        expect_wrong_rows(sql, "0").await;
    }

    #[tokio::test]
    async fn filter_keeps_all_elements_or_none() {
        let sql = "SELECT count(*) BETWEEN 1 AND 999 \
                   FROM (SELECT unnest(range(1000))) WHERE random() < 0.5";
        expect_wrong_rows(sql, "true").await;
    }

    #[tokio::test]
    async fn filter_computes_the_key_again() {
        let sql = "SELECT max(r) < 0.5 FROM (SELECT random() AS r \
                   FROM (SELECT unnest(range(1000)) LIMIT 1000) GROUP BY 1) WHERE r < 0.5";
        expect_wrong_rows(sql, "true").await;
    }

    #[tokio::test]
    async fn having_draws_its_alias_again() {
        let sql = "SELECT max(r) < 0.5 FROM (SELECT random() AS r \
                   FROM (SELECT unnest(range(1000)) AS u) GROUP BY u HAVING r < 0.5)";
        expect_refusal(sql, "true").await;
    }

    #[tokio::test]
    async fn join_drops_rows_that_would_differ() {
        let sql =
            "SELECT count(*) FROM (SELECT DISTINCT random() FROM t a JOIN t b ON a.name = b.name)";
        expect_wrong_rows(sql, "5").await;
    }
}
