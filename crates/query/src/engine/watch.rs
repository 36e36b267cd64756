//! Lets the client of any request follow its queries.

use super::Engine;
use crate::Progress;

tokio::task_local! {
    static WATCH: Watch;
}

/// The preferences of a request, for all queries that its task starts.
#[derive(Clone, Debug, Default)]
pub struct Watch {
    /// The sum of their reads.
    pub progress: Progress,
    /// Whether they may take as long as a query that spills.
    pub is_long: bool,
}

impl Watch {
    /// Runs the work of the request.
    pub fn enter<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        WATCH.scope(self, work)
    }
}

impl Engine {
    /// The same engine, with the preferences of the current request.
    #[must_use]
    pub fn for_request(&self) -> Self {
        let watched = WATCH.try_with(|watch| {
            let deadline = self.deadlines()[usize::from(watch.is_long)];
            self.watched(watch.progress.clone()).with_deadline(deadline)
        });
        watched.unwrap_or_else(|_| self.clone())
    }
}
