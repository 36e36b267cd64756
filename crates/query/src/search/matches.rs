//! The input of a search's second step: the rows of some sources, down to a rank.
//!
//! It is one opaque stream, because the optimizer's work on a scan grows with its columns.

use std::fmt;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::catalog::streaming::StreamingTable;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::shape::Rank;
use super::source::Sources;
use crate::runtime::cores;

/// Runs the original plan over the rows of these sources that have at least the rank `to`.
pub(super) async fn execute(
    sources: &Arc<Sources>,
    indices: Vec<usize>,
    to: Rank,
) -> Result<SendableRecordBatchStream> {
    let matches = Matches {
        sources: Arc::clone(sources),
        indices,
        to,
    };
    let table = StreamingTable::try_new(Arc::clone(matches.schema()), vec![Arc::new(matches)])?;
    let plan = sources.shape.over(Arc::new(table))?;
    sources.planner.serial(&plan).await?.execute()
}

struct Matches {
    sources: Arc<Sources>,
    indices: Vec<usize>,
    to: Rank,
}

impl fmt::Debug for Matches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Matches({} sources)", self.indices.len())
    }
}

impl PartitionStream for Matches {
    fn schema(&self) -> &SchemaRef {
        &self.sources.shape.columns
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let (sources, to) = (Arc::clone(&self.sources), self.to);
        let largest = self.indices.iter().map(|index| sources.bytes(*index)).max();
        let files = largest.filter(|bytes| *bytes > 0);
        let at_once = cores().max(files.map_or(0, |bytes| sources.overlap().files(bytes)));
        let batches =
            stream::iter(self.indices.clone()).flat_map_unordered(at_once, move |index| {
                let sources = Arc::clone(&sources);
                let open = async move {
                    let shape = &sources.shape;
                    sources
                        .read(index, &shape.columns, to, &shape.filters)
                        .await
                };
                stream::once(open).try_flatten().boxed()
            });
        Box::pin(RecordBatchStreamAdapter::new(
            Arc::clone(self.schema()),
            batches,
        ))
    }
}
