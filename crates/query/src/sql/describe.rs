//! The columns and parameters of a statement, without running it.

use std::sync::Arc;

use arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::ScalarValue;
use datafusion::error::DataFusionError;
use datafusion::prelude::DataFrame;
use futures::future::BoxFuture;
use watershed_memory::Purpose;
use watershed_schema::TenantId;

use super::request::{Request, SqlQuery};
use super::{framing, opaque, params};
use crate::semantics::time_units;
use crate::session::Planner;
use crate::{Engine, QueryError, search};

/// The result and the parameters of a statement.
#[derive(Clone, Debug)]
pub struct Description {
    /// The columns of [`Engine::rows`], with two exceptions. A column that is computed from a
    /// parameter is described for a NULL of that parameter's type. A time column of nanoseconds
    /// arrives as microseconds if it has a year outside 1677 to 2262.
    pub columns: SchemaRef,
    /// The types of `$1`, `$2`, …; `None` where the statement does not determine one.
    pub params: Vec<Option<DataType>>,
}

impl Engine {
    /// Plans a statement under the limits of a query, and reads no rows.
    ///
    /// # Errors
    /// Those that [`Engine::rows`] returns before it reads.
    pub fn describe(
        &self,
        tenant: &TenantId,
        sql: &str,
    ) -> BoxFuture<'static, Result<Description, QueryError>> {
        let query = SqlQuery {
            tenant: tenant.clone(),
            sql: sql.to_owned(),
            params: Vec::new(),
            deadline: None,
        };
        let request = Request::sql(self, query);
        Box::pin(async move {
            let (engine, deadline) = (request.engine.clone(), request.deadline);
            engine
                .spawn(Purpose::Query, deadline, describe(request))
                .result()
                .await
        })
    }
}

async fn describe(request: Request) -> Result<Description, QueryError> {
    let _admitted = request.admit().await?;
    let mut query = Box::new(Box::pin(request.plan()).await?);
    if let Some(frame) = &request.engine.frame {
        *query = framing::apply(*query, frame).map_err(|error| request.failure(error))?;
    }
    let params = params::types(query.logical_plan())?;
    let with_unknown_as = |unknown: ScalarValue| {
        let nulls = params
            .iter()
            .map(|kind| kind.as_ref().map_or(unknown.clone(), params::null_for));
        Box::pin(columns(&query, nulls.collect()))
    };
    // As in PostgreSQL, a parameter of unknown type is a text, unless no text fits there.
    let mut columns = with_unknown_as(ScalarValue::Utf8(None)).await;
    if columns.is_err() && params.contains(&None) {
        columns = with_unknown_as(ScalarValue::Null).await;
    }
    Ok(Description {
        columns: columns.map_err(|error| request.failure(error))?,
        params,
    })
}

async fn columns(
    query: &DataFrame,
    values: Vec<ScalarValue>,
) -> Result<SchemaRef, DataFusionError> {
    let mut query = query.clone();
    if !values.is_empty() {
        query = query.with_param_values(values)?;
    }
    let declared = Arc::clone(query.schema().inner());
    let (planner, plan) = Planner::optimize(query)?;
    // A search has the logical plan's schema, in which fewer columns may be nullable.
    let computed = match search::Shape::of(&plan) {
        Some(_) => Arc::clone(plan.schema().inner()),
        None => planner
            .physical(&opaque::without_storage(plan)?)
            .await?
            .plan
            .schema(),
    };
    Ok(time_units::declared_schema(&declared, computed, &[]))
}
