//! Runs analytics requests for HTTP and gRPC, with or without progress reports.
//!
//! Dropping the future or stream cancels the work, on this node and on those that it reads from.

use std::pin::Pin;
use std::time::Duration;

use futures::stream::{self, Stream};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};
use watershed_actors::now_us;
use watershed_query::{Engine, Progress, QueryError};
use watershed_schema::TenantId;
pub(crate) use watershed_schema::proto::analytics_request::Question;
pub(crate) use watershed_schema::proto::analytics_response::Said as Reply;

use crate::refusal::Refusal;

/// The interval between progress reports.
const NEWS: Duration = Duration::from_millis(500);

/// The answer.
pub(crate) async fn answered(
    engine: &Engine,
    tenant: &TenantId,
    question: &Question,
) -> Result<Reply, Refusal> {
    let now_us = now_us();
    let answer: Result<Reply, QueryError> = match question {
        Question::Track(track) => Box::pin(engine.track(tenant, track, now_us))
            .await
            .map(Reply::Track),
        Question::Funnel(funnel) => Box::pin(engine.funnel(tenant, funnel, now_us))
            .await
            .map(Reply::Funnel),
        Question::Cohort(cohort) => Box::pin(engine.cohort(tenant, cohort, now_us))
            .await
            .map(Reply::Cohort),
        Question::Ratio(ratio) => Box::pin(engine.ratio(tenant, ratio, now_us))
            .await
            .map(Reply::Ratio),
    };
    Ok(answer?)
}

type Answer = Pin<Box<dyn Future<Output = Result<Reply, Refusal>> + Send>>;

/// An answer on its way.
struct RunningRequest {
    answer: Answer,
    progress: Progress,
    began: Instant,
    news: Interval,
}

/// Progress reports, then the result.
pub(crate) fn watched(
    engine: &Engine,
    tenant: TenantId,
    question: Question,
) -> impl Stream<Item = Result<Reply, Refusal>> + Send + 'static {
    let (progress, began) = (Progress::default(), Instant::now());
    let engine = engine.watched(progress.clone());
    let answer: Answer = Box::pin(async move { answered(&engine, &tenant, &question).await });
    let mut news = interval_at(began + NEWS, NEWS);
    news.set_missed_tick_behavior(MissedTickBehavior::Delay);
    stream::unfold(
        Some(RunningRequest {
            answer,
            progress,
            began,
            news,
        }),
        |request| async move {
            let mut request = request?;
            tokio::select! {
                biased;
                answer = &mut request.answer => Some((answer, None)),
                _ = request.news.tick() => Some((Ok(request.so_far()), Some(request))),
            }
        },
    )
}

impl RunningRequest {
    fn so_far(&self) -> Reply {
        let elapsed_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        Reply::Progress(watershed_schema::proto::Progress {
            elapsed_ms,
            ..self.progress.so_far()
        })
    }
}
