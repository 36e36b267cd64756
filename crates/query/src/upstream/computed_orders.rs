//! Accepts a plan that sorts by a negated or compared result of a function.
//!
//! DataFusion fails to derive the range of such a key. Its last check of the plan then does not
//! recognise the order, even directly above the sort.

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Result, plan_err};
use datafusion::physical_expr::{LexRequirement, PhysicalSortExpr};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::sanity_checker::check_plan_sanity;
use datafusion::physical_plan::ExecutionPlanProperties as _;
use datafusion::physical_plan::distribution_requirements::ChildSatisfactionOptions;
use datafusion::physical_plan::execution_plan::InvariantLevel;
use datafusion::physical_plan::union::UnionExec;

use crate::plans::Plan;

/// Replaces that check.
#[derive(Debug)]
pub(crate) struct CheckPlan;

impl PhysicalOptimizerRule for CheckPlan {
    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        plan.apply(|node| {
            match check_plan_sanity(node, &options.optimizer) {
                Err(_) if gets_what_it_requires(node)? => {
                    node.check_invariants(InvariantLevel::Executable)?;
                }
                // Its message has the files of the plan, which only operators may see.
                Err(_) => plan_err!(
                    "the keys of an order, a window or a group cannot be planned; \
                     compute them as columns of a subquery"
                )?,
                Ok(()) => {}
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(plan)
    }

    fn name(&self) -> &'static str {
        "check_plan"
    }

    fn schema_check(&self) -> bool {
        false
    }
}

/// Compares the orders as they are written.
fn gets_what_it_requires(node: &Plan) -> Result<bool> {
    let partitions = node.input_distribution_requirements();
    let inputs = node
        .children()
        .into_iter()
        .zip(node.required_input_ordering());
    for (at, (input, order)) in inputs.enumerate() {
        let subsets = ChildSatisfactionOptions::new().with_allow_subset(true);
        if order.is_some_and(|order| !is_sorted(input, order.first()))
            || !partitions
                .child_satisfaction(at, &**input, subsets)?
                .is_satisfied()
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether each partition has this order. A union, such as that of the tiers, forgets it too.
fn is_sorted(rows: &Plan, required: &LexRequirement) -> bool {
    if rows.is::<UnionExec>() {
        return rows.children().iter().all(|part| is_sorted(part, required));
    }
    let known = rows.equivalence_properties();
    let varies = |key: &_| known.is_expr_constant(key).is_none();
    let starts_with_it = |order: &[PhysicalSortExpr]| {
        let mut keys = order.iter().filter(|key| varies(&key.expr));
        required
            .iter()
            .filter(|key| varies(&key.expr))
            .all(|wanted| {
                keys.next().is_some_and(|key| {
                    *key.expr == *wanted.expr && wanted.options.is_none_or(|it| it == key.options)
                })
            })
    };
    starts_with_it(&[]) || known.oeq_class().iter().any(|order| starts_with_it(order))
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn own_order_is_not_recognised() {
        let sql = "SELECT id FROM files ORDER BY -abs(id) LIMIT 1";
        expect_error(sql, "does not satisfy order requirements", "4").await;
    }
}
