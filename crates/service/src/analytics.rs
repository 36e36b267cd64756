//! Analytics and lookups. Cancelling also ends the work on the nodes that are read from.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _};
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};
use watershed_access::{Caller, Refusal};
use watershed_actors::now_us;
use watershed_query::{Engine, JsonPathsRequest, Lookup, Progress, QueryError};
use watershed_reports::{Analytics as _, Reader};
pub use watershed_schema::proto::analytics_request::Question;
pub use watershed_schema::proto::analytics_response::Said as Reply;
use watershed_schema::{TenantId, proto};
use watershed_supervision::boxed;

use crate::Service;
use crate::failure::Failures;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// A hint on the names of events is not worth a longer wait.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

impl Service {
    /// Runs an analytics request. The reply is of the same kind.
    #[boxed]
    pub async fn analyze(&self, caller: &Caller, request: &Question) -> Result<Reply, Refusal> {
        self.analysis(caller, request, true).await
    }

    /// A rule needs no `missing_events`: in its short window they are usual, and each lookup costs a scan.
    #[boxed]
    pub(crate) async fn analysis(
        &self,
        caller: &Caller,
        request: &Question,
        finds_missing: bool,
    ) -> Result<Reply, Refusal> {
        let tenant = self.reader(caller).await?;
        let reply = run(&self.engine, &tenant, request, finds_missing).await;
        reply.map_err(|error| Failures::of(caller).query(&error))
    }

    /// Like [`Service::analyze`], with progress reports before the result.
    #[boxed]
    pub async fn analyze_with_progress(
        &self,
        caller: &Caller,
        request: Question,
    ) -> Result<BoxStream<'static, Result<Reply, Refusal>>, Refusal> {
        let (tenant, failures) = (self.reader(caller).await?, Failures::of(caller));
        let (progress, began) = (Progress::default(), Instant::now());
        let engine = self.engine.watched(progress.clone());
        let result = Box::pin(async move { run(&engine, &tenant, &request, true).await });
        let mut ticks = interval_at(began + PROGRESS_INTERVAL, PROGRESS_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let replies = stream::unfold(Some((result, ticks, progress)), move |state| async move {
            let (mut result, mut ticks, progress) = state?;
            tokio::select! {
                biased;
                last = &mut result => return Some((last.map_err(|error| failures.query(&error)), None)),
                _ = ticks.tick() => {}
            }
            let report = proto::Progress {
                elapsed_ms: u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX),
                ..progress.so_far()
            };
            Some((Ok(Reply::Progress(report)), Some((result, ticks, progress))))
        });
        Ok(replies.boxed())
    }

    /// The paths that occur in the JSON columns of a time range.
    #[boxed]
    pub async fn paths(
        &self,
        caller: &Caller,
        range: JsonPathsRequest,
    ) -> Result<BTreeSet<String>, Refusal> {
        let tenant = self.reader(caller).await?;
        let paths = self.engine.json_paths(tenant, range).await;
        paths.map_err(|error| Failures::of(caller).query(&error))
    }

    /// All events of a trace or a session, as an encoded `GetTraceResponse`.
    #[boxed]
    pub async fn lookup(&self, caller: &Caller, kind: Lookup, id: &str) -> Result<Bytes, Refusal> {
        let tenant = self.reader(caller).await?;
        let events = self.engine.lookup(&tenant, kind, id).await;
        events.map_err(|error| Failures::of(caller).query(&error))
    }
}

async fn run(
    engine: &Engine,
    tenant: &TenantId,
    request: &Question,
    finds_missing: bool,
) -> Result<Reply, QueryError> {
    let now_us = now_us();
    let mut reply = match request {
        Question::Track(track) => {
            Reply::Track(Box::pin(engine.track(tenant, track, now_us)).await?)
        }
        Question::Funnel(funnel) => {
            Reply::Funnel(Box::pin(engine.funnel(tenant, funnel, now_us)).await?)
        }
        Question::Cohort(cohort) => {
            Reply::Cohort(Box::pin(engine.cohort(tenant, cohort, now_us)).await?)
        }
        Question::Ratio(ratio) => {
            Reply::Ratio(Box::pin(engine.ratio(tenant, ratio, now_us)).await?)
        }
        Question::Sessions(sessions) => {
            Reply::Sessions(Box::pin(engine.sessions(tenant, sessions, now_us)).await?)
        }
        Question::Paths(paths) => {
            Reply::Paths(Box::pin(engine.paths(tenant, paths, now_us)).await?)
        }
        Question::Dropoff(dropoff) => {
            Reply::Dropoff(Box::pin(engine.dropoff(tenant, dropoff, now_us)).await?)
        }
    };
    if !finds_missing {
        return Ok(reply);
    }
    let reader = Reader::new(engine.clone(), tenant.clone());
    let lookup = reader.add_missing_events(request, &mut reply);
    if let Ok(Err(error)) = timeout(LOOKUP_TIMEOUT, lookup).await {
        tracing::debug!(%error, "the names of events were not looked up");
    }
    Ok(reply)
}
