//! Describes and runs statements for one tenant.
//!
//! A statement passes through `syntax` (parser, complexity) and `guard` (read-only). From there,
//! `request` admits and plans it, and `results` runs it.

mod describe;
mod explain;
mod framing;
pub(crate) mod guard;
mod opaque;
mod params;
mod parquet_writer;
mod request;
mod results;
pub(crate) mod syntax;

use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use watershed_schema::TenantId;
use watershed_supervision::boxed;

use crate::{Engine, QueryError};
use request::Request;
use results::Piece;

pub use describe::Description;
pub use params::Param;
pub use parquet_writer::ParquetWriter;
pub use request::SqlQuery;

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

impl Engine {
    /// Runs a statement. Dropping the future or the result cancels it.
    ///
    /// # Errors
    /// Any error before the first row. Later ones end the stream.
    pub fn rows(&self, query: SqlQuery) -> BoxFuture<'static, Result<Rows, QueryError>> {
        Box::pin(batches(Request::sql(self, query)))
    }

    /// Like [`Engine::rows`], for a statement without parameters.
    ///
    /// # Errors
    /// Any error before the first row. Later ones end the stream.
    pub fn sql(
        &self,
        tenant: &TenantId,
        sql: &str,
        deadline: Option<Duration>,
    ) -> BoxFuture<'static, Result<Rows, QueryError>> {
        self.rows(SqlQuery {
            tenant: tenant.clone(),
            sql: sql.to_owned(),
            params: Vec::new(),
            deadline,
        })
    }

    /// Like [`Engine::rows`], with the result encoded. Each piece counts against the memory budget
    /// until it is dropped.
    ///
    /// # Errors
    /// Any error before the first row. Later ones end the stream.
    #[boxed]
    pub async fn sql_encoded(
        &self,
        query: SqlQuery,
        mut encoder: Box<dyn Encoder>,
    ) -> Result<BoxStream<'static, Result<Bytes, QueryError>>, QueryError> {
        let (request, is_typed) = (Request::sql(self, query), encoder.is_typed());
        let mut pieces = results::start(request, is_typed, move |piece, mut memory| {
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
    }
}

async fn batches(request: Request) -> Result<Rows, QueryError> {
    let mut pieces = results::start(request, true, |piece, _| Ok(piece));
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
}
