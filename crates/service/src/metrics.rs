//! PromQL, and the series, labels and descriptions of metrics.

use std::collections::{BTreeMap, BTreeSet};

use watershed_promql::{Answer, Labels};
use watershed_query::{Charged, Listing, PromQuery, QueryError};
use watershed_series::{Cardinality, Exemplars, Metadata};
use watershed_supervision::boxed;

use crate::failure::Failures;
use crate::{Caller, Refusal, Service};

type Outcome<T> = Result<Charged<T>, Refusal>;

/// A query that would fail again is a failed precondition, so that clients do not retry it.
fn refusal(caller: &Caller, error: &QueryError) -> Refusal {
    let refusal = Failures::of(caller).query(error);
    match error {
        QueryError::Evaluation(_) => Refusal::Precondition(refusal.to_string()),
        QueryError::TooManySeries { .. } | QueryError::Disk(_) | QueryError::Memory { .. } => {
            Refusal::Excessive(refusal.to_string())
        }
        _ => refusal,
    }
}

impl Service {
    /// Evaluates PromQL.
    #[boxed]
    pub async fn promql(&self, caller: &Caller, query: PromQuery) -> Outcome<Answer> {
        let answer = self.engine.promql(&self.reader(caller).await?, query);
        answer.await.map_err(|error| refusal(caller, &error))
    }

    /// The exemplars of the series that a query selects.
    #[boxed]
    pub async fn exemplars(&self, caller: &Caller, query: PromQuery) -> Outcome<Exemplars> {
        let found = self.engine.exemplars(&self.reader(caller).await?, query);
        found.await.map_err(|error| refusal(caller, &error))
    }

    /// The labels of series.
    #[boxed]
    pub async fn series(&self, caller: &Caller, of: Listing) -> Outcome<BTreeSet<Labels>> {
        let found = self.engine.series(&self.reader(caller).await?, of);
        found.await.map_err(|error| refusal(caller, &error))
    }

    /// The values of a label, or without one the names of labels.
    #[boxed]
    pub async fn labels(
        &self,
        caller: &Caller,
        of: Listing,
        label: Option<String>,
    ) -> Outcome<BTreeSet<String>> {
        let found = self.engine.labels(&self.reader(caller).await?, of, label);
        found.await.map_err(|error| refusal(caller, &error))
    }

    /// The descriptions of metrics.
    #[boxed]
    pub async fn metric_metadata(
        &self,
        caller: &Caller,
        of: Listing,
    ) -> Outcome<BTreeMap<String, BTreeSet<Metadata>>> {
        let found = self.engine.metadata(&self.reader(caller).await?, of);
        found.await.map_err(|error| refusal(caller, &error))
    }

    /// The `limit` metrics and labels with the most series.
    #[boxed]
    pub async fn cardinality(
        &self,
        caller: &Caller,
        of: Listing,
        limit: usize,
    ) -> Outcome<Cardinality> {
        let found = self
            .engine
            .cardinality(&self.reader(caller).await?, of, limit);
        found.await.map_err(|error| refusal(caller, &error))
    }
}
