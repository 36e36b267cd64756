//! Admits queries, starts them on the query threads, and ends them at their deadline.
//!
//! The deadline is watched on the caller's runtime, so the client gets its response on time even if
//! the work is slow to stop.

use std::any::Any;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use futures::TryFutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::task::AbortOnDropHandle;
use watershed_lake::LakeError;
use watershed_lake::storage::health;
use watershed_memory::{Purpose, request};

use super::Engine;
use crate::QueryError;
use crate::runtime::{Scope, threads};

/// The time that a query waits for one of the running queries to end.
const QUEUE_WAIT: Duration = Duration::from_secs(5);
/// The interval at which a queued query ends a running one while the lake is stalled.
const EVICTION_WAIT: Duration = Duration::from_secs(1);
/// The time that a query has to finish when the node shuts down.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// The result of any work. With one type, the tasks are compiled once and in this crate.
type Output = Box<dyn Any + Send>;
type Work = BoxFuture<'static, Result<Output, QueryError>>;

/// Work on the query threads. Dropping it cancels the work.
pub(crate) struct Running<T> {
    supervisor: AbortOnDropHandle<Result<Output, QueryError>>,
    pub(crate) scope: Arc<Scope>,
    output: PhantomData<fn() -> T>,
}

impl<T: 'static> Running<T> {
    pub(crate) async fn result(self) -> Result<T, QueryError> {
        let output = self.supervisor.await.map_err(QueryError::internal)??;
        Ok(*output
            .downcast()
            .expect("invariant: the work returns a `T`"))
    }
}

fn erased<T: Send + 'static>(
    work: impl Future<Output = Result<T, QueryError>> + Send + 'static,
) -> Work {
    Box::pin(work.map_ok(|output| Box::new(output) as Output))
}

struct CancelOnDrop<T> {
    task: JoinHandle<T>,
    scope: Arc<Scope>,
}

impl<T> Drop for CancelOnDrop<T> {
    fn drop(&mut self) {
        self.scope.cancel();
        self.task.abort();
    }
}

/// The time from which a deadline counts: now, or earlier if less is left of the current request's.
pub(crate) fn start_for(deadline: Duration) -> Instant {
    let (now, request) = (Instant::now(), request::Scope::current());
    let left = request.map_or(deadline, |it| it.deadline().saturating_sub(it.elapsed()));
    now.checked_sub(deadline.saturating_sub(left))
        .unwrap_or(now)
}

impl Engine {
    /// Starts `work`. It ends at the deadline, even if its result is never awaited.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        purpose: Purpose,
        deadline: Duration,
        work: impl Future<Output = Result<T, QueryError>> + Send + 'static,
    ) -> Running<T> {
        let (supervisor, scope) = self.supervise(purpose, deadline, erased(work));
        Running {
            supervisor,
            scope,
            output: PhantomData,
        }
    }

    fn supervise(
        &self,
        purpose: Purpose,
        deadline: Duration,
        work: Work,
    ) -> (AbortOnDropHandle<Result<Output, QueryError>>, Arc<Scope>) {
        let (start, spill_deadline) = (start_for(deadline), self.spill_deadline.max(deadline));
        let request = request::Scope::current();
        let scope = Scope::new(
            self.memory.clone(),
            purpose,
            self.limits.memory_bytes,
            self.overflow.clone(),
            self.switches.clone(),
        );
        let task = threads::runtime(purpose).spawn(Arc::clone(&scope).enter(work));
        let work = CancelOnDrop {
            task,
            scope: Arc::clone(&scope),
        };
        let (shutdown, eviction) = (self.shutdown.clone(), Arc::clone(&self.eviction));
        let supervisor = tokio::spawn(async move {
            let mut work = work;
            let shutting_down = async {
                shutdown.cancelled().await;
                sleep(SHUTDOWN_GRACE).await;
            };
            let expired = async {
                sleep_until(start + deadline).await;
                if !work.scope.uses_disk() {
                    return deadline;
                }
                if let Some(request) = &request {
                    request.extend(request.elapsed() + spill_deadline - deadline);
                }
                sleep_until(start + spill_deadline).await;
                spill_deadline
            };
            let result = tokio::select! {
                biased;
                deadline = expired => Err(QueryError::Deadline { ms: deadline.as_millis() }),
                () = shutting_down => Err(QueryError::ShuttingDown),
                result = &mut work.task => {
                    result.map_err(QueryError::internal)?.map_err(|error| work.scope.cause_of(error))
                }
                () = eviction.notified(), if purpose == Purpose::Query => Err(lake_unavailable()),
            };
            result.map_err(|error| {
                work.scope.reloads_after(&error);
                match error {
                    QueryError::Deadline { .. }
                    | QueryError::SearchIncomplete(_)
                    | QueryError::Busy { .. }
                        if health::is_failing() =>
                    {
                        lake_unavailable()
                    }
                    other => other,
                }
            })
        });
        (AbortOnDropHandle::new(supervisor), scope)
    }

    /// Runs a query whose result is returned in one piece.
    ///
    /// # Errors
    /// Those of `query`, or a limit that it exceeds.
    pub fn run_query<T, F>(
        &self,
        query: impl FnOnce(Self) -> F,
    ) -> BoxFuture<'static, Result<T, QueryError>>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, QueryError>> + Send + 'static,
    {
        let engine = self.for_request();
        let query: BoxFuture<'static, _> = Box::pin(query(engine.clone()));
        let deadline = engine.limits.deadline;
        let work = async move {
            let _slot = engine.admit().await?;
            query.await
        };
        Box::pin(self.spawn(Purpose::Query, deadline, work).result())
    }

    /// Runs one step of a subscription or live query that compiles or evaluates SQL. It has the
    /// deadline of a query, but does not wait for running queries.
    ///
    /// # Errors
    /// Those of `step`, or a limit that it exceeds.
    pub fn run_stream_step<T: Send + 'static>(
        &self,
        step: impl Future<Output = Result<T, QueryError>> + Send + 'static,
    ) -> BoxFuture<'_, Result<T, QueryError>> {
        Box::pin(async move {
            self.spawn(Purpose::Stream, self.limits.deadline, step)
                .result()
                .await
        })
    }

    /// Waits until fewer than the maximum number of queries are running.
    pub(crate) fn admit(&self) -> BoxFuture<'_, Result<OwnedSemaphorePermit, QueryError>> {
        Box::pin(async move {
            let mut slot = std::pin::pin!(Arc::clone(&self.slots).acquire_owned());
            for _ in 0..QUEUE_WAIT.as_secs() / EVICTION_WAIT.as_secs() {
                if let Ok(slot) = timeout(EVICTION_WAIT, &mut slot).await {
                    return slot.map_err(QueryError::internal);
                }
                if health::is_stalled() {
                    self.eviction.notify_one();
                }
            }
            Err(QueryError::Busy {
                limit: self.concurrency,
            })
        })
    }
}

fn lake_unavailable() -> QueryError {
    let reason = "its bucket or catalog refuses requests or does not respond; retry later, or read only the last minutes";
    LakeError::Unavailable(reason.to_owned()).into()
}
