//! The hot side of a scan: divides the ranges of the shards into partitions.

mod counts;
mod ids;
pub(crate) mod shard;
pub(crate) mod slice;

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::error::Result;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use watershed_schema::{Seq, TenantId};

use super::predicates::Predicates;
use super::remote::RemoteScan;
use crate::runtime::cores;
use crate::{HotRange, HotRequest, HotTier, Progress};
use ids::Ids;
use shard::ShardScan;
use slice::Slice;

/// Events of one tenant with these columns.
pub(crate) struct Scan<'a> {
    pub(crate) hot: &'a Arc<dyn HotTier>,
    pub(crate) tenant: &'a TenantId,
    pub(crate) predicates: &'a Predicates,
    pub(crate) schema: &'a SchemaRef,
    pub(crate) progress: &'a Progress,
    /// Only as much as this takes.
    pub(crate) slice: Option<&'a Arc<Slice>>,
}

impl Scan<'_> {
    /// Partitions of about equal length: several for each shard, so that all cores have work.
    pub(crate) fn plan(&self, ranges: &[HotRange]) -> Result<Arc<dyn ExecutionPlan>> {
        let parts: Vec<HotRange> = match self.slice {
            // A slice ends in one place.
            Some(_) => ranges.to_vec(),
            None => ranges.iter().flat_map(|range| split(*range)).collect(),
        };
        if parts.is_empty() {
            return Ok(Arc::new(EmptyExec::new(Arc::clone(self.schema))));
        }
        let partitions = parts
            .iter()
            .map(|part| Arc::new(self.of(part)) as Arc<dyn PartitionStream>)
            .collect();
        Ok(Arc::new(StreamingTableExec::try_new(
            Arc::clone(self.schema),
            partitions,
            None,
            [],
            false,
            None,
        )?))
    }

    /// The same for shards on other nodes, with one request at a time.
    pub(crate) fn plan_remote(&self, ranges: &[HotRange]) -> Arc<dyn ExecutionPlan> {
        Arc::new(RemoteScan::new(
            ranges.iter().map(|range| self.of(range)).collect(),
            self.schema,
        ))
    }

    fn of(&self, range: &HotRange) -> ShardScan {
        let request = request(self.tenant, self.predicates, range);
        self.progress.plan_hot(range.to.0 - range.trimmed.0);
        let (hot, schema, progress) = (
            Arc::clone(self.hot),
            Arc::clone(self.schema),
            self.progress.clone(),
        );
        ShardScan {
            hot,
            shard: range.shard,
            request,
            ids: Ids::of(self.predicates),
            schema,
            progress,
            slice: self.slice.cloned(),
        }
    }
}

/// The request for the batches of a range that may satisfy the predicates.
pub(crate) fn request(tenant: &TenantId, predicates: &Predicates, range: &HotRange) -> HotRequest {
    HotRequest {
        from_us: predicates.from_us,
        to_us: predicates.to_us,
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
