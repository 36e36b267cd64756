//! Starts the first phase of a grouping again for each chunk, which bounds its memory.
//!
//! DataFusion's own remedy, to emit early, fails when the batch that exceeds the limit has one group.

use std::fmt;
use std::sync::Arc;

use datafusion::common::{DataFusionError, Result};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, InputOrderMode,
    PlanProperties,
};
use futures::{TryStreamExt as _, stream};

use super::chunks::{self, Chunks};
use super::{Plan, given};

use crate::packs::aggregate::Packer;
use crate::plans::with_inputs;

/// The groups of a chunk may take several times its size, and other operators run meanwhile.
const CHUNKS_PER_PARTITION: usize = 16;

pub fn replace(node: &Plan) -> Option<Plan> {
    let partial = node.downcast_ref::<AggregateExec>()?;
    let grows = *partial.mode() == AggregateMode::Partial
        && *partial.input_order_mode() == InputOrderMode::Linear
        && !partial.group_expr().is_empty()
        && partial.limit_options().is_none();
    grows.then(|| in_chunks(partial, node))
}

/// A pack keeps every event, so its aggregate always runs in chunks.
pub(crate) fn replace_packer(node: &Plan) -> Option<Plan> {
    let partial = node.downcast_ref::<AggregateExec>()?;
    Packer::of(partial.aggr_expr()).map(|_| in_chunks(partial, node))
}

fn in_chunks(partial: &AggregateExec, node: &Plan) -> Plan {
    Arc::new(InChunks {
        input: Arc::clone(partial.input()),
        partial: Arc::clone(node),
    })
}

#[derive(Debug)]
pub struct InChunks {
    input: Plan,
    pub partial: Plan,
}

impl DisplayAs for InChunks {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of ", self.name())?;
        self.partial.fmt_as(format, f)
    }
}

impl ExecutionPlan for InChunks {
    crate::accepts_no_dynamic_filter!();

    fn name(&self) -> &'static str {
        "InChunks"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.partial.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        let (input, partial) = (children.swap_remove(0), Arc::clone(&self.partial));
        Ok(Arc::new(Self { input, partial }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let count = CHUNKS_PER_PARTITION * self.input.output_partitioning().partition_count();
        let input = self.input.execute(partition, Arc::clone(&context))?;
        let chunks = Chunks::new(input, chunks::size(&context, count), &context);
        let chunks = stream::try_unfold(chunks, async |mut chunks| {
            let chunk = chunks.next().await?;
            Ok::<_, DataFusionError>(chunk.map(|chunk| (chunk, chunks)))
        });
        let partial = Arc::clone(&self.partial);
        let states = chunks.and_then(move |chunk| {
            // With the same properties, the aggregate keeps what the optimizer has decided.
            let input = partial.children()[0];
            let rows = stream::iter(chunk.into_iter().map(Ok));
            let rows = Box::pin(RecordBatchStreamAdapter::new(input.schema(), rows));
            let input = given::plan(rows, Arc::clone(input.properties()));
            let plan = with_inputs(Arc::clone(&partial), vec![input]);
            std::future::ready(plan.and_then(|plan| plan.execute(partition, Arc::clone(&context))))
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(
            self.schema(),
            states.try_flatten(),
        )))
    }
}
