//! Reads the spans of the service map: all of them, or two samples and the spans that have called them.

use std::collections::BTreeSet;

use arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use arrow::compute::{cast, filter_record_batch, partition};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use futures::TryStreamExt as _;
use watershed_memory::{Purpose, Reservation, request};
use watershed_query::{QueryError, Subset, TracePart};
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_supervision::boxed;
use watershed_traces::map::{Caller, Exact, Map, Pick, SPANS_MAX, Sample, Strata, Total, Weights};
use watershed_traces::{Scope, Table};

use crate::Reader;
use crate::draw::{NEAR_US, SKEW_US};
use crate::summaries::CALLS;

/// The callers that are looked up in the whole range. They represent all that were not near.
const EARLY_CALLERS: usize = 128;

struct Spans {
    batches: Vec<RecordBatch>,
    memory: Reservation,
    is_cut: bool,
}

impl Reader {
    /// The calls between services. Unless `is_exact`, those among many spans are estimated.
    #[boxed]
    pub async fn service_map(&self, scope: Scope, is_exact: bool) -> Result<Map, QueryError> {
        if !is_exact && let Some(map) = Box::pin(self.estimated_map(&scope)).await? {
            return Ok(map);
        }
        let mut all = self.clone();
        all.engine = all.engine.with_all_rows();
        Box::pin(all.exact_map(&scope)).await
    }

    /// `None` if its traces are so long that a limit has cut a sample.
    async fn estimated_map(&self, scope: &Scope) -> Result<Option<Map>, QueryError> {
        let drawn = self.draw(&scope.condition(), SPANS_MAX).await?;
        let (sample, mut first) = (Sample::new(drawn.share, drawn.kept), Spans::new(self));
        first.read(&drawn.reader, &sample.sql(scope), None).await?;
        if first.is_cut {
            return Ok(None);
        }
        if sample.share() >= 1.0 {
            let mut all = Exact::default();
            first.with(|table| all.add(table))?;
            return Ok(Some(all.edges.map(1.0)));
        }
        let weights = Box::pin(self.add_callers(scope, &mut first, false)).await?;
        let totals = Strata::totals_sql(&CALLS.of_scope(scope, None), scope);
        let (totals, table): (Vec<Total>, _) = (self.select(totals).await?, first.table()?);
        let mut picks = Vec::<Pick>::new();
        let mut strata = request::compute(|| Strata::new(&totals, sample.share(), &table));
        let (mut second, mut more_weights) = (Spans::new(self), Weights::default());
        if let Some(statement) = strata.picks_sql(scope) {
            picks = self.select(statement).await?;
        }
        let traces =
            Vec::from_iter(
                picks
                    .iter()
                    .filter(|pick| strata.take(pick))
                    .map(|pick| TracePart {
                        id: pick.trace_id.clone(),
                        from_us: pick.first_us - NEAR_US,
                        to_us: pick.last_us + NEAR_US,
                    }),
            );
        if !traces.is_empty() {
            let picked = self.within(Subset::Traces(traces));
            second
                .read(&picked, &Sample::new(1.0, 1.0).sql(scope), None)
                .await?;
            more_weights = Box::pin(self.add_callers(scope, &mut second, true)).await?;
        }
        if first.is_cut || second.is_cut {
            return Ok(None);
        }
        let more = second.table()?;
        let edges = request::compute(|| strata.edges([(&table, &weights), (&more, &more_weights)]));
        Ok(Some(edges.map(sample.share())))
    }

    /// Adds the callers that a sample lacks: those near their calls, and some producers from the whole range.
    /// With `seeks_all`, other callers are sought there too.
    async fn add_callers(
        &self,
        scope: &Scope,
        spans: &mut Spans,
        seeks_all: bool,
    ) -> Result<Weights, QueryError> {
        let mut missing = spans.with(Sample::missing_callers)?;
        spans.is_cut |= missing.len() as u64 >= SPANS_MAX;
        if missing.is_empty() || spans.is_cut {
            return Ok(Weights::default());
        }
        let near = missing.iter().map(|caller| TracePart {
            id: caller.trace_id.clone(),
            from_us: caller.called_us - NEAR_US,
            to_us: caller.called_us + SKEW_US,
        });
        let near = self.within(Subset::Traces(near.collect()));
        spans
            .read(&near, &Sample::callers_sql(scope), Some(&missing))
            .await?;
        let is_sought = |caller: &Caller| seeks_all || caller.is_producer;
        if missing.iter().any(is_sought) {
            missing = spans.with(Sample::missing_callers)?;
        }
        missing.retain(is_sought);
        let weights = Weights::thin_out(&mut missing, EARLY_CALLERS);
        if !missing.is_empty() {
            let (mut own, ids) = (
                scope.clone(),
                missing.iter().map(|caller| caller.trace_id.as_str()),
            );
            own.conditions
                .push(sql!("trace_id IN ({ids})", ids = Sql::list(ids)));
            spans
                .read(self, &Sample::callers_sql(&own), Some(&missing))
                .await?;
        }
        Ok(weights)
    }

    /// Sorts all spans by their trace, which can spill, and holds only some traces at a time.
    async fn exact_map(&self, scope: &Scope) -> Result<Map, QueryError> {
        let (mut all, mut held) = (Exact::default(), Spans::new(self));
        let mut memory = self.engine.memory().empty(Purpose::Query);
        let mut batches = self.batches(&Exact::sql(scope)).await?;
        while let Some(mut batch) = batches.try_next().await? {
            let traces = partition(&batch.columns()[..1])
                .map_err(QueryError::internal)?
                .ranges();
            // The last trace may go on in the next batch.
            if let [_, .., last] = &traces[..] {
                held.push(batch.slice(0, last.start)).await?;
                std::mem::replace(&mut held, Spans::new(self)).with(|table| all.add(table))?;
                memory.try_resize(all.bytes())?;
                batch = batch.slice(last.start, last.len());
            }
            held.push(batch).await?;
        }
        held.with(|table| all.add(table))?;
        drop(batches);
        if let Some(statement) = all.producers_sql(scope) {
            let mut batches = self.batches(&statement).await?;
            while let Some(batch) = batches.try_next().await? {
                let table = Table::new([batch]).map_err(QueryError::internal)?;
                request::compute(|| all.add_producers(&table));
            }
        }
        Ok(all.edges.map(1.0))
    }
}

impl Spans {
    fn new(reader: &Reader) -> Self {
        Self {
            batches: Vec::new(),
            memory: reader.engine.memory().empty(Purpose::Query),
            is_cut: false,
        }
    }

    async fn push(&mut self, batch: RecordBatch) -> Result<(), QueryError> {
        self.memory.grow(Table::bytes_for(&batch)).await?;
        self.batches.push(batch);
        Ok(())
    }

    async fn read(
        &mut self,
        reader: &Reader,
        sql: &Sql,
        only: Option<&[Caller]>,
    ) -> Result<(), QueryError> {
        let ids = only.map(ids_of);
        let rows_max = only.map_or(Sample::SPANS_READ_MAX, |_| Sample::CALLERS_READ_MAX);
        let (mut batches, mut rows) = (reader.batches(sql).await?, 0);
        while let Some(mut batch) = batches.try_next().await? {
            rows += batch.num_rows() as u64;
            self.is_cut |= rows >= rows_max;
            if let Some(ids) = &ids {
                batch = with_ids(&batch, ids).map_err(QueryError::internal)?;
            }
            self.push(batch).await?;
        }
        Ok(())
    }

    fn table(&self) -> Result<Table, QueryError> {
        Table::new(self.batches.iter().cloned()).map_err(QueryError::internal)
    }

    fn with<T>(&self, compute: impl FnOnce(&Table) -> T) -> Result<T, QueryError> {
        let table = self.table()?;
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
