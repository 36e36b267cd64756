//! Reports, for a caller. `watershed_reports` defines them.

use watershed_access::{Caller, Refusal};
use watershed_query::{QueryError, search_terms};
use watershed_reports::Reader;
use watershed_reports::sample::Sample;
use watershed_supervision::boxed;

use crate::failure::Failures;
use crate::{
    FacetsRequest, FacetsResponse, LogPatterns, Outliers, Persons, PersonsWanted, Selection,
    Service, SessionSummary, Unmatched, WebVitals,
};

impl Service {
    /// Runs a report over the caller's events.
    pub(crate) async fn report<T, F>(
        &self,
        caller: &Caller,
        run: impl FnOnce(Reader) -> F,
    ) -> Result<T, Refusal>
    where
        F: Future<Output = Result<T, QueryError>>,
    {
        let reader = Reader::new((*self.engine).clone(), self.reader(caller).await?);
        let report = Box::pin(run(reader)).await;
        report.map_err(|error| Failures::of(caller).query(&error))
    }

    /// The frequent values of fields.
    #[boxed]
    pub async fn facets(
        &self,
        caller: &Caller,
        request: &FacetsRequest,
    ) -> Result<FacetsResponse, Refusal> {
        self.report(caller, |reader| async move { reader.facets(request).await })
            .await
    }

    /// The number of events in each bucket of time.
    #[boxed]
    pub async fn histogram(
        &self,
        caller: &Caller,
        selection: &Selection,
        by: crate::HistogramKey,
        bucket_ms: i64,
    ) -> Result<Vec<crate::HistogramCell>, Refusal> {
        self.report(caller, |reader| async move {
            reader.histogram(selection, by, bucket_ms).await
        })
        .await
    }

    /// Tells why a search finds nothing among the events of a selection, as far as it finds that within `patience`.
    #[boxed]
    pub async fn unmatched(
        &self,
        caller: &Caller,
        within: &Selection,
        search: &str,
        patience: std::time::Duration,
    ) -> Result<Unmatched, Refusal> {
        self.report(caller, |reader| async move {
            for text in [search, &within.search] {
                search_terms(text, &[].into())?;
            }
            let mut known = Unmatched::default();
            let all = reader.unmatched(within, search, &mut known);
            // The answer is all that is known by then.
            tokio::time::timeout(patience, all).await.ok();
            Ok(known)
        })
        .await
    }

    /// The patterns of log messages.
    #[boxed]
    pub async fn log_patterns(
        &self,
        caller: &Caller,
        selection: &Selection,
        may_estimate: bool,
    ) -> Result<LogPatterns, Refusal> {
        self.report(caller, |reader| async move {
            reader.log_patterns(selection, may_estimate).await
        })
        .await
    }

    /// The values of the events that each of these texts selects after `WHERE`.
    #[boxed]
    pub async fn sample(&self, caller: &Caller, selections: &[String]) -> Result<Sample, Refusal> {
        self.report(
            caller,
            |reader| async move { reader.sample(selections).await },
        )
        .await
    }

    /// The fields that set the events of the search `chosen` apart.
    #[boxed]
    pub async fn outliers(
        &self,
        caller: &Caller,
        selection: &Selection,
        chosen: &str,
        may_estimate: bool,
    ) -> Result<Outliers, Refusal> {
        self.report(caller, |reader| async move {
            reader.outliers(selection, chosen, may_estimate).await
        })
        .await
    }

    /// The figures of web vitals, by a field and by time.
    #[boxed]
    pub async fn web_vitals(
        &self,
        caller: &Caller,
        selection: &Selection,
        by: Option<&str>,
        step_ms: Option<u32>,
    ) -> Result<WebVitals, Refusal> {
        self.report(caller, |reader| async move {
            reader.web_vitals(selection, by, step_ms).await
        })
        .await
    }

    /// The persons of a selection, or those that `who` finds.
    #[boxed]
    pub async fn persons(
        &self,
        caller: &Caller,
        selection: &Selection,
        wanted: &PersonsWanted,
    ) -> Result<Persons, Refusal> {
        self.report(caller, |reader| async move {
            reader.persons(selection, wanted).await
        })
        .await
    }

    /// The sessions with these ids, or else those of the selection; and whether there may be more.
    #[boxed]
    pub async fn sessions(
        &self,
        caller: &Caller,
        selection: &Selection,
        ids: Option<&[String]>,
    ) -> Result<(Vec<SessionSummary>, bool), Refusal> {
        let run = |reader: Reader| async move {
            match ids {
                Some(ids) => reader.sessions(ids).await.map(|all| (all, false)),
                None => reader.find_sessions(selection).await,
            }
        };
        self.report(caller, run).await
    }
}
