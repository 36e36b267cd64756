//! Gives a sort with a limit the keys that are constant only within each partition.
//!
//! DataFusion drops them, as in a sorted `UNION ALL` with a label for each part. But the partitions
//! share the last row so far, and skip the rows after it (apache/datafusion#26455).

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::physical_expr::projection::update_expr;
use datafusion::physical_expr::{AcrossPartitions, LexOrdering, PhysicalSortExpr};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlanProperties as _;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;

use crate::plans::{Plan, with_inputs};

#[derive(Debug)]
pub(crate) struct KeepConstantKeys;

impl PhysicalOptimizerRule for KeepConstantKeys {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let plan = plan.transform_up(|node| {
            if let Some(merge) = node.downcast_ref::<SortPreservingMergeExec>()
                && let Some(input) = with_keys(merge.input(), merge.expr().to_vec())?
            {
                return with_inputs(node, vec![input]).map(Transformed::yes);
            }
            Ok(Transformed::no(node))
        });
        Ok(plan?.data)
    }

    fn name(&self) -> &'static str {
        "keep_constant_keys"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// The input of a merge by `keys`, if its sort lacks one that differs between partitions.
fn with_keys(node: &Plan, mut keys: Vec<PhysicalSortExpr>) -> Result<Option<Plan>> {
    if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
        for key in &mut keys {
            let Some(expr) = update_expr(&key.expr, projection.expr(), true)? else {
                return Ok(None);
            };
            key.expr = expr;
        }
        let input = with_keys(projection.input(), keys)?;
        let projected = input.map(|input| with_inputs(Arc::clone(node), vec![input]));
        return projected.transpose();
    }
    let Some(sort) = node.downcast_ref::<SortExec>() else {
        return Ok(None);
    };
    let known = sort.input().equivalence_properties();
    let is_lost = |key: &PhysicalSortExpr| {
        known.is_expr_constant(&key.expr) == Some(AcrossPartitions::Heterogeneous)
            && !sort.expr().contains(key)
    };
    if sort.fetch().is_none() || !keys.iter().any(is_lost) {
        return Ok(None);
    }
    keys.extend(sort.expr().iter().cloned());
    Ok(LexOrdering::new(keys).map(|keys| {
        let whole = SortExec::new(keys, Arc::clone(sort.input()));
        let whole = whole.with_preserve_partitioning(sort.preserve_partitioning());
        Arc::new(whole.with_fetch(sort.fetch())) as Plan
    }))
}

#[cfg(test)]
mod tests {
    use datafusion::physical_plan::displayable;
    use datafusion::prelude::SessionContext;

    /// The wrong rows depend on which partition is first, so this reads the plan.
    #[tokio::test]
    async fn label_of_a_union_is_dropped() {
        let sql = "WITH t (id) AS (VALUES (2), (1)) \
                   SELECT 1 AS k, id FROM t UNION ALL SELECT 0, id FROM t ORDER BY k, id LIMIT 1";
        let drops_label = async |session: SessionContext| {
            let plan = session.sql(sql).await.unwrap();
            let plan = plan.create_physical_plan().await.unwrap();
            let text = displayable(&*plan).indent(false).to_string();
            text.contains("expr=[id@1 ASC NULLS LAST], preserve_partitioning=[true]")
        };
        assert!(!drops_label(crate::session::for_queries(64 << 20, 2).unwrap()).await);
        assert!(
            drops_label(SessionContext::new()).await,
            "DataFusion no longer has this defect: remove the correction"
        );
    }
}
