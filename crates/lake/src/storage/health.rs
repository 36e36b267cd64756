//! Detects that the bucket or the catalog refuses reads or does not respond.
//!
//! Their clients retry for minutes, so an error comes too late for a query. Like the metrics, this
//! state belongs to the process.
//!
//! Each read counts its own wait, in ticks. One that gets no CPU misses them, so a busy node does
//! not blame the server.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::{self, MissedTickBehavior};

const TICK: Duration = Duration::from_millis(250);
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
    /// The wait of each read in progress, by its number.
    waiting: BTreeMap<u64, Duration>,
    succeeded: Option<Instant>,
    failed: Option<Instant>,
}

impl Reads {
    fn longest_wait(&self) -> Duration {
        self.waiting.values().max().copied().unwrap_or_default()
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
            waiting: BTreeMap::new(),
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
        let (wait, mut read) = (self.start(), pin!(read));
        let mut ticks = time::interval_at(time::Instant::now() + TICK, TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            tokio::select! {
                biased;
                result = &mut read => {
                    return result.inspect(|_| self.0.lock().succeeded = Some(Instant::now()));
                }
                _ = ticks.tick() => *self.0.lock().waiting.entry(wait.1).or_default() += TICK,
            }
        }
    }

    fn start(&self) -> Wait<'_> {
        let waiting = &mut self.0.lock().waiting;
        let number = waiting.last_key_value().map_or(0, |(last, _)| last + 1);
        waiting.insert(number, Duration::ZERO);
        Wait(self, number)
    }
}

struct Wait<'a>(&'a Server, u64);

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        let mut reads = self.0.0.lock();
        if reads.is_overdue() {
            reads.failed = Some(Instant::now());
        }
        reads.waiting.remove(&self.1);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn read_without_cpu_does_not_blame_the_server() {
        let server = Server::new();
        let mut read = Box::pin(server.watch(std::future::pending::<Result<(), ()>>()));
        for _ in 0..3 {
            assert!((&mut read).now_or_never().is_none());
            time::advance(WAIT_MAX).await;
            assert!(!server.0.lock().is_overdue());
        }
        assert!(time::timeout(STALL, &mut read).await.is_err());
        assert!(server.0.lock().is_stalled());
        drop(read);
        assert!(server.0.lock().failed.is_some());
    }
}
