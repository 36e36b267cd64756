//! Whole traces and sessions: every row with one id.
//!
//! No SQL is planned: planning 178 columns takes several times as long as reading a trace. Events
//! stay encoded, because a decoded `Event` takes some 9 KB whatever it holds.

use std::sync::Arc;

use arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use arrow::compute::{cast, filter_record_batch};
use arrow::datatypes::{DataType, Int64Type};
use bytes::Bytes;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::prelude::{Expr, col, lit};
use futures::StreamExt as _;
use futures::future::BoxFuture;
use prost::Message as _;
use watershed_memory::{Purpose, Reservation};
use watershed_schema::arrow::{ColumnsBuilder, schema_of};
use watershed_schema::{Column, Row, Seq, TenantId, Value, key_hash, proto, wire};
use watershed_supervision::boxed;

use crate::limits::batch_size;
use crate::runtime::{self, Attempts, Scope, cores};
use crate::scan::events::Events;
use crate::scan::lake;
use crate::scan::predicates::Predicates;
use crate::session::{self, Executable};
use crate::{Engine, HotRange, HotRequest, Limits, Optimization, QueryError, encode};

/// The field number of `GetTraceResponse.events`.
const EVENTS_FIELD: u32 = 1;

/// The kind of id to look up.
#[derive(Clone, Copy, Debug)]
pub enum Lookup {
    /// A `trace_id`.
    Trace,
    /// A `session_id`.
    Session,
}

/// The rows to find.
#[derive(Clone, Copy)]
struct Wanted<'a> {
    tenant: &'a TenantId,
    column: Column,
    id: &'a str,
}

struct Event {
    /// Timestamp, shard and sequence number.
    order: [i64; 3],
    encoded: Bytes,
}

/// The events found so far.
struct Found {
    events: Vec<Event>,
    memory: Reservation,
    limits: Limits,
}

impl Engine {
    /// All events of a trace, ordered by time and decoded.
    ///
    /// # Errors
    /// [`QueryError`].
    #[boxed]
    pub async fn trace(
        &self,
        tenant: &TenantId,
        trace_id: &str,
    ) -> Result<Vec<proto::Event>, QueryError> {
        decode(self.lookup(tenant, Lookup::Trace, trace_id).await?)
    }

    /// All events of a session, ordered by time and decoded.
    ///
    /// # Errors
    /// [`QueryError`].
    #[boxed]
    pub async fn session(
        &self,
        tenant: &TenantId,
        session_id: &str,
    ) -> Result<Vec<proto::Event>, QueryError> {
        decode(self.lookup(tenant, Lookup::Session, session_id).await?)
    }

    /// All events with an id, ordered by time, as an encoded `GetTraceResponse`. It counts against
    /// the memory budget until it is dropped.
    ///
    /// # Errors
    /// [`QueryError`].
    pub fn lookup(
        &self,
        tenant: &TenantId,
        kind: Lookup,
        id: &str,
    ) -> BoxFuture<'static, Result<Bytes, QueryError>> {
        let column = match kind {
            Lookup::Trace => Column::TraceId,
            Lookup::Session => Column::SessionId,
        };
        let (tenant, id) = (tenant.clone(), id.to_owned());
        self.run_query(|engine| async move {
            let wanted = Wanted {
                tenant: &tenant,
                column,
                id: &id,
            };
            Scope::current().limit_batch_rows(batch_size::WIDE_ROWS);
            let mut attempts = Attempts::begin();
            loop {
                match Box::pin(engine.find(wanted)).await {
                    Err(error) if attempts.should_retry(&error) => {}
                    done => return done,
                }
            }
        })
    }

    async fn find(&self, wanted: Wanted<'_>) -> Result<Bytes, QueryError> {
        let trace = (wanted.column == Column::TraceId).then_some(wanted.id);
        let events = Events::pin(wanted.tenant, trace, &self.hot, self.lake.as_deref()).await?;
        let mut found = Found {
            events: Vec::new(),
            memory: self.memory.empty(Purpose::Query),
            limits: self.limits,
        };
        if runtime::applies(Optimization::DirectLookup) {
            let filter = [col(wanted.column.name()).eq(lit(wanted.id))];
            let events = events.select(&Predicates::of(&filter)).await?;
            for range in &events.ranges {
                hot(&events, *range, wanted, &mut found).await?;
            }
            self.lake(&events, &filter, wanted, &mut found).await?;
        } else {
            Box::pin(self.planned(events, wanted, &mut found)).await?;
        }
        found.response().await
    }

    /// Reads both tiers with an ordinary query.
    async fn planned(
        &self,
        events: Events,
        wanted: Wanted<'_>,
        found: &mut Found,
    ) -> Result<(), QueryError> {
        let of = |error| QueryError::of(error, self.limits.memory_bytes);
        let session = session::for_queries(self.limits.memory_bytes, cores()).map_err(of)?;
        let query = session.read_table(Arc::new(events));
        let query = query.and_then(|all| all.filter(col(wanted.column.name()).eq(lit(wanted.id))));
        let plan = Executable::of(query.map_err(of)?).await.map_err(of)?;
        self.collect(plan, wanted, found).await
    }

    async fn collect(
        &self,
        plan: Executable,
        wanted: Wanted<'_>,
        found: &mut Found,
    ) -> Result<(), QueryError> {
        let of = |error| QueryError::of(error, self.limits.memory_bytes);
        let mut rows = plan.execute().map_err(of)?;
        while let Some(batch) = rows.next().await {
            found.add(wanted, &wanted.of(&batch.map_err(of)?)?).await?;
        }
        Ok(())
    }

    async fn lake(
        &self,
        events: &Events,
        filter: &[Expr],
        wanted: Wanted<'_>,
        found: &mut Found,
    ) -> Result<(), QueryError> {
        let Some(pinned) = events.pinned.as_ref().filter(|pinned| !pinned.is_empty()) else {
            return Ok(());
        };
        let of = |error| QueryError::of(error, self.limits.memory_bytes);
        let files = events.files.clone().unwrap_or_default();
        let (predicates, schema) = (Predicates::of(filter), schema_of(Column::ALL));
        let (tenant, progress) = (wanted.tenant, &events.progress);
        let scan = |pinned| lake::Scan {
            pinned,
            tenant,
            predicates: &predicates,
            schema: &schema,
            progress,
        };
        let session = session::for_queries(self.limits.memory_bytes, cores()).map_err(of)?;
        let plan: Option<Arc<dyn ExecutionPlan>> =
            lake::plan(&pinned.tables, files, scan, &session.state(), filter)?;
        let Some(plan) = plan else { return Ok(()) };
        let context = session.task_ctx();
        self.collect(Executable { plan, context }, wanted, found)
            .await
    }
}

async fn hot(
    events: &Events,
    range: HotRange,
    wanted: Wanted<'_>,
    found: &mut Found,
) -> Result<(), QueryError> {
    let mut request = HotRequest {
        keys: vec![key_hash(wanted.id)],
        ..HotRequest::all(wanted.tenant, range.trimmed, range.to)
    };
    let mut columns = ColumnsBuilder::new(Column::ALL);
    while request.from_seq < request.to_seq_exclusive {
        let page = events.hot.page(range.shard, &request).await?;
        let inside = request.from_seq..request.to_seq_exclusive;
        for (first, batch) in &page.blocks {
            let numbered = batch
                .rows()
                .zip(first.0..)
                .map(|(row, seq)| (range.shard, Seq(seq), row));
            let rows: Vec<_> = numbered
                .filter(|(_, seq, row)| inside.contains(seq) && wanted.is(row))
                .collect();
            // One stored batch may hold a whole large trace.
            for some in rows.chunks(batch_size::WIDE_ROWS) {
                let appended = columns.extend(some.iter().copied());
                appended
                    .map_err(|error| QueryError::Internal(format!("row in the log: {error}")))?;
                if some.len() == batch_size::WIDE_ROWS {
                    found.add(wanted, &columns.finish()).await?;
                    tokio::task::yield_now().await;
                }
            }
        }
        if !columns.is_empty() {
            found.add(wanted, &columns.finish()).await?;
        }
        request.from_seq = page.next;
    }
    Ok(())
}

impl Wanted<'_> {
    fn is(&self, row: &Row<'_>) -> bool {
        row.get(self.column).ok().flatten().and_then(Value::as_str) == Some(self.id)
    }

    /// Parquet's reader may leave rows in that do not match.
    fn of(&self, rows: &RecordBatch) -> Result<RecordBatch, QueryError> {
        let internal = |error: &dyn std::fmt::Display| QueryError::Internal(error.to_string());
        let ids = rows
            .column_by_name(self.column.name())
            .ok_or_else(|| internal(&"the id's column is missing"))?;
        let mine: BooleanArray = ids
            .as_string::<i32>()
            .iter()
            .map(|id| Some(id == Some(self.id)))
            .collect();
        filter_record_batch(rows, &mine).map_err(|error| internal(&error))
    }
}

impl Found {
    async fn add(&mut self, wanted: Wanted<'_>, rows: &RecordBatch) -> Result<(), QueryError> {
        let encoded = encode::of(wanted.tenant, rows)?;
        let bytes: usize = encoded
            .iter()
            .map(|event| event.len() + size_of::<Event>())
            .sum();
        let count = self.events.len() + encoded.len();
        if self.memory.bytes() + bytes > self.limits.memory_bytes {
            return Err(QueryError::Memory {
                limit: self.limits.memory_bytes,
                message: format!(
                    "{} {} has {count} events or more, which SQL can return in parts",
                    wanted.column.name(),
                    wanted.id
                ),
            });
        }
        if count as u64 > self.limits.rows_max {
            return Err(QueryError::TooManyRows {
                limit: self.limits.rows_max,
            });
        }
        self.memory.grow(bytes).await?;
        let numbers = |column: Column| {
            cast(&rows[column.name()], &DataType::Int64).map_err(QueryError::internal)
        };
        let keys = [
            numbers(Column::Timestamp)?,
            numbers(Column::Shard)?,
            numbers(Column::Sequence)?,
        ];
        for (row, encoded) in encoded.into_iter().enumerate() {
            let order = keys
                .each_ref()
                .map(|key| key.as_primitive::<Int64Type>().value(row));
            self.events.push(Event { order, encoded });
        }
        Ok(())
    }

    async fn response(mut self) -> Result<Bytes, QueryError> {
        self.events.sort_by_key(|event| event.order);
        let framed = |event: &Event| {
            1 + prost::length_delimiter_len(event.encoded.len()) + event.encoded.len()
        };
        let bytes = self.events.iter().map(framed).sum();
        self.memory.grow(bytes).await?;
        let mut response = Vec::with_capacity(bytes);
        for event in self.events {
            wire::put_bytes(&mut response, EVENTS_FIELD, &event.encoded);
        }
        Ok(self.memory.split(bytes).attach(response))
    }
}

fn decode(response: Bytes) -> Result<Vec<proto::Event>, QueryError> {
    let response = proto::GetTraceResponse::decode(response);
    Ok(response.map_err(QueryError::internal)?.events)
}
