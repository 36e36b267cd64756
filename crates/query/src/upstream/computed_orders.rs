//! Accepts a plan that sorts by a negated or compared result of a function.
//!
//! DataFusion fails to derive the range of such a key. Its last check of the plan then does not
//! recognise the order, even directly above the sort.

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::physical_expr::{LexOrdering, LexRequirement};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::sanity_checker::check_plan_sanity;
use datafusion::physical_plan::ExecutionPlanProperties as _;
use datafusion::physical_plan::distribution_requirements::ChildSatisfactionOptions;
use datafusion::physical_plan::execution_plan::InvariantLevel;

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
                checked => checked?,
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
        let known = input.equivalence_properties().oeq_class();
        let is_sorted =
            order.is_none_or(|order| known.iter().any(|known| starts_with(known, order.first())));
        let subsets = ChildSatisfactionOptions::new().with_allow_subset(true);
        if !is_sorted
            || !partitions
                .child_satisfaction(at, &**input, subsets)?
                .is_satisfied()
        {
            return Ok(false);
        }
    }
    Ok(true)
}

fn starts_with(known: &LexOrdering, required: &LexRequirement) -> bool {
    known.len() >= required.len()
        && known.iter().zip(required.iter()).all(|(known, required)| {
            *known.expr == *required.expr && required.options.is_none_or(|it| it == known.options)
        })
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
