//! `EXPLAIN` for a tenant: a plan that does not depend on the stored data.
//!
//! The plan that runs names the server's files, and its shape and metrics follow the rows of all
//! tenants in them. A tenant gets the plan over one opaque scan, and totals in place of metrics.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::tree_node::Transformed;
use datafusion::datasource::provider_as_source;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, LogicalPlan, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::stream::{EmptyRecordBatchStream, RecordBatchStreamAdapter};
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::physical_plan::{ExecutionPlan, displayable};
use datafusion::prelude::DataFrame;
use futures::{TryStreamExt as _, stream};
use tokio::time::Instant;

use crate::scan::events::Events;
use crate::search;
use crate::session::Executable;

/// Runs a statement. If it is an `EXPLAIN`, the result shows nothing of the storage.
pub(crate) async fn execute(query: DataFrame, end: Instant) -> Result<SendableRecordBatchStream> {
    match query.logical_plan() {
        LogicalPlan::Explain(_) => Executable::of(without_storage(query)?).await?.execute(),
        LogicalPlan::Analyze(analyze) => {
            let (input, schema) = (Arc::clone(&analyze.input), analyze.schema.inner().clone());
            let query = DataFrame::new(query.into_parts().0, Arc::unwrap_or_clone(input));
            let report = Box::pin(analyze_totals(query, end, Arc::clone(&schema)));
            let batches = RecordBatchStreamAdapter::new(schema, stream::once(report));
            Ok(Box::pin(batches))
        }
        _ => search::execute(query, end).await,
    }
}

async fn analyze_totals(query: DataFrame, end: Instant, schema: SchemaRef) -> Result<RecordBatch> {
    let shown = Executable::of(without_storage(query.clone())?).await?.plan;
    let (start, mut rows) = (Instant::now(), 0);
    let mut batches = search::execute(query, end).await?;
    while let Some(batch) = batches.try_next().await? {
        rows += batch.num_rows();
    }
    let names = vec!["Plan with Metrics", "Output Rows", "Duration"];
    let texts = vec![
        displayable(shown.as_ref()).indent(false).to_string(),
        rows.to_string(),
        format!("{:?}", start.elapsed()),
    ];
    let columns = [StringArray::from(names), StringArray::from(texts)];
    let columns = columns.map(|column| Arc::new(column) as ArrayRef);
    Ok(RecordBatch::try_new(schema, columns.into())?)
}

fn without_storage(query: DataFrame) -> Result<DataFrame> {
    let (state, plan) = query.into_parts();
    let plan = plan.transform_up_with_subqueries(|mut node| {
        if let LogicalPlan::TableScan(scan) = &mut node
            && Events::of(scan).is_some()
        {
            scan.source = provider_as_source(Arc::new(Opaque(scan.source.schema())));
        }
        Ok(Transformed::yes(node))
    })?;
    Ok(DataFrame::new(state, plan.data))
}

/// A table of unknown size with these columns.
#[derive(Debug)]
struct Opaque(SchemaRef);

#[async_trait]
impl TableProvider for Opaque {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.0)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        Ok(vec![TableProviderFilterPushDown::Inexact; filters.len()])
    }

    async fn scan(
        &self,
        _: &dyn Session,
        projection: Option<&Vec<usize>>,
        _: &[Expr],
        _: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let (schema, rows) = (Arc::clone(&self.0), Arc::new(Self(Arc::clone(&self.0))));
        let scan = StreamingTableExec::try_new(schema, vec![rows], projection, [], false, None)?;
        Ok(Arc::new(scan))
    }
}

impl PartitionStream for Opaque {
    fn schema(&self) -> &SchemaRef {
        &self.0
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        Box::pin(EmptyRecordBatchStream::new(Arc::clone(&self.0)))
    }
}
