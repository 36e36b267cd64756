//! Runs one statement for one tenant and streams its result.
//!
//! Planning, execution and encoding happen on the query threads. The result leaves them in small
//! pieces through a queue of one piece, so a client that does not read stops the query. Until the
//! first row, a query can still start again, and its error is returned in place of a result.

mod explain;
pub(crate) mod guard;
mod params;
mod parquet_writer;
pub(crate) mod syntax;

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch};
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use bytes::Bytes;
use datafusion::error::DataFusionError;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::prelude::{DataFrame, SQLOptions};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;
use watershed_memory::{Purpose, Reservation};
use watershed_schema::TenantId;

use crate::runtime::{Attempts, Scope, cores, threads, width};
use crate::scan::events::Events;
use crate::scan::time_travel::{EVENTS_AT, EventsAt};
use crate::semantics::time_units;
use crate::{Engine, QueryError, search, session};

pub use params::Param;
pub use parquet_writer::ParquetWriter;

/// The size of the rows in one piece of a result, unless a single row is larger.
const PIECE_BYTES: usize = 1 << 20;
/// The memory of a session and an ordinary plan.
const SESSION_BYTES: usize = 1 << 20;
/// Longer statements may keep a thread busy for a noticeable time before they run.
const LONG_TEXT_BYTES: usize = 2 << 10;
/// A query that waits longer for its client lets another query run meanwhile.
const SLOW_READER: Duration = Duration::from_millis(100);

/// A statement to run.
#[derive(Clone, Debug)]
pub struct SqlQuery {
    /// The tenant whose events it reads.
    pub tenant: TenantId,
    /// One statement that only reads.
    pub sql: String,
    /// Values for `$1`, `$2`, …
    pub params: Vec<Param>,
    /// A deadline that is shorter than the engine's.
    pub deadline: Option<Duration>,
}

/// A result as Arrow batches.
pub struct Rows {
    /// The columns.
    pub schema: SchemaRef,
    /// The rows. The stream ends with an error when a limit is reached.
    pub batches: BoxStream<'static, Result<RecordBatch, QueryError>>,
}

/// An output format.
#[expect(
    clippy::missing_errors_doc,
    reason = "all fail when the format cannot hold a value"
)]
pub trait Encoder: Send + 'static {
    /// Whether the format carries the types of the columns.
    fn is_typed(&self) -> bool {
        false
    }
    /// The bytes before the first row.
    fn begin(&mut self, _schema: &Schema) -> Result<Vec<u8>, ArrowError> {
        Ok(Vec::new())
    }
    /// The bytes of one or more rows.
    fn rows(&mut self, batch: &RecordBatch) -> Result<Vec<u8>, ArrowError>;
    /// The bytes after the last row.
    fn end(&mut self) -> Result<Vec<u8>, ArrowError> {
        Ok(Vec::new())
    }
}

enum Piece {
    Begin(SchemaRef),
    Rows(RecordBatch),
    End,
}

impl Engine {
    /// Runs a statement. Dropping the future or the result cancels it.
    ///
    /// # Errors
    /// Any error before the first row. Later ones end the stream.
    pub fn sql<'a>(
        &'a self,
        tenant: &'a TenantId,
        sql: &'a str,
        deadline: Option<Duration>,
    ) -> BoxFuture<'a, Result<Rows, QueryError>> {
        Box::pin(async move {
            let query = SqlQuery {
                tenant: tenant.clone(),
                sql: sql.to_owned(),
                params: Vec::new(),
                deadline,
            };
            let mut pieces = self.stream(query, true, |piece, _| Ok(piece));
            let Some(Piece::Begin(schema)) = pieces.try_next().await? else {
                return Err(QueryError::internal("the result has no schema"));
            };
            let batches = pieces.try_filter_map(async |piece| match piece {
                Piece::Rows(batch) => Ok(Some(batch)),
                Piece::Begin(_) | Piece::End => Ok(None),
            });
            Ok(Rows {
                schema,
                batches: batches.boxed(),
            })
        })
    }

    /// Like [`Engine::sql`], with the result encoded. Each piece counts against the memory budget
    /// until it is dropped.
    ///
    /// # Errors
    /// Any error before the first row. Later ones end the stream.
    pub fn sql_encoded(
        &self,
        query: SqlQuery,
        mut encoder: Box<dyn Encoder>,
    ) -> BoxFuture<'_, Result<BoxStream<'static, Result<Bytes, QueryError>>, QueryError>> {
        Box::pin(async move {
            let mut pieces = self.stream(query, encoder.is_typed(), move |piece, mut memory| {
                let encoded = match piece {
                    Piece::Begin(schema) => encoder.begin(&schema),
                    Piece::Rows(batch) => encoder.rows(&batch),
                    Piece::End => encoder.end(),
                };
                let bytes = encoded.map_err(|error| {
                    QueryError::invalid("format", format!("cannot hold this result: {error}"))
                })?;
                memory.try_resize(bytes.capacity())?;
                Ok(memory.attach(bytes))
            });
            let first = [pieces.try_next().await?, pieces.try_next().await?];
            Ok(stream::iter(first.into_iter().flatten().map(Ok))
                .chain(pieces)
                .boxed())
        })
    }

    fn stream<T: Send + 'static>(
        &self,
        query: SqlQuery,
        is_typed: bool,
        encode: impl FnMut(Piece, Reservation) -> Result<T, QueryError> + Send + 'static,
    ) -> BoxStream<'static, Result<T, QueryError>> {
        let deadline = query
            .deadline
            .unwrap_or(Duration::MAX)
            .min(self.limits.deadline);
        let (queue, pieces) = mpsc::channel(1);
        let producer = Producer {
            engine: self.clone(),
            queue,
            encode: Box::new(encode),
            is_typed,
            slot: None,
        };
        let running = self.spawn(
            Purpose::Query,
            deadline,
            producer.run(query, Instant::now() + deadline),
        );
        let state = (pieces, Some(Box::pin(running.result())));
        let pieces = stream::try_unfold(state, |(mut pieces, mut running)| async move {
            if let Some(result) = &mut running {
                tokio::select! {
                    biased;
                    Some(piece) = pieces.recv() => return Ok(Some((piece, (pieces, running)))),
                    result = result => result?,
                }
            }
            Ok(pieces.recv().await.map(|piece| (piece, (pieces, None))))
        });
        pieces.boxed()
    }

    /// Plans a statement and runs it up to its first row.
    async fn start(
        &self,
        query: &SqlQuery,
        is_typed: bool,
        end: Instant,
    ) -> Result<(Option<RecordBatch>, SendableRecordBatchStream), QueryError> {
        let failed = |error| self.failure(error, query);
        let is_long = query.sql.len() > LONG_TEXT_BYTES;
        let statement = threads::compute(is_long, || guard::check(&query.sql))?;
        let session = session::for_queries(self.limits.memory_bytes, cores()).map_err(failed)?;
        let mut state = Box::new(session.state());
        let tables = state.resolve_table_references(&statement).map_err(failed)?;
        // A statement that does not read `events` works while the hot tier is unavailable.
        let mut pinned = None;
        if tables.iter().any(|table| table.table() == "events") {
            let events = Events::pin(&query.tenant, None, &self.hot, self.lake.as_deref()).await?;
            pinned.clone_from(&events.pinned);
            session
                .register_table("events", Arc::new(events))
                .map_err(failed)?;
        }
        if let Some(lake) = &self.lake
            && pinned.is_none()
            && tables.iter().any(|table| table.table() == EVENTS_AT)
        {
            pinned = Some(lake.view(&query.tenant).await?);
        }
        let past = EventsAt {
            tenant: query.tenant.clone(),
            hot: Arc::clone(&self.hot),
            pinned,
        };
        state.register_udtf(EVENTS_AT, Arc::new(past));

        let plan = threads::compute_async(is_long, Box::pin(state.statement_to_plan(statement)))
            .await
            .map_err(failed)?;
        let read_only = SQLOptions::new()
            .with_allow_ddl(false)
            .with_allow_dml(false)
            .with_allow_statements(false);
        read_only.verify_plan(&plan).map_err(failed)?;
        let bound = params::bind(DataFrame::new(*state, plan), &query.params)?;
        let declared = Arc::clone(bound.schema().inner());
        let rows = if self.shows_storage {
            Box::pin(search::execute(bound, end)).await
        } else {
            Box::pin(explain::execute(bound, end)).await
        };
        let mut rows = rows.map_err(failed)?;
        if is_typed {
            rows = time_units::as_declared(&declared, rows)
                .await
                .map_err(failed)?;
        }
        loop {
            match rows.try_next().await.map_err(failed)? {
                Some(batch) if batch.num_rows() == 0 => {}
                first => return Ok((first, rows)),
            }
        }
    }

    fn failure(&self, error: DataFusionError, query: &SqlQuery) -> QueryError {
        QueryError::classify(&error, self.limits.memory_bytes, &query.sql)
    }
}

/// The part of a query that runs on the query threads.
struct Producer<T> {
    engine: Engine,
    queue: mpsc::Sender<T>,
    encode: Box<dyn FnMut(Piece, Reservation) -> Result<T, QueryError> + Send>,
    is_typed: bool,
    slot: Option<OwnedSemaphorePermit>,
}

impl<T> Producer<T> {
    async fn run(mut self, query: SqlQuery, end: Instant) -> Result<(), QueryError> {
        let mut memory = self
            .engine
            .memory
            .reserve(
                Purpose::Query,
                query.sql.len() + params::bytes(&query.params),
            )
            .await?;
        self.slot = Some(self.engine.admit().await?);
        memory
            .grow(SESSION_BYTES + syntax::planning_bytes(&query.sql))
            .await?;
        let mut attempts = Attempts::begin();
        let (mut next, mut rows) = loop {
            match Box::pin(self.engine.start(&query, self.is_typed, end)).await {
                Err(error) if attempts.should_retry(&error) => {}
                started => break started?,
            }
        };
        Scope::current().forbid_restart();
        self.send(Piece::Begin(rows.schema()), 0).await?;
        let (mut row_count, limit) = (0, self.engine.limits.rows_max);
        while let Some(batch) = next {
            row_count += batch.num_rows() as u64;
            if row_count > limit {
                return Err(QueryError::TooManyRows { limit });
            }
            self.send_rows(batch).await?;
            next = rows
                .try_next()
                .await
                .map_err(|error| self.engine.failure(error, &query))?;
        }
        drop(rows);
        self.send(Piece::End, 0).await
    }

    async fn send_rows(&mut self, batch: RecordBatch) -> Result<(), QueryError> {
        // JSON repeats the name of a column for each value.
        let columns = batch.schema_ref().fields().iter().zip(batch.columns());
        let present = columns.filter(|(_, values)| values.null_count() < values.len());
        let name_bytes: usize = present.map(|(field, _)| field.name().len()).sum();
        let mut pending = vec![batch];
        while let Some(batch) = pending.pop() {
            let rows = batch.num_rows();
            let bytes = width::of_batch(&batch) + rows * name_bytes;
            if bytes > PIECE_BYTES && rows > 1 {
                pending.extend([
                    batch.slice(rows / 2, rows - rows / 2),
                    batch.slice(0, rows / 2),
                ]);
            } else if rows > 0 {
                // Escaping makes a text up to six times as long.
                let factor = if bytes > PIECE_BYTES { 6 } else { 2 };
                self.send(Piece::Rows(compact(batch)?), factor * bytes)
                    .await?;
            }
        }
        Ok(())
    }

    async fn send(&mut self, piece: Piece, bytes: usize) -> Result<(), QueryError> {
        let is_last = matches!(piece, Piece::End);
        let memory = self.engine.memory.reserve(Purpose::Query, bytes).await?;
        let Err(TrySendError::Full(encoded)) = self.queue.try_send((self.encode)(piece, memory)?)
        else {
            return Ok(());
        };
        let mut sending = std::pin::pin!(self.queue.send(encoded));
        if tokio::time::timeout(SLOW_READER, &mut sending)
            .await
            .is_err()
        {
            self.slot = None;
            sending.await.map_err(QueryError::internal)?;
            if !is_last {
                self.slot = Arc::clone(&self.engine.slots).acquire_owned().await.ok();
            }
        }
        Ok(())
    }
}

/// A slice of string views refers to all buffers of its batch, and Arrow IPC would send them all.
fn compact(batch: RecordBatch) -> Result<RecordBatch, QueryError> {
    if batch
        .columns()
        .iter()
        .all(|column| column.as_string_view_opt().is_none())
    {
        return Ok(batch);
    }
    let columns = batch
        .columns()
        .iter()
        .map(|column| match column.as_string_view_opt() {
            Some(views) => Arc::new(views.gc()) as ArrayRef,
            None => Arc::clone(column),
        });
    RecordBatch::try_new(batch.schema(), columns.collect()).map_err(QueryError::internal)
}
