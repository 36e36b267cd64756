//! Plans for queries that do not fit into memory. `docs/internals/decisions/spilling.md` gives the reasons.
//!
//! A query runs in memory first. If its memory is refused before the first row, it is planned
//! again with the rules of this module, which keep DataFusion's operators and give each of them a
//! piece of its input at a time:
//!
//! * [`parts`]: groupings, joins and windows, for each part of their keys
//! * [`partial`]: the first phase of a grouping, for each chunk of rows
//! * [`sort`]: sorted chunks, which are merged
//! * `distinct`: distinct counts become groupings

mod chunks;
mod distinct;
mod given;
pub mod partial;
pub mod parts;
mod pieces;
pub mod sort;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::{ConfigNonZeroUsize, ConfigOptions};
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;

use crate::runtime::Scope;

pub use distinct::DistinctAsGroups;

type Plan = Arc<dyn ExecutionPlan>;

/// A thread with less memory would write pieces too small to be worth their headers.
const THREAD_BYTES_MIN: usize = 32 << 20;
/// The memory for each row of a batch. It lowers the batch size only below 32 MiB.
const BATCH_ROW_BYTES: usize = 4 << 10;
/// The rows after which a partial aggregate that reduces too little passes the rest of its chunk on.
const PROBE_ROWS: usize = 16_384;

/// Sets the options for a query that spills and may hold `memory_bytes`.
pub fn configure(options: &mut ConfigOptions, memory_bytes: usize) -> Result<()> {
    let execution = &mut options.execution;
    execution.target_partitions =
        (memory_bytes / THREAD_BYTES_MIN).clamp(1, execution.target_partitions);
    let rows = Scope::current().limit_batch_rows((memory_bytes / BATCH_ROW_BYTES).max(1));
    execution.batch_size = ConfigNonZeroUsize::try_new(rows)?;
    execution.skip_partial_aggregation_probe_rows_threshold = PROBE_ROWS;
    Ok(())
}

/// The two places of spilling among the physical rules.
#[derive(Debug)]
pub enum Spill {
    /// Before partitions and orders are assigned: parts provide both themselves.
    Keys,
    /// After all other rules, which add and change sorts.
    Chunks,
}

impl PhysicalOptimizerRule for Spill {
    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        let plan = plan.transform_up(|node| {
            let spilling = match self {
                Self::Keys => parts::replace(&node, options.execution.target_partitions)?,
                Self::Chunks => sort::replace(&node).or_else(|| partial::replace(&node)),
            };
            Ok(spilling.map_or_else(|| Transformed::no(node), Transformed::yes))
        });
        Ok(plan?.data)
    }

    fn name(&self) -> &'static str {
        "spill"
    }

    fn schema_check(&self) -> bool {
        true
    }
}
