//! SQL statements, under the limits of the node's engine.

use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use watershed_access::{Caller, Refusal};
use watershed_memory::request;
use watershed_query::{
    Description, Encoder, Engine, Param, QueryError, SqlQuery, batch_bytes, postgres,
};
use watershed_supervision::boxed;

use crate::Service;
use crate::failure::Failures;
use crate::hot_tier::stale;

/// An encoded result. Each piece counts against the memory budget until it is dropped.
pub type Pieces = BoxStream<'static, Result<Bytes, Refusal>>;

/// A statement to run.
#[derive(Clone, Debug, Default)]
pub struct Statement {
    /// One statement that only reads.
    pub sql: String,
    /// Values for `$1`, `$2`, …
    pub params: Vec<Param>,
    /// A deadline that is shorter than the node's.
    pub deadline: Option<Duration>,
    /// Reads without a quorum; recent events may be missing.
    pub allow_stale: bool,
}

/// A result as Arrow batches.
pub struct Rows {
    pub schema: SchemaRef,
    /// Ends with an error when a limit is reached.
    pub batches: BoxStream<'static, Result<RecordBatch, Refusal>>,
}

impl Rows {
    fn of(
        result: Result<watershed_query::Rows, QueryError>,
        caller: &Caller,
    ) -> Result<Self, Refusal> {
        let failures = Failures::of(caller);
        let failed = move |error| failures.query(&error);
        let rows = result.map_err(failed)?;
        let adopt = |batch: &RecordBatch| request::adopt(batch_bytes(batch));
        Ok(Self {
            schema: rows.schema,
            batches: rows.batches.inspect_ok(adopt).map_err(failed).boxed(),
        })
    }
}

/// A statement that is valid, and its types. It holds no resources, and is planned again each time it runs.
#[derive(Clone, Debug)]
pub struct Prepared {
    sql: String,
    description: Description,
}

impl Prepared {
    /// The columns of the result, and the types of the parameters.
    #[must_use]
    pub fn describe(&self) -> &Description {
        &self.description
    }

    /// The statement with values for its parameters.
    #[must_use]
    pub fn bind(&self, params: Vec<Param>) -> Statement {
        Statement {
            sql: self.sql.clone(),
            params,
            ..Statement::default()
        }
    }
}

impl Service {
    /// The same service, for one statement of a PostgreSQL client.
    #[must_use]
    pub fn for_postgres(&self, session: postgres::Session) -> Self {
        self.with_engine(self.engine.for_postgres(session))
    }

    /// Checks and plans a statement without running it.
    #[boxed]
    pub async fn prepare(&self, caller: &Caller, sql: String) -> Result<Prepared, Refusal> {
        let tenant = self.reader(caller).await?;
        let described = self.engine.describe(&tenant, &sql).await;
        let description = described.map_err(|error| Failures::of(caller).query(&error))?;
        Ok(Prepared { sql, description })
    }

    /// Runs a statement.
    #[boxed]
    pub async fn execute(&self, caller: &Caller, statement: Statement) -> Result<Rows, Refusal> {
        let (engine, query) = self.bind(caller, statement).await?;
        Rows::of(engine.rows(query).await, caller)
    }

    /// Runs a statement, and encodes its result on the query threads.
    #[boxed]
    pub async fn execute_encoded(
        &self,
        caller: &Caller,
        statement: Statement,
        encoder: Box<dyn Encoder>,
    ) -> Result<Pieces, Refusal> {
        let (engine, query) = self.bind(caller, statement).await?;
        let failures = Failures::of(caller);
        let failed = move |error| failures.query(&error);
        let pieces = engine.sql_encoded(query, encoder).await.map_err(failed)?;
        Ok(pieces.map_err(failed).boxed())
    }

    async fn bind(
        &self,
        caller: &Caller,
        statement: Statement,
    ) -> Result<(Engine, SqlQuery), Refusal> {
        let query = SqlQuery {
            tenant: self.reader(caller).await?,
            sql: statement.sql,
            params: statement.params,
            deadline: statement.deadline,
        };
        let engine = stale::engine(&self.engine, &self.parts.node, statement.allow_stale);
        Ok((engine.showing_storage(caller.is_operator()), query))
    }
}
