//! Reads the spans of the service map: a sample, and the spans that have called them.

use std::collections::BTreeSet;

use arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use arrow::compute::{cast, filter_record_batch};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use futures::TryStreamExt as _;
use watershed_memory::{Purpose, Reservation, request};
use watershed_query::{QueryError, Subset, TracePart};
use watershed_supervision::boxed;
use watershed_traces::map::{Caller, Map, SPANS_MAX, Sample};
use watershed_traces::{Scope, Table};

use crate::Reader;
use crate::draw::{NEAR_US, SKEW_US};
use crate::selection::list;

/// The producers that are looked up in the whole range. They represent all that were not near.
const EARLY_PRODUCERS_MAX: usize = 32;

struct Spans {
    batches: Vec<RecordBatch>,
    memory: Reservation,
}

impl Reader {
    /// The calls between services.
    #[boxed]
    pub async fn service_map(&self, mut scope: Scope) -> Result<Map, QueryError> {
        let drawn = self.draw(&scope.condition(), SPANS_MAX).await?;
        let sample = Sample::new(drawn.share, drawn.kept);
        let mut spans = Spans {
            batches: Vec::new(),
            memory: self.engine.memory().empty(Purpose::Query),
        };
        spans.read(&drawn.reader, &sample.sql(&scope), None).await?;
        let mut missing = if drawn.share < 1.0 {
            spans.with(Sample::missing_callers)?
        } else {
            Vec::new()
        };
        if !missing.is_empty() {
            let near = missing.iter().map(|caller| TracePart {
                id: caller.trace_id.clone(),
                from_us: caller.called_us - NEAR_US,
                to_us: caller.called_us + SKEW_US,
            });
            let near = self.within(Subset::Traces(near.collect()));
            spans
                .read(&near, &Sample::callers_sql(&scope, 1.0), Some(&missing))
                .await?;
        }
        if missing.iter().any(|caller| caller.consumer.is_some()) {
            missing = spans.with(Sample::missing_callers)?;
        }
        let mut seen = BTreeSet::new();
        missing.retain(|caller| {
            caller.consumer.is_some()
                && seen.insert((caller.trace_id.clone(), caller.span_id.clone()))
        });
        if let count @ 1.. = missing.len() {
            let some = Vec::from_iter(
                missing
                    .into_iter()
                    .step_by(count.div_ceil(EARLY_PRODUCERS_MAX)),
            );
            let ids = list(some.iter().map(|caller| caller.trace_id.as_str()));
            scope.conditions.push(format!("trace_id IN ({ids})"));
            let sql = Sample::callers_sql(&scope, count as f64 / some.len() as f64);
            spans.read(self, &sql, Some(&some)).await?;
        }
        spans.with(|table| sample.map(table))
    }
}

impl Spans {
    async fn read(
        &mut self,
        reader: &Reader,
        sql: &str,
        only: Option<&[Caller]>,
    ) -> Result<(), QueryError> {
        let ids = only.map(ids_of);
        let mut batches = reader.batches(sql).await?;
        while let Some(mut batch) = batches.try_next().await? {
            if let Some(ids) = &ids {
                batch = with_ids(&batch, ids).map_err(QueryError::internal)?;
            }
            self.memory.grow(Table::bytes_for(&batch)).await?;
            self.batches.push(batch);
        }
        Ok(())
    }

    fn with<T>(&self, compute: impl FnOnce(&Table) -> T) -> Result<T, QueryError> {
        let table = Table::new(self.batches.iter().cloned()).map_err(QueryError::internal)?;
        Ok(request::compute(|| compute(&table)))
    }
}

fn ids_of(callers: &[Caller]) -> BTreeSet<&str> {
    callers
        .iter()
        .map(|caller| caller.span_id.as_str())
        .collect()
}

/// The rows whose first column is one of these.
fn with_ids(batch: &RecordBatch, ids: &BTreeSet<&str>) -> Result<RecordBatch, ArrowError> {
    let own = cast(batch.column(0), &DataType::Utf8)?;
    filter_record_batch(
        batch,
        &BooleanArray::from_unary(own.as_string::<i32>(), |id| ids.contains(id)),
    )
}
