//! Removes wrong knowledge of unique keys from plans.
//!
//! After `GROUP BY`, DataFusion records which columns are unique, and keeps that record when `unnest`
//! repeats the rows (apache/datafusion#25892). It also takes the cast of such a column for unique,
//! because both have the same name (#26150). It then drops keys of `ORDER BY` and `GROUP BY`, a
//! `DISTINCT` or a join that the result depends on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{FunctionalDependencies, Result};
use datafusion::execution::SessionState;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use datafusion::sql::sqlparser::ast::TableFactor;

/// The optimizer rules that rely on unique keys.
pub(crate) const DEPENDENT_RULES: [&str; 4] = [
    "eliminate_join",
    "replace_distinct_aggregate",
    "eliminate_duplicated_expr",
    "optimize_projections",
];

#[derive(Debug, Default)]
pub(crate) struct ForgetWrongKeys {
    /// Set while DataFusion's own planning is called, which starts by calling this planner again.
    is_delegating: AtomicBool,
    /// Whether the right keys are removed too.
    is_for_all: bool,
}

impl OptimizerRule for ForgetWrongKeys {
    fn name(&self) -> &'static str {
        "forget_wrong_keys"
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        forget(plan, self.is_for_all).map(Transformed::no)
    }
}

/// The SQL planner relies on them too: it adds dependent columns to a `GROUP BY`.
impl RelationPlanner for ForgetWrongKeys {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if self.is_delegating.fetch_not(Ordering::Relaxed) {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        }
        let mut plan = context.plan(relation)?;
        if !plan.schema().functional_dependencies().is_empty() {
            plan = forget(plan, self.is_for_all)?;
        }
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(
            plan, None,
        ))))
    }
}

/// A session to plan the statement again in, if the SQL planner has relied on a wrong key.
pub(super) fn without_keys(
    state: &SessionState,
    plan: &LogicalPlan,
) -> Result<Option<Box<SessionState>>> {
    if !mistakes_a_key(plan)? {
        return Ok(None);
    }
    let mut state = Box::new(state.clone());
    state.register_relation_planner(Arc::new(ForgetWrongKeys {
        is_for_all: true,
        ..ForgetWrongKeys::default()
    }))?;
    Ok(Some(state))
}

/// Whether a node groups or sorts rows with unique keys by a value that has the name of
/// a column without being it.
fn mistakes_a_key(plan: &LogicalPlan) -> Result<bool> {
    let found = plan.apply_with_subqueries(|node| {
        let (keys, input) = match node {
            LogicalPlan::Aggregate(groups) => (Vec::from_iter(&groups.group_expr), &groups.input),
            LogicalPlan::Sort(sort) => {
                (sort.expr.iter().map(|key| &key.expr).collect(), &sort.input)
            }
            _ => return Ok(TreeNodeRecursion::Continue),
        };
        let is_mistaken = |key: &Expr| {
            !matches!(key, Expr::Column(_))
                && (input.schema().field_names()).contains(&key.schema_name().to_string())
        };
        let has_keys = !input.schema().functional_dependencies().is_empty();
        Ok(match has_keys && keys.into_iter().any(is_mistaken) {
            true => TreeNodeRecursion::Stop,
            false => TreeNodeRecursion::Continue,
        })
    })?;
    Ok(found == TreeNodeRecursion::Stop)
}

/// Clears all keys, or those of the first `unnest` and of all nodes after it, from the leaves up.
fn forget(plan: LogicalPlan, is_for_all: bool) -> Result<LogicalPlan> {
    let mut is_wrong = is_for_all || mistakes_a_key(&plan)?;
    let plan = plan.transform_up_with_subqueries(|mut node| {
        is_wrong |= matches!(node, LogicalPlan::Unnest(_));
        let schema = match &mut node {
            _ if !is_wrong => return Ok(Transformed::no(node)),
            LogicalPlan::Projection(node) => &mut node.schema,
            LogicalPlan::SubqueryAlias(node) => &mut node.schema,
            LogicalPlan::Aggregate(node) => &mut node.schema,
            LogicalPlan::Window(node) => &mut node.schema,
            LogicalPlan::Join(node) => &mut node.schema,
            LogicalPlan::Union(node) => &mut node.schema,
            LogicalPlan::Unnest(node) => &mut node.schema,
            LogicalPlan::Distinct(Distinct::On(node)) => &mut node.schema,
            _ => return Ok(Transformed::no(node)),
        };
        let none = FunctionalDependencies::empty();
        *schema = Arc::new(schema.as_ref().clone().with_functional_dependencies(none)?);
        Ok(Transformed::yes(node))
    });
    Ok(plan?.data)
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn distinct_is_dropped() {
        let sql = "SELECT DISTINCT id FROM (SELECT id, unnest([1, 2]) FROM (SELECT id FROM t GROUP BY id))";
        expect_wrong_rows(sql, "1 2 3 4").await;
    }

    #[tokio::test]
    async fn cast_is_taken_for_unique() {
        let sql = "SELECT count(DISTINCT m) FROM (SELECT id, -id AS m FROM t GROUP BY id) \
                   GROUP BY id::BOOLEAN";
        expect_wrong_rows(sql, "4").await;
    }
}
