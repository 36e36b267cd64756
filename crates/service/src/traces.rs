//! Service figures, the service map, the trace list and the trace tree, for a caller.

use arrow::array::RecordBatch;
use bytes::Bytes;
use futures::TryStreamExt as _;
use serde::Serialize;
use watershed_access::{Caller, Refusal};
use watershed_memory::{Purpose, Reservation};
use watershed_schema::Column;
use watershed_traces::figures::{self, Report};
use watershed_traces::list::{Listing, Sort};
use watershed_traces::map::Sample;
use watershed_traces::{Error, Scope, Table, tree};

use crate::{Service, Statement, TimeRange};

/// The memory for what is made of a row, besides copies of its values.
const ROW_BYTES: usize = 400;

fn refusal(error: Error) -> Refusal {
    match error {
        Error::Invalid(reason) => Refusal::Invalid(reason),
        Error::Result(_) => Refusal::Internal(error.to_string()),
    }
}

fn json(value: &impl Serialize) -> Result<Vec<u8>, Refusal> {
    serde_json::to_vec(value).map_err(|error| Refusal::Internal(error.to_string()))
}

impl TimeRange {
    /// All spans of the range. Without a start, that is one hour.
    pub fn spans(&self) -> Result<Scope, Refusal> {
        let now_us = watershed_actors::now_us();
        Scope::between(self.from.as_deref(), self.to.as_deref(), now_us).map_err(refusal)
    }
}

/// The statements of one request, and the memory for their results.
struct Reading<'a> {
    service: &'a Service,
    caller: &'a Caller,
    memory: Reservation,
}

impl<'a> Reading<'a> {
    fn new(service: &'a Service, caller: &'a Caller) -> Self {
        let memory = service.memory().empty(Purpose::Query);
        Self {
            service,
            caller,
            memory,
        }
    }

    async fn table(&mut self, sql: Option<String>) -> Result<Table, Refusal> {
        let Some(sql) = sql else {
            return Ok(Table::default());
        };
        let statement = Statement {
            sql,
            ..Statement::default()
        };
        let mut rows = Box::pin(self.service.execute(self.caller, statement)).await?;
        let mut batches = Vec::new();
        while let Some(batch) = rows.batches.try_next().await? {
            self.memory.grow(bytes_for(&batch)).await?;
            batches.push(batch);
        }
        Table::new(batches).map_err(refusal)
    }

    /// Computes the response outside the threads that serve requests.
    async fn respond(
        self,
        compute: impl FnOnce() -> Result<Vec<u8>, Refusal> + Send + 'static,
    ) -> Result<Bytes, Refusal> {
        let mut memory = self.memory;
        let response = tokio::task::spawn_blocking(move || {
            let json = compute()?;
            memory.try_resize(json.len())?;
            Ok(memory.attach(json))
        });
        (response.await).map_err(|error| Refusal::Internal(error.to_string()))?
    }
}

/// Batches can be slices of one buffer, so only their own part counts, with a copy of it.
fn bytes_for(batch: &RecordBatch) -> usize {
    let columns = batch.columns().iter();
    let bytes = columns.map(|values| values.to_data().get_slice_memory_size().unwrap_or_default());
    2 * bytes.sum::<usize>() + batch.num_rows() * ROW_BYTES
}

impl Service {
    /// The figures by service, or by operation if the scope names a service, as JSON.
    pub async fn service_figures(&self, caller: &Caller, scope: Scope) -> Result<Bytes, Refusal> {
        let mut reading = Reading::new(self, caller);
        let bins = reading.table(Some(figures::sql(&scope))).await?;
        reading
            .respond(move || json(&Report::of(&scope, &bins).map_err(refusal)?))
            .await
    }

    /// The calls between services, as JSON.
    pub async fn service_map(&self, caller: &Caller, scope: Scope) -> Result<Bytes, Refusal> {
        let mut reading = Reading::new(self, caller);
        let sample = Sample::of(&reading.table(Some(Sample::count_sql(&scope))).await?);
        let spans = reading.table(Some(sample.sql(&scope))).await?;
        reading.respond(move || json(&sample.map(&spans))).await
    }

    /// The newest or slowest traces, as JSON.
    pub async fn trace_list(
        &self,
        caller: &Caller,
        scope: Scope,
        sort: Sort,
        limit: Option<u32>,
    ) -> Result<Bytes, Refusal> {
        let listing = Listing::new(scope, sort, limit).map_err(refusal)?;
        let mut reading = Reading::new(self, caller);
        let picked = reading.table(Some(listing.pick_sql())).await?;
        let summaries = reading.table(listing.summary_sql(&picked)).await?;
        let mut traces = listing.traces(&picked, &summaries);
        let spans = reading.table(listing.skew_sql(&traces)).await?;
        let finish = move || {
            listing.finish(&mut traces, &spans);
            json(&traces)
        };
        reading.respond(finish).await
    }

    /// A trace as a tree in JSON. Each row has these columns of its event.
    pub async fn trace_tree(
        &self,
        caller: &Caller,
        trace_id: &str,
        columns: &[Column],
    ) -> Result<Bytes, Refusal> {
        let mut reading = Reading::new(self, caller);
        let names: Vec<_> = columns
            .iter()
            .map(|column| format!("\"{}\"", column.name()))
            .collect();
        let sql = tree::sql(trace_id, &names.join(", "));
        let events = reading.table(Some(sql)).await?;
        if events.row_count() > tree::EVENTS_MAX {
            return Err(Refusal::TooLarge(format!(
                "trace {trace_id} has more than {} events; GET /v1/traces/{{id}} returns them without the tree",
                tree::EVENTS_MAX
            )));
        }
        let count = columns.len();
        reading
            .respond(move || tree::to_json(&events, count).map_err(refusal))
            .await
    }
}
