//! The PromQL requests of the engine. `execution::metrics` reads their rows.

pub(crate) mod function;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use futures::future::BoxFuture;
use watershed_execution::metrics::{
    Backend, Listing, Pending, PromQuery, Reader, Statements, evaluate, listing,
};
use watershed_promql::{Answer, Labels};
use watershed_schema::TenantId;
use watershed_series::{Cardinality, Exemplars, Metadata};

use crate::computed::Needs;
use crate::plans::Plan;
use crate::runtime::cores;
use crate::runtime::pool::QueryPool;
use crate::scan::events::Events;
use crate::session::{self, Executable};
use crate::{Engine, QueryError};

impl Engine {
    /// Evaluates PromQL.
    pub fn promql(&self, tenant: &TenantId, query: PromQuery) -> Pending<Answer> {
        let mut engine = self.clone();
        engine.limits.deadline =
            (query.deadline.unwrap_or(Duration::MAX)).min(self.limits.deadline);
        engine.read_metrics(tenant, move |reader| evaluate::run(reader, query.clone()))
    }

    /// The exemplars of the series that the query selects between its first and its last step.
    pub fn exemplars(&self, tenant: &TenantId, query: PromQuery) -> Pending<Exemplars> {
        self.read_metrics(tenant, move |reader| {
            evaluate::exemplars(reader, query.clone())
        })
    }

    /// The labels of series.
    pub fn series(&self, tenant: &TenantId, of: Listing) -> Pending<BTreeSet<Labels>> {
        self.read_metrics(tenant, move |reader| listing::series(reader, of.clone()))
    }

    /// The values of a label, or without one the names of labels.
    pub fn labels(
        &self,
        tenant: &TenantId,
        of: Listing,
        label: Option<String>,
    ) -> Pending<BTreeSet<String>> {
        self.read_metrics(tenant, move |reader| {
            listing::labels(reader, of.clone(), label.clone())
        })
    }

    /// The descriptions of metrics.
    pub fn metadata(
        &self,
        tenant: &TenantId,
        of: Listing,
    ) -> Pending<BTreeMap<String, BTreeSet<Metadata>>> {
        self.read_metrics(tenant, move |reader| listing::metadata(reader, of.clone()))
    }

    /// The `limit` metrics and labels with the most series.
    pub fn cardinality(
        &self,
        tenant: &TenantId,
        of: Listing,
        limit: usize,
    ) -> Pending<Cardinality> {
        self.read_metrics(tenant, move |reader| {
            listing::cardinality(reader, of.clone(), limit)
        })
    }

    pub(crate) fn read_metrics<T: Send + 'static>(
        &self,
        tenant: &TenantId,
        read: impl Fn(Arc<Reader>) -> BoxFuture<'static, Result<T, QueryError>> + Send + Sync + 'static,
    ) -> BoxFuture<'static, Result<T, QueryError>> {
        let tenant = tenant.clone();
        self.run_query(|engine| async move {
            let pool = Arc::new(QueryPool::new(engine.limits.memory_bytes));
            Reader::run(engine.backend(), tenant, pool, read).await
        })
    }

    fn backend(self) -> Backend {
        Backend {
            hot: Arc::clone(&self.hot),
            lake: self.lake.clone(),
            series_cache: Arc::clone(&self.series_cache),
            frame: self.frame.clone(),
            memory_bytes: self.limits.memory_bytes,
            statements: Arc::new(self),
        }
    }
}

impl Statements for Engine {
    fn start<'a>(
        &'a self,
        events: Arc<Events>,
        sql: &'a str,
        adds_up: bool,
    ) -> BoxFuture<'a, Result<SendableRecordBatchStream, QueryError>> {
        Box::pin(async move {
            let memory_bytes = self.limits.memory_bytes;
            let failed = |error| QueryError::of(error, memory_bytes);
            let session = session::for_queries(memory_bytes, cores()).map_err(failed)?;
            let (tenant, needs) = (events.tenant.clone(), Needs::of(sql));
            let events = session.read_table(events).map_err(failed)?;
            let events = Box::pin(self.with_computed(&tenant, &needs, events, None)).await?;
            (session.register_table("events", events.into_view())).map_err(failed)?;
            let query = Box::pin(session.sql(sql)).await.map_err(failed)?;
            let mut query = Executable::of(query).await.map_err(failed)?;
            let is_partial = |node: &Plan| {
                (node.downcast_ref::<AggregateExec>())
                    .is_some_and(|it| *it.mode() == AggregateMode::Partial)
            };
            let mut nodes = std::iter::successors(Some(&query.plan), |node| node.children().pop());
            if let Some(partial) = nodes.find(|node| adds_up && is_partial(node)) {
                query.plan = Arc::new(CoalescePartitionsExec::new(Arc::clone(partial)));
            }
            self.execute_here(query).map_err(failed)
        })
    }
}
