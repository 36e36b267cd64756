//! Events of shards on other nodes, read in pages.

use std::fmt;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::streaming::PartitionStream as _;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties,
};

use crate::scan::hot::shard::ShardScan;

/// A partition for each shard.
#[derive(Debug)]
pub(crate) struct RemoteScan {
    pub(super) shards: Vec<ShardScan>,
    properties: Arc<PlanProperties>,
}

impl RemoteScan {
    pub(crate) fn new(shards: Vec<ShardScan>, schema: &SchemaRef) -> Self {
        Self {
            properties: properties(schema, shards.len()),
            shards,
        }
    }
}

/// Of a leaf that yields batches as they come.
fn properties(schema: &SchemaRef, partitions: usize) -> Arc<PlanProperties> {
    Arc::new(PlanProperties::new(
        EquivalenceProperties::new(Arc::clone(schema)),
        Partitioning::UnknownPartitioning(partitions),
        EmissionType::Incremental,
        Boundedness::Bounded,
    ))
}

impl DisplayAs for RemoteScan {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RemoteScan: shards={}", self.shards.len())
    }
}

impl ExecutionPlan for RemoteScan {
    fn name(&self) -> &'static str {
        "RemoteScan"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        Ok(self.shards[partition].execute(context))
    }
}

/// The plan with other leaves.
pub(super) fn replaced(
    plan: Arc<dyn ExecutionPlan>,
    other: impl Fn(&Arc<dyn ExecutionPlan>) -> Option<Arc<dyn ExecutionPlan>>,
) -> Result<Arc<dyn ExecutionPlan>> {
    let replaced =
        plan.transform_up(
            |node| match other(&node).filter(|_| node.children().is_empty()) {
                Some(leaf) => Ok(Transformed::yes(leaf)),
                None => Ok(Transformed::no(node)),
            },
        );
    Ok(replaced?.data)
}
