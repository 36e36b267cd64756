//! Hides what is known about the rows that an outer join or grouping sets extend with NULL.
//!
//! DataFusion takes a column that is constant in those rows for constant afterwards. It then neither
//! sorts nor groups by it. A union with no rows has the same rows, and nothing is known about it.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{JoinType, Result};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlanProperties as _;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec, SortMergeJoinExec};
use datafusion::physical_plan::union::UnionExec;

use crate::plans::{Plan, with_inputs};

#[derive(Debug)]
pub(crate) struct ForgetPaddedConstants;

impl PhysicalOptimizerRule for ForgetPaddedConstants {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let plan = plan.transform_up(|node| {
            let wrong = misleading_inputs(&node);
            if !wrong.contains(&true) {
                return Ok(Transformed::no(node));
            }
            let inputs = node.children().into_iter().cloned().zip(wrong);
            let inputs = inputs.map(|(input, is_wrong)| match is_wrong {
                true => {
                    let none = Arc::new(EmptyExec::new(input.schema()));
                    UnionExec::try_new(vec![input, none])
                }
                false => Ok(input),
            });
            let inputs = inputs.collect::<Result<_>>()?;
            with_inputs(node, inputs).map(Transformed::yes)
        });
        Ok(plan?.data)
    }

    fn name(&self) -> &'static str {
        "forget_padded_constants"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn misleading_inputs(node: &Plan) -> [bool; 2] {
    if let Some(groups) = node.downcast_ref::<AggregateExec>() {
        let known = node.equivalence_properties();
        let has_facts = !known.eq_group().is_empty() || !known.oeq_class().is_empty();
        return [!groups.group_expr().is_single() && has_facts, false];
    }
    let kind = (node
        .downcast_ref::<HashJoinExec>()
        .map(|it| *it.join_type()))
    .or_else(|| Some(*node.downcast_ref::<NestedLoopJoinExec>()?.join_type()))
    .or_else(|| Some(node.downcast_ref::<SortMergeJoinExec>()?.join_type()));
    // Columns that are equal stay so, because both become NULL.
    let has_facts = |side: usize| {
        let known = node.children()[side].equivalence_properties();
        let mut equal = known.eq_group().iter().flat_map(|class| class.iter());
        !known.constants().is_empty() || equal.any(|expr| !expr.is::<Column>())
    };
    [
        matches!(kind, Some(JoinType::Right | JoinType::Full)) && has_facts(0),
        matches!(kind, Some(JoinType::Left | JoinType::Full)) && has_facts(1),
    ]
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn outer_join_is_not_sorted() {
        let sql = "SELECT x FROM (VALUES (1), (2), (3)) l (x) LEFT JOIN (VALUES (2), (5)) r (y) \
                   ON x = y AND y = 2 ORDER BY y, x LIMIT 1";
        expect_wrong_rows(sql, "2").await;
    }

    #[tokio::test]
    async fn total_is_not_sorted() {
        let sql = "SELECT count(*) FROM t WHERE name = 'b' GROUP BY ROLLUP (name, id) \
                   ORDER BY name NULLS FIRST, id LIMIT 1";
        expect_wrong_rows(sql, "2").await;
    }
}
