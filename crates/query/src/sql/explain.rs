//! `EXPLAIN` and `EXPLAIN ANALYZE`.
//!
//! The plan that runs names the server's files, and its shape and metrics follow the rows of all
//! tenants in them. A tenant gets the plan over one opaque scan, and totals in place of metrics.
//!
//! A search shows the plan of its second step, whose input is one opaque stream for every caller,
//! and a row about its first step. Both depend on the statement alone.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use arrow::datatypes::SchemaRef;
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::{ExplainFormat, LogicalPlan};
use datafusion::physical_plan::displayable;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::prelude::DataFrame;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::Instant;
use watershed_schema::TenantId;

use super::opaque::without_storage;
use super::request::Request;
use crate::computed::{numbered, with_used_traits};
use crate::runtime::Scope;
use crate::search::{self, Shape};
use crate::session::{Executable, Planner};
use crate::{Engine, QueryError, optimization};

/// A row of the result: its kind and its text.
type Row = (&'static str, String);

/// Runs a statement. If it is an `EXPLAIN`, the result shows the storage only to operators.
pub(super) async fn execute(
    request: &Request,
    query: DataFrame,
    end: Instant,
) -> Result<SendableRecordBatchStream, QueryError> {
    let Request {
        engine,
        tenant,
        links,
        ..
    } = request;
    let failed = |error| request.failure(error);
    let rows = match query.logical_plan() {
        LogicalPlan::Explain(_) => {
            links.read_all(engine).await?;
            Box::pin(explain(request, query)).await
        }
        LogicalPlan::Analyze(_) => {
            links.read_all(engine).await?;
            Box::pin(analyze(request, query, end)).await
        }
        _ => {
            let (planner, plan) = Planner::optimize(query).map_err(failed)?;
            let plan = with_used_traits(plan).map_err(failed)?;
            let (plan, is_by_person) = Box::pin(numbered::apply(engine, plan))
                .await
                .map_err(failed)?;
            let plan = Box::pin(links.resolve(engine, &planner, plan)).await?;
            match is_by_person {
                // One thread keeps the order of persons, so an aggregate holds few of them at a time.
                true => {
                    let plan = Box::pin(planner.serial(&plan)).await.map_err(failed)?;
                    engine.execute(tenant, plan).await
                }
                false => Box::pin(search::execute(engine, tenant, planner, plan, end)).await,
            }
        }
    };
    rows.map_err(failed)
}

async fn explain(request: &Request, query: DataFrame) -> Result<SendableRecordBatchStream> {
    let search = first_step(query.clone())?;
    if request.engine.shows_storage && search.is_none() {
        let stages = stages(request, query.clone()).await?;
        let plans = Executable::of(query).await?.execute()?;
        return Ok(followed_by(plans, || {
            Vec::from_iter(stages.map(|text| ("stages", text)))
        }));
    }
    let plans = opaque(query, search.is_some()).await?.execute()?;
    Ok(followed_by(plans, || {
        Vec::from_iter(search.map(|text| ("search", text)))
    }))
}

/// The stages of an explained query, if it would run on several nodes.
async fn stages(request: &Request, query: DataFrame) -> Result<Option<String>> {
    if request.engine.distribution.is_none() {
        return Ok(None);
    }
    let (state, plan) = query.into_parts();
    let plan = Executable::of(DataFrame::new(state, plan.inputs()[0].clone())).await?;
    request.engine.explain_stages(&request.tenant, &plan)
}

async fn analyze(
    request: &Request,
    query: DataFrame,
    end: Instant,
) -> Result<SendableRecordBatchStream> {
    let schema = Arc::clone(query.schema().inner());
    let input = query.logical_plan().inputs()[0].clone();
    let input = DataFrame::new(query.clone().into_parts().0, input);
    let search = first_step(input.clone())?;
    let report = if request.engine.shows_storage && search.is_none() {
        Executable::of(query).await?.execute()?
    } else {
        let totals = Box::pin(totals(
            request.engine.clone(),
            request.tenant.clone(),
            input,
            end,
            search,
            Arc::clone(&schema),
        ));
        Box::pin(RecordBatchStreamAdapter::new(schema, stream::once(totals)))
    };
    if !request.engine.shows_storage {
        return Ok(report);
    }
    // Some of them apply only to files without other tenants.
    let applied = || optimization::list(&Scope::current().applied());
    Ok(followed_by(report, move || {
        vec![("Optimizations", applied())]
    }))
}

async fn totals(
    engine: Engine,
    tenant: TenantId,
    query: DataFrame,
    end: Instant,
    search: Option<String>,
    schema: SchemaRef,
) -> Result<RecordBatch> {
    let shown = opaque(query.clone(), search.is_some()).await?.plan;
    let (start, mut rows) = (Instant::now(), 0);
    let (planner, plan) = Planner::optimize(query)?;
    let mut batches = search::execute(&engine, &tenant, planner, plan, end).await?;
    while let Some(batch) = batches.try_next().await? {
        rows += batch.num_rows();
    }
    let mut report = vec![
        (
            "Plan with Metrics",
            displayable(shown.as_ref()).indent(false).to_string(),
        ),
        ("Output Rows", rows.to_string()),
        ("Duration", format!("{:?}", start.elapsed())),
    ];
    report.extend(search.map(|text| ("Search", text)));
    batch(schema, report)
}

/// The first step, if the query runs as a search or shows the physical plan of one that does.
fn first_step(query: DataFrame) -> Result<Option<String>> {
    let shape = match Planner::optimize(query)?.1 {
        LogicalPlan::Explain(explain) => {
            let is_physical = matches!(
                explain.explain_format,
                ExplainFormat::Indent | ExplainFormat::Tree
            );
            Shape::of(&explain.plan).filter(|_| is_physical)
        }
        plan => Shape::of(&plan),
    };
    Ok(shape.as_ref().map(Shape::to_string))
}

async fn opaque(query: DataFrame, is_search: bool) -> Result<Executable> {
    let (state, plan) = query.into_parts();
    let (planner, plan) = Planner::optimize(DataFrame::new(state, without_storage(plan)?))?;
    if is_search {
        planner.serial(&plan).await
    } else {
        planner.physical(&plan).await
    }
}

/// Adds rows that are computed when the others have ended.
fn followed_by(
    first: SendableRecordBatchStream,
    more: impl FnOnce() -> Vec<Row> + Send + 'static,
) -> SendableRecordBatchStream {
    let (schema, of_last) = (first.schema(), first.schema());
    let last = stream::once(async move { batch(of_last, more()) });
    Box::pin(RecordBatchStreamAdapter::new(schema, first.chain(last)))
}

fn batch(schema: SchemaRef, rows: Vec<Row>) -> Result<RecordBatch> {
    let (kinds, texts): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
    let columns = [StringArray::from(kinds), StringArray::from(texts)];
    let columns = columns.map(|column| Arc::new(column) as ArrayRef);
    Ok(RecordBatch::try_new(schema, columns.into())?)
}
