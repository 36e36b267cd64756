//! Detects that the bucket or the catalog refuses reads or does not respond.
//!
//! Their clients retry for minutes, so an error comes too late for a query. Like the metrics, this
//! state belongs to the process.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A server is stalled if reads have waited this long, and none has succeeded meanwhile.
const STALL: Duration = Duration::from_millis(1_500);
/// The wait at which a single read counts as a failure.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// The time for which a failure is remembered.
const FAILURE_AGE_MAX: Duration = Duration::from_secs(5);

pub(crate) static BUCKET: Server = Server::new();
pub(crate) static CATALOG: Server = Server::new();

/// Whether reads wait for a bucket or a catalog that serves none.
#[must_use]
pub fn is_stalled() -> bool {
    [&BUCKET, &CATALOG]
        .iter()
        .any(|server| server.0.lock().is_stalled())
}

/// Whether the lake is stalled, or has just failed to serve a read.
#[must_use]
pub fn is_failing() -> bool {
    [&BUCKET, &CATALOG].iter().any(|server| {
        let reads = server.0.lock();
        reads.is_overdue()
            || reads
                .failed
                .is_some_and(|at| at.elapsed() < FAILURE_AGE_MAX)
    })
}

pub(crate) struct Server(Mutex<Reads>);

struct Reads {
    /// The start of each read in progress, oldest first.
    waiting: Vec<Instant>,
    succeeded: Option<Instant>,
    failed: Option<Instant>,
}

impl Reads {
    fn longest_wait(&self) -> Duration {
        self.waiting
            .first()
            .map_or(Duration::ZERO, Instant::elapsed)
    }

    fn is_stalled(&self) -> bool {
        self.longest_wait() >= STALL && self.succeeded.is_none_or(|at| at.elapsed() >= STALL)
    }

    fn is_overdue(&self) -> bool {
        self.is_stalled() || self.longest_wait() >= WAIT_MAX
    }
}

impl Server {
    const fn new() -> Self {
        Self(Mutex::new(Reads {
            waiting: Vec::new(),
            succeeded: None,
            failed: None,
        }))
    }

    /// Records a failed attempt of a read.
    pub(crate) fn refused(&self) {
        self.0.lock().failed = Some(Instant::now());
    }

    /// Observes a read with all its attempts.
    pub(crate) async fn watch<T, E>(
        &self,
        read: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let start = Instant::now();
        self.0.lock().waiting.push(start);
        let _wait = Wait(self, start);
        read.await
            .inspect(|_| self.0.lock().succeeded = Some(Instant::now()))
    }
}

struct Wait<'a>(&'a Server, Instant);

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        let mut reads = self.0.0.lock();
        if reads.is_overdue() {
            reads.failed = Some(Instant::now());
        }
        if let Some(at) = reads.waiting.iter().position(|start| *start == self.1) {
            reads.waiting.remove(at);
        }
    }
}
