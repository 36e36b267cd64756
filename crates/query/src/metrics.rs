//! PromQL over both tiers (`docs/metrics.md`). Rows are read directly, without a plan.
//!
//! A [`source`] is a file or a hot batch. Its cached index has the rows of each metric ([`groups`])
//! and of each series ([`index`]). [`reader`] finds the rows that a selector needs, [`load`] makes series of
//! them, and [`listing`] answers from the indexes. [`spans`] has the series that are computed.

mod columns;
mod evaluate;
pub(crate) mod function;
mod groups;
mod index;
mod listing;
mod load;
mod reader;
mod source;
mod spans;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use datafusion::execution::memory_pool::MemoryReservation;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use watershed_promql::{Answer, Labels, Matcher, Steps};
use watershed_schema::TenantId;
use watershed_series::{Cardinality, Exemplars, Metadata};

use crate::runtime::pool::QueryPool;
use crate::{Engine, QueryError};
use reader::Reader;

/// A PromQL query to run.
#[derive(Clone, Debug)]
pub struct PromQuery {
    /// The expression.
    pub text: String,
    /// The times at which it is evaluated.
    pub steps: Steps,
    /// The longest distance to the sample that a selector takes; five minutes by default.
    pub lookback_ms: Option<i64>,
    /// A deadline that is shorter than the engine's.
    pub deadline: Option<Duration>,
}

/// The series that a request for names, labels or descriptions is about.
#[derive(Clone, Debug)]
pub struct Listing {
    /// A series must satisfy all matchers of one selector. Without selectors, all series do.
    pub selectors: Vec<Vec<Matcher>>,
    /// The first millisecond.
    pub from_ms: i64,
    /// The last millisecond.
    pub to_ms: i64,
}

/// A result that counts against the memory budget until it is dropped.
#[derive(Debug)]
pub struct Charged<T> {
    /// The result.
    pub value: T,
    _memory: MemoryReservation,
}

impl<T> Charged<T> {
    /// The result. A closure that calls this owns the memory too.
    pub fn get(&self) -> &T {
        &self.value
    }
}

type Pending<T> = BoxFuture<'static, Result<Charged<T>, QueryError>>;

impl Engine {
    /// Evaluates PromQL.
    pub fn promql(&self, tenant: &TenantId, query: PromQuery) -> Pending<Answer> {
        let mut engine = self.clone();
        engine.limits.deadline =
            (query.deadline.unwrap_or(Duration::MAX)).min(self.limits.deadline);
        engine.read_metrics(tenant, move |reader| {
            evaluate::run(reader, query.clone()).boxed()
        })
    }

    /// The exemplars of the series that the query selects between its first and its last step.
    pub fn exemplars(&self, tenant: &TenantId, query: PromQuery) -> Pending<Exemplars> {
        self.read_metrics(tenant, move |reader| {
            evaluate::exemplars(reader, query.clone()).boxed()
        })
    }

    /// The labels of series.
    pub fn series(&self, tenant: &TenantId, of: Listing) -> Pending<BTreeSet<Labels>> {
        self.read_metrics(tenant, move |reader| {
            listing::series(reader, of.clone()).boxed()
        })
    }

    /// The values of a label, or without one the names of labels.
    pub fn labels(
        &self,
        tenant: &TenantId,
        of: Listing,
        label: Option<String>,
    ) -> Pending<BTreeSet<String>> {
        self.read_metrics(tenant, move |reader| {
            listing::labels(reader, of.clone(), label.clone()).boxed()
        })
    }

    /// The descriptions of metrics.
    pub fn metadata(
        &self,
        tenant: &TenantId,
        of: Listing,
    ) -> Pending<BTreeMap<String, BTreeSet<Metadata>>> {
        self.read_metrics(tenant, move |reader| {
            listing::metadata(reader, of.clone()).boxed()
        })
    }

    /// The `limit` metrics and labels with the most series.
    pub fn cardinality(
        &self,
        tenant: &TenantId,
        of: Listing,
        limit: usize,
    ) -> Pending<Cardinality> {
        self.read_metrics(tenant, move |reader| {
            listing::cardinality(reader, of.clone(), limit).boxed()
        })
    }

    fn read_metrics<T: Send + 'static>(
        &self,
        tenant: &TenantId,
        read: impl Fn(Arc<Reader>) -> Pending<T> + Send + Sync + 'static,
    ) -> Pending<T> {
        let tenant = tenant.clone();
        self.run_query(|engine| async move {
            let pool = Arc::new(QueryPool::new(engine.limits.memory_bytes));
            Reader::run(engine, tenant, pool, read).await
        })
    }
}
