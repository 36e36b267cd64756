//! SQL queries. A result arrives as an Arrow IPC stream that is split at arbitrary bytes.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use arrow::buffer::Buffer;
use arrow::ipc::reader::StreamDecoder;
use arrow::record_batch::RecordBatch;
use futures::{Stream, TryStreamExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use watershed_schema::proto;

use crate::error::was_closed;
use crate::{Client, Error, decode, params};

impl Client {
    /// Runs SQL and deserializes each row: into a struct by column name, into a tuple by position,
    /// or into a plain value if there is one column. JSON columns read as text or as structs, and
    /// times as RFC 3339 text or `SystemTime`. `params` is a tuple of the values for `$1`, `$2`, …,
    /// or a struct or map of those for `$name`. A value that is a list fills `IN ($1)`.
    ///
    /// # Errors
    /// [`Error::Status`] when the server refuses the statement; [`Error::Result`] names the row and
    /// column that do not fit `T`.
    pub async fn query_as<T: DeserializeOwned>(
        &self,
        sql: &str,
        params: impl Serialize,
    ) -> Result<Vec<T>, Error> {
        let mut batches = self.query_stream_with(sql, params).await?;
        let mut rows = Vec::new();
        while let Some(batch) = batches.try_next().await? {
            decode::rows(&batch, &mut rows)?;
        }
        Ok(rows)
    }

    /// Runs SQL and collects the result as Arrow batches.
    ///
    /// # Errors
    /// [`Error::Status`] when the server refuses the statement, [`Error::Result`] for a damaged
    /// response.
    pub async fn query(&self, sql: &str) -> Result<Vec<RecordBatch>, Error> {
        self.query_stream(sql).await?.try_collect().await
    }

    /// Runs SQL and yields Arrow batches as they arrive.
    ///
    /// # Errors
    /// [`Error::Status`] when the server refuses the statement.
    pub async fn query_stream(&self, sql: &str) -> Result<QueryStream, Error> {
        self.query_stream_with(sql, ()).await
    }

    /// Like [`Self::query_stream`], with parameters as in [`Self::query_as`].
    ///
    /// # Errors
    /// [`Error::Status`] when the statement or a parameter is invalid.
    pub async fn query_stream_with(
        &self,
        sql: &str,
        params: impl Serialize,
    ) -> Result<QueryStream, Error> {
        self.start_query(sql, params, false).await
    }

    /// Like [`Self::query_stream_with`], but needs no quorum: recent events may be missing.
    ///
    /// # Errors
    /// [`Error::Status`] when the statement or a parameter is invalid.
    pub async fn query_stream_stale(
        &self,
        sql: &str,
        params: impl Serialize,
    ) -> Result<QueryStream, Error> {
        self.start_query(sql, params, true).await
    }

    async fn start_query(
        &self,
        sql: &str,
        params: impl Serialize,
        allow_stale: bool,
    ) -> Result<QueryStream, Error> {
        let params = serde_json::to_value(params).map_err(|error| error.to_string());
        let (sql, params_json) = params
            .and_then(|params| params::bind(sql, params))
            .map_err(|error| {
                Error::local(tonic::Status::invalid_argument(format!("params: {error}")))
            })?;
        let request = proto::SqlRequest {
            sql,
            params_json,
            allow_stale,
            ..Default::default()
        };
        let started = match self.query_service().sql(request.clone()).await {
            // A runtime that was blocked or frozen has not seen that the node closed the connection.
            Err(status) if was_closed(&status) => self.query_service().sql(request).await,
            first => first,
        };
        Ok(QueryStream::new(started?.into_inner()))
    }
}

/// Record batches of one statement.
#[derive(Debug)]
pub struct QueryStream {
    pieces: tonic::Streaming<proto::SqlResponse>,
    decoder: StreamDecoder,
    ready: VecDeque<RecordBatch>,
    ended: bool,
}

impl QueryStream {
    pub(crate) fn new(pieces: tonic::Streaming<proto::SqlResponse>) -> Self {
        Self {
            pieces,
            decoder: StreamDecoder::new(),
            ready: VecDeque::new(),
            ended: false,
        }
    }

    /// Returns the result's columns, once the first batch or the end has arrived.
    #[must_use]
    pub fn schema(&self) -> Option<arrow::datatypes::SchemaRef> {
        self.decoder.schema()
    }

    fn receive(&mut self, piece: proto::SqlResponse) -> Result<(), Error> {
        let mut buffer = Buffer::from(piece.arrow_ipc);
        while !buffer.is_empty() {
            self.ready.extend(self.decoder.decode(&mut buffer)?);
        }
        Ok(())
    }

    fn end(&mut self, result: Result<(), Error>) -> Option<Result<RecordBatch, Error>> {
        self.ended = true;
        result.err().map(Err)
    }
}

impl Stream for QueryStream {
    type Item = Result<RecordBatch, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(batch) = self.ready.pop_front() {
                return Poll::Ready(Some(Ok(batch)));
            }
            if self.ended {
                return Poll::Ready(None);
            }
            let taken = match ready!(Pin::new(&mut self.pieces).poll_next(context)) {
                Some(Ok(piece)) => self.receive(piece),
                Some(Err(status)) => Err(status.into()),
                None => {
                    let finished = self.decoder.finish().map_err(Error::from);
                    return Poll::Ready(self.end(finished));
                }
            };
            if taken.is_err() {
                return Poll::Ready(self.end(taken));
            }
        }
    }
}
