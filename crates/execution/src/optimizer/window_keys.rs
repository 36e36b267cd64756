//! Sorts the input of a window by its partitions, if that order is no longer known.
//!
//! DataFusion does not sort by a key that a condition makes constant. Cached states and stages on
//! other nodes hide that condition, and the window would then refuse its input.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::physical_expr::{LexOrdering, PhysicalSortExpr};
use datafusion::physical_plan::InputOrderMode;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::windows::{
    BoundedWindowAggExec, WindowAggExec, get_ordered_partition_by_indices,
};

use crate::plans::Plan;

/// The input that an operator of a finished plan needs in place of `input`.
pub(crate) fn sorted(node: &Plan, input: &Plan) -> Result<Plan> {
    let is_sorted =
        |window: &&BoundedWindowAggExec| window.input_order_mode == InputOrderMode::Sorted;
    let bounded = node
        .downcast_ref()
        .filter(is_sorted)
        .map(BoundedWindowAggExec::window_expr);
    if let Some([call, ..]) = bounded.or(node.downcast_ref().map(WindowAggExec::window_expr))
        && let keys = call.partition_by()
        && get_ordered_partition_by_indices(keys, input)?.len() < keys.len()
        && let keys = keys.iter().cloned().map(PhysicalSortExpr::new_default)
        && let Some(order) = LexOrdering::new(keys.chain(call.order_by().iter().cloned()))
    {
        let sort = SortExec::new(order, Arc::clone(input));
        return Ok(Arc::new(sort.with_preserve_partitioning(true)));
    }
    Ok(Arc::clone(input))
}
