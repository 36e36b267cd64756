//! The hot side of a scan: divides the ranges of the shards into partitions.

mod counts;
mod ids;
pub(crate) mod shard;

use std::fmt;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{StreamExt as _, stream};
use watershed_schema::{Seq, TenantId};

use super::predicates::Predicates;
use crate::plans::{self, Plan};
use crate::runtime::cores;
use crate::{HotRange, HotRequest, HotTier, Progress};
use ids::Ids;
use shard::ShardScan;

/// Events of one tenant with these columns.
pub struct Scan<'a> {
    pub hot: &'a Arc<dyn HotTier>,
    pub tenant: &'a TenantId,
    pub predicates: &'a Predicates,
    pub schema: &'a SchemaRef,
    pub progress: &'a Progress,
}

impl Scan<'_> {
    /// Partitions of about equal length: several for each shard, so that all cores have work.
    pub fn plan(&self, ranges: &[HotRange]) -> Plan {
        let parts = Vec::from_iter(ranges.iter().flat_map(|range| split(*range)));
        if parts.is_empty() {
            return Arc::new(EmptyExec::new(Arc::clone(self.schema)));
        }
        self.in_partitions(&parts, parts.len())
    }

    pub fn in_partitions(&self, parts: &[HotRange], partitions: usize) -> Plan {
        Arc::new(HotScan {
            parts: parts.iter().map(|part| self.of(part)).collect(),
            predicates: self.predicates.clone(),
            properties: plans::unordered(Arc::clone(self.schema), partitions),
        })
    }

    fn of(&self, range: &HotRange) -> ShardScan {
        self.progress.plan_hot(range.to.0 - range.trimmed.0);
        ShardScan {
            hot: Arc::clone(self.hot),
            shard: range.shard,
            request: request(self.tenant, self.predicates, range),
            ids: Ids::of(self.predicates),
            chosen: self.predicates.chosen.clone(),
            schema: Arc::clone(self.schema),
            progress: self.progress.clone(),
        }
    }
}

/// The leaf of a plan that reads the hot tier.
#[derive(Debug)]
pub struct HotScan {
    parts: Vec<ShardScan>,
    pub predicates: Predicates,
    properties: Arc<PlanProperties>,
}

impl HotScan {
    pub fn ranges(&self) -> impl Iterator<Item = HotRange> {
        self.parts.iter().map(|part| HotRange {
            shard: part.shard,
            trimmed: part.request.from_seq,
            to: part.request.to_seq_exclusive,
        })
    }

    pub fn reads_only_headers(&self) -> bool {
        counts::answers(&self.schema())
    }
}

impl DisplayAs for HotScan {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let schema = self.schema();
        let columns = Vec::from_iter(schema.fields().iter().map(|field| field.name().as_str()));
        write!(f, "{}: projection=[{}]", self.name(), columns.join(", "))
    }
}

impl ExecutionPlan for HotScan {
    crate::accepts_no_dynamic_filter!();

    fn name(&self) -> &'static str {
        "HotScan"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        Vec::new()
    }

    fn with_new_children(self: Arc<Self>, _: Vec<Plan>) -> Result<Plan> {
        Ok(self)
    }

    fn execute(&self, partition: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let count = self.properties.partitioning.partition_count();
        let parts = self.parts.iter().skip(partition).step_by(count);
        let streams = Vec::from_iter(parts.cloned().map(ShardScan::execute));
        Ok(Box::pin(RecordBatchStreamAdapter::new(
            self.schema(),
            stream::iter(streams).flatten(),
        )))
    }
}

/// The request for the batches of a range that may satisfy the predicates.
pub fn request(tenant: &TenantId, predicates: &Predicates, range: &HotRange) -> HotRequest {
    HotRequest {
        from_us: predicates.from_us,
        to_us: predicates.to_us,
        seen_from_us: predicates.seen_from_us,
        event_types: predicates.type_mask(),
        keys: predicates.keys.clone(),
        names: predicates.names.clone(),
        actors: predicates.actors.clone(),
        ..HotRequest::all(tenant, range.trimmed, range.to)
    }
}

/// Fewer events than this are not worth a partition.
const PART_EVENTS_MIN: u64 = 20_000;

fn split(range: HotRange) -> Vec<HotRange> {
    let events = range.to.0 - range.trimmed.0;
    let parts = (events / PART_EVENTS_MIN).clamp(1, cores() as u64);
    let at = |part: u64| Seq(range.trimmed.0 + events * part / parts);
    (0..parts)
        .map(|part| HotRange {
            trimmed: at(part),
            to: at(part + 1),
            ..range
        })
        .collect()
}
