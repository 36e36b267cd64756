//! Runs the statements of reports for one tenant.

use std::ops::Deref;

use arrow::array::RecordBatch;
use arrow::json::ArrayWriter;
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use serde::de::DeserializeOwned;
use watershed_memory::request;
use watershed_query::{Engine, ErrorKind, QueryError, batch_bytes};
use watershed_schema::TenantId;
use watershed_schema::sql::Sql;

/// The reports of a tenant. Its creator has checked that the caller may read them.
#[derive(Clone)]
pub struct Reader {
    pub(crate) engine: Engine,
    pub(crate) tenant: TenantId,
}

/// The result of the first, or of the second if the first exceeds the memory.
pub(crate) async fn or_if_too_large<T, F: Future<Output = Result<T, QueryError>>>(
    first: F,
    second: F,
) -> Result<T, QueryError> {
    match Box::pin(first).await {
        Err(busy @ QueryError::Busy { .. }) => Err(busy),
        Err(error) if error.kind() == ErrorKind::ResourceExhausted => Box::pin(second).await,
        result => result,
    }
}

impl Reader {
    /// A reader within the limits of this engine.
    #[must_use]
    pub fn new(engine: Engine, tenant: TenantId) -> Self {
        Self { engine, tenant }
    }

    pub(crate) async fn batches(
        &self,
        sql: &str,
    ) -> Result<BoxStream<'static, Result<RecordBatch, QueryError>>, QueryError> {
        let rows = self.engine.sql(&self.tenant, sql, None).await?;
        let adopt = |batch: &RecordBatch| request::adopt(batch_bytes(batch));
        Ok(rows.batches.inspect_ok(adopt).boxed())
    }

    /// Runs a statement that packs its events into one value, or if that is too large, one that can spill.
    pub(crate) async fn select_packed<T: DeserializeOwned>(
        &self,
        packed: Sql,
        spilling: Sql,
    ) -> Result<Vec<T>, QueryError> {
        or_if_too_large(self.select(packed), self.select(spilling)).await
    }

    /// Runs a statement that limits its result, and reads each row as a struct.
    pub async fn select<T: DeserializeOwned>(
        &self,
        sql: impl Deref<Target = str>,
    ) -> Result<Vec<T>, QueryError> {
        let (mut batches, mut rows) = (self.batches(&sql).await?, Vec::new());
        while let Some(batch) = batches.try_next().await? {
            let mut json = ArrayWriter::new(Vec::new());
            let written = json.write(&batch).and_then(|()| json.finish());
            written.map_err(QueryError::internal)?;
            let read = serde_json::from_slice::<Vec<T>>(&json.into_inner());
            rows.extend(read.map_err(QueryError::internal)?);
        }
        Ok(rows)
    }
}
