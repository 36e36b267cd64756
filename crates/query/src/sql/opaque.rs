//! Replaces the scans of a plan by one that knows only the columns, and so nothing of stored data.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::tree_node::Transformed;
use datafusion::datasource::provider_as_source;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, LogicalPlan, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::EmptyRecordBatchStream;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};

use crate::scan::events::Events;

pub(super) fn without_storage(plan: LogicalPlan) -> Result<LogicalPlan> {
    let plan = plan.transform_up_with_subqueries(|mut node| {
        if let LogicalPlan::TableScan(scan) = &mut node
            && Events::of(scan).is_some()
        {
            scan.source = provider_as_source(Arc::new(Opaque(scan.source.schema())));
        }
        Ok(Transformed::yes(node))
    })?;
    Ok(plan.data)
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
