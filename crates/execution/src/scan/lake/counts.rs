//! `count(*)` from manifests: a scan without columns does not open single-tenant files.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::SchemaRef;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::stream;
use watershed_lake::FileToRead;

use crate::Progress;

/// A plan with as many rows as the files have. The schema must have no columns.
pub(crate) fn plan(
    schema: &SchemaRef,
    files: &[FileToRead],
    progress: &Progress,
) -> Result<Arc<dyn ExecutionPlan>> {
    for file in files {
        progress.plan_file(file.rows);
        progress.read_bytes(file, &(0..file.size));
    }
    let rows =
        usize::try_from(files.iter().map(|file| file.rows).sum::<u64>()).unwrap_or(usize::MAX);
    let partition = Arc::new(EmptyRows {
        schema: Arc::clone(schema),
        rows,
    });
    Ok(Arc::new(StreamingTableExec::try_new(
        Arc::clone(schema),
        vec![partition],
        None,
        [],
        false,
        None,
    )?))
}

#[derive(Debug)]
struct EmptyRows {
    schema: SchemaRef,
    rows: usize,
}

impl PartitionStream for EmptyRows {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let (schema, rows) = (Arc::clone(&self.schema), self.rows);
        let batch_rows = context.session_config().batch_size();
        let batches = (0..rows).step_by(batch_rows).map(move |from| {
            let options =
                RecordBatchOptions::new().with_row_count(Some(batch_rows.min(rows - from)));
            Ok(RecordBatch::try_new_with_options(
                Arc::clone(&schema),
                Vec::new(),
                &options,
            )?)
        });
        Box::pin(RecordBatchStreamAdapter::new(
            Arc::clone(&self.schema),
            stream::iter(batches),
        ))
    }
}
