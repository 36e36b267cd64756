//! Runs a request and streams its result.
//!
//! Planning, execution and encoding happen on the query threads. The result leaves them in small
//! pieces through a queue of one piece, so a client that does not read stops the query. Until the
//! first row, a query can still start again, and its error is returned in place of a result.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::execution::SendableRecordBatchStream;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;
use watershed_memory::{Purpose, Reservation};

use super::request::Request;
use super::{explain, framing, params};
use crate::engine::start_for;
use crate::runtime::{Attempts, Scope, width};
use crate::semantics::time_units;
use crate::{Engine, QueryError};

/// The size of the rows in one piece of a result, unless a single row is larger.
const PIECE_BYTES: usize = 1 << 20;
/// A query that waits longer for its client lets another query run meanwhile.
const SLOW_READER: Duration = Duration::from_millis(100);

pub(super) enum Piece {
    Begin(SchemaRef),
    Rows(RecordBatch),
    End,
}

/// Starts a request. If `is_typed`, times get the units that the statement declares.
pub(super) fn start<T: Send + 'static>(
    request: Request,
    is_typed: bool,
    encode: impl FnMut(Piece, Reservation) -> Result<T, QueryError> + Send + 'static,
) -> BoxStream<'static, Result<T, QueryError>> {
    let (engine, deadline) = (request.engine.clone(), request.deadline);
    let (queue, pieces) = mpsc::channel(1);
    let producer = Producer {
        engine: engine.clone(),
        queue,
        encode: Box::new(encode),
        is_typed,
        slot: None,
    };
    let running = engine.spawn(
        Purpose::Query,
        deadline,
        producer.run(request, start_for(deadline) + deadline),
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

/// Plans a request and runs it up to its first row.
async fn first_rows(
    request: &Request,
    is_typed: bool,
    end: Instant,
) -> Result<(Option<RecordBatch>, SendableRecordBatchStream), QueryError> {
    let failed = |error| request.failure(error);
    let planned = Box::pin(request.plan()).await?;
    let bound = match &request.engine.frame {
        Some(frame) => framing::apply(planned, frame).map_err(failed)?,
        None => params::bind(planned, &request.params)?,
    };
    let declared = Arc::clone(bound.schema().inner());
    let mut rows = Box::pin(explain::execute(request, bound, end)).await?;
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

/// The part of a query that runs on the query threads.
struct Producer<T> {
    engine: Engine,
    queue: mpsc::Sender<T>,
    encode: Box<dyn FnMut(Piece, Reservation) -> Result<T, QueryError> + Send>,
    is_typed: bool,
    slot: Option<OwnedSemaphorePermit>,
}

impl<T> Producer<T> {
    async fn run(mut self, request: Request, end: Instant) -> Result<(), QueryError> {
        let (slot, _memory) = request.admit().await?;
        self.slot = Some(slot);
        let mut attempts = Attempts::begin();
        let (mut next, mut rows) = loop {
            match Box::pin(first_rows(&request, self.is_typed, end)).await {
                Err(QueryError::Links) if request.links.turn_off() => {}
                Err(error) if attempts.should_retry(&error) => {}
                started => break started?,
            }
        };
        Scope::current().allow_restart(false);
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
                .map_err(|error| request.failure(error))?;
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
                let batch = width::compact(batch).map_err(QueryError::internal)?;
                self.send(Piece::Rows(batch), factor * bytes).await?;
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
