//! Runs requests, and the evaluations of stored objects, each in a scope and on the request threads.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::Semaphore;
use tokio_util::task::AbortOnDropHandle;
use watershed_access::{Access, Refusal};
use watershed_memory::request::{self, Exceeded, Scope};
use watershed_query::{Watch, request_threads};

use crate::Service;

/// A change may have to wait for an election, however short the deadline of queries is.
const EDIT_DEADLINE_MIN: Duration = Duration::from_secs(30);
/// After its deadline, work fails with its own error. This is for work that waits for something else.
const GRACE: Duration = Duration::from_secs(12);

/// The places for computations that cannot be interrupted. Each has a thread while it runs.
pub(crate) struct Turns {
    compiling: Semaphore,
    pub(crate) replaying: Semaphore,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            compiling: Semaphore::new(2),
            replaying: Semaphore::new(4),
        }
    }
}

struct CancelOnDrop(Scope);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl Service {
    /// Runs all the work of a request that needs `access`, from reading its body to writing its
    /// response. Dropping the result cancels it.
    pub fn scoped<T: Send + 'static>(
        &self,
        access: Access,
        work: BoxFuture<'static, T>,
    ) -> BoxFuture<'static, Result<T, Refusal>> {
        let deadline = match (access, self.engine.deadlines()) {
            (Access::Edit, [deadline, _]) => deadline.max(EDIT_DEADLINE_MIN),
            (_, [deadline, _]) => deadline,
        };
        let scope = Scope::new(self.memory(), deadline);
        Box::pin(async move {
            let work = watershed_supervision::isolated("request", scope.clone().enter(work));
            let mut task = AbortOnDropHandle::new(request_threads().spawn(work));
            let _cancel = CancelOnDrop(scope.clone());
            // The deadline may be extended meanwhile.
            while let Some(left) = (scope.deadline() + GRACE).checked_sub(scope.elapsed()) {
                match tokio::time::timeout(left, &mut task).await {
                    Ok(Ok(Ok(done))) => return Ok(done?),
                    Ok(_) => {
                        let reason =
                            "the request failed on the server; the node's log has the cause";
                        return Err(Refusal::Internal(reason.to_owned()));
                    }
                    Err(_late) => {}
                }
            }
            Err(Exceeded::Deadline(scope.deadline()).into())
        })
    }

    /// Like [`Service::scoped`], for a request that reads and whose client follows it.
    pub fn watched<T: Send + 'static>(
        &self,
        watch: Watch,
        work: BoxFuture<'static, T>,
    ) -> BoxFuture<'static, Result<T, Refusal>> {
        let service = self.clone();
        let work = async move {
            if watch.is_long {
                service.allow_many_queries();
            }
            watch.enter(work).await
        };
        self.scoped(Access::Query, Box::pin(work))
    }

    /// Runs a step that may compile the regular expressions of one query, which can take a second.
    pub async fn compile<T>(&self, work: impl FnOnce() -> T) -> Result<T, Refusal> {
        let _turn = self.turns.compiling.acquire().await;
        request::check()?;
        Ok(request::compute(work))
    }

    /// Gives the current request the deadline of a query that spills, because it consists of many queries.
    pub(crate) fn allow_many_queries(&self) {
        if let Some(scope) = Scope::current() {
            scope.extend(self.engine.deadlines()[1]);
        }
    }
}

/// Writes JSON within the limits of the current request.
pub fn to_json_within_limits(value: &impl serde::Serialize) -> Result<Vec<u8>, Refusal> {
    let mut output = request::Output::default();
    match (serde_json::to_writer(&mut output, value), output.exceeded) {
        (Ok(()), _) => Ok(output.bytes),
        (_, Some(exceeded)) => Err(exceeded.into()),
        (Err(error), None) => Err(Refusal::Internal(error.to_string())),
    }
}
