//! Reads a range of one shard page by page, and turns the rows into columns.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, StringArray};
use arrow::datatypes::SchemaRef;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::stream;
use watershed_schema::arrow::ColumnsBuilder;
use watershed_schema::{Column, Row, Seq, ShardId, Value, key_hash, name_hash};

use super::counts;
use super::ids::Ids;
use crate::hot::TIER;
use crate::scan::decoded;
use crate::scan::subset::Chosen;
use crate::{HotPage, HotRequest, HotTier, Optimization, Progress, runtime};

#[derive(Clone, Debug)]
pub(crate) struct ShardScan {
    pub(crate) hot: Arc<dyn HotTier>,
    pub(crate) shard: ShardId,
    pub(crate) request: HotRequest,
    pub(super) ids: Ids,
    pub(super) chosen: Option<Arc<Chosen>>,
    pub(crate) schema: SchemaRef,
    pub(crate) progress: Progress,
}

impl ShardScan {
    pub(super) fn execute(self) -> SendableRecordBatchStream {
        if counts::answers(&self.schema) && runtime::applies(Optimization::HeaderCounts) {
            return counts::execute(self);
        }
        let batches = stream::try_unfold(self.clone(), ShardScan::next);
        Box::pin(RecordBatchStreamAdapter::new(
            Arc::clone(&self.schema),
            batches,
        ))
    }

    pub(crate) async fn next(mut self) -> Result<Option<(RecordBatch, Self)>> {
        while self.request.from_seq < self.request.to_seq_exclusive {
            let page = self
                .hot
                .page(self.shard, &self.request)
                .await
                .map_err(|error| DataFusionError::External(Box::new(error)))?;
            let batch = self.columns(&page)?;
            self.progress
                .read_hot(page.next.0.saturating_sub(self.request.from_seq.0));
            self.request.from_seq = page.next;
            if batch.num_rows() > 0 {
                return Ok(Some((batch, self)));
            }
        }
        Ok(None)
    }

    fn columns(&self, page: &HotPage) -> Result<RecordBatch> {
        let columns: Vec<Column> = self
            .schema
            .fields()
            .iter()
            .filter_map(|field| Column::from_name(field.name()))
            .collect();
        let mut builder = ColumnsBuilder::new(&columns);
        let range = self.request.from_seq..self.request.to_seq_exclusive;
        for (first, batch) in &page.blocks {
            if !self.ids.may_be_in(batch) {
                continue;
            }
            let header = batch.header();
            let is_all_in_time = self.is_in_time(header.min_timestamp_us)
                && self.is_in_time(header.max_timestamp_us);
            let time = |row: &Row<'_>| {
                row.get(Column::Timestamp)
                    .ok()
                    .flatten()
                    .and_then(Value::as_int)
            };
            let wanted = |index: usize, row: &Row<'_>| {
                let seq = Seq(first.0 + index as u64);
                range.contains(&seq)
                    && (self.chosen.as_ref()).is_none_or(|chosen| chosen.hot.has(seq, row))
                    && (is_all_in_time || time(row).is_none_or(|us| self.is_in_time(us)))
                    && self.may_match(row)
                    && self.ids.may_match(row)
            };
            let appended = builder.append(self.shard, *first, batch, wanted);
            appended
                .map_err(|error| DataFusionError::Internal(format!("row in the log: {error}")))?;
        }
        let rows = builder.finish();
        decoded::count(rows.num_rows());
        self.with_tier(&rows)
    }

    fn is_in_time(&self, us: i64) -> bool {
        self.request.from_us.is_none_or(|from| from <= us)
            && self.request.to_us.is_none_or(|to| us < to)
    }

    /// Ids and names are selective: rows that lack them need not become columns.
    fn may_match(&self, row: &Row<'_>) -> bool {
        let text = |column| row.get(column).ok().flatten().and_then(Value::as_str);
        let HotRequest { keys, names, .. } = &self.request;
        let key = || {
            [Column::TraceId, Column::SessionId]
                .into_iter()
                .filter_map(text)
                .any(|id| keys.contains(&key_hash(id)))
        };
        let name = || text(Column::EventName).is_some_and(|name| names.contains(&name_hash(name)));
        (keys.is_empty() || key()) && (names.is_empty() || name())
    }

    fn with_tier(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        let column = |field: &Arc<arrow::datatypes::Field>| match rows.column_by_name(field.name())
        {
            Some(column) => Arc::clone(column),
            None => {
                debug_assert_eq!(
                    field.name(),
                    TIER,
                    "the only column that is not in the registry"
                );
                Arc::new(StringArray::from_iter_values(std::iter::repeat_n(
                    "hot",
                    rows.num_rows(),
                ))) as ArrayRef
            }
        };
        let columns = self.schema.fields().iter().map(column).collect();
        let options = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
        Ok(RecordBatch::try_new_with_options(
            Arc::clone(&self.schema),
            columns,
            &options,
        )?)
    }
}
