//! Schedules the committer's maintenance of the lake: one round at a time, between commits, on its own
//! thread, so that the archiver keeps staging. A flush, a replay or a shutdown stops the round. A round
//! covers all tables in turn; one that fails does not hold up the others.
//!
//! Commits wait for a round that writes files, but not longer than its deadline: then it is ended, and what it has written
//! is left to the removal of orphans. The catalog's compare-and-swap guards the table in any case.

mod job;

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use watershed_lake::{Lake, Workers};
use watershed_schema::Epoch;
use watershed_schema::proto::UpkeepStep;

use crate::shard::ShardHandle;
use crate::{Maintenance, background};

pub(crate) use job::Job;

use job::Work;

/// Receives the steps of requested maintenance; closed when all are done.
pub(crate) type Steps = mpsc::Sender<UpkeepStep>;
/// Capacity of [`Steps`].
pub(super) const STEPS_MAX: usize = 64;

/// The rounds of a node, one at a time.
pub(super) struct Rounds {
    lake: Arc<Lake>,
    workers: Arc<Workers>,
    shards: Vec<ShardHandle>,
    maintenance: Arc<Maintenance>,
    due: Vec<(Job, Instant)>,
    /// Requested jobs, which run first.
    requested: VecDeque<(Job, Steps)>,
    running: Option<Round>,
    /// The commits since their number last made an expiry due.
    new_snapshots: usize,
}

struct Round {
    job: Job,
    steps: Option<Steps>,
    since: Instant,
    /// Dropped: the round ends.
    stop: oneshot::Sender<()>,
    done: JoinHandle<io::Result<Next>>,
}

/// The time of a job's next round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    /// There is more.
    Now,
    /// Nothing is left.
    Later,
    /// It failed.
    Retry,
    /// It was stopped before its end.
    Again,
}

impl Rounds {
    pub(super) fn new(
        lake: Arc<Lake>,
        workers: Workers,
        shards: Vec<ShardHandle>,
        maintenance: Maintenance,
    ) -> Self {
        // A node that is started every day looks for orphans, too.
        let due = |job: Job| {
            let first = Instant::now() + job.interval(&maintenance).min(FIRST_MAX);
            (job, first)
        };
        let due = Job::of(&maintenance).into_iter().map(due).collect();
        Self {
            lake,
            workers: Arc::new(workers),
            shards,
            maintenance: Arc::new(maintenance),
            due,
            requested: VecDeque::new(),
            running: None,
            new_snapshots: 0,
        }
    }

    /// Expires snapshots before their interval if they would exceed their limit by a quarter.
    pub(super) fn count_snapshots(&mut self, commits: usize) {
        self.new_snapshots += commits;
        if self.new_snapshots > self.maintenance.snapshots.count_max / 4 {
            self.new_snapshots = 0;
            self.postpone(&Job::Expiry, Next::Now);
        }
    }

    /// Queues a requested job, which runs before scheduled ones.
    pub(super) fn request(&mut self, job: Job, steps: Steps) {
        self.requested.push_back((job, steps));
    }

    /// Whether a client waits for a job.
    pub(super) fn is_requested(&self) -> bool {
        let running = self.running.as_ref();
        !self.requested.is_empty() || running.is_some_and(|round| round.steps.is_some())
    }

    /// Fails all requested jobs that have not started.
    pub(super) fn refuse_requested(&mut self, reason: &str) {
        for (job, steps) in self.requested.drain(..) {
            report_failure(&job, &steps, reason);
        }
    }

    /// Whether a round runs that commits wait for; one beyond its deadline is ended.
    pub(super) async fn hold_commits(&mut self) -> bool {
        let Some(round) = &self.running else {
            return false;
        };
        if round.done.is_finished() {
            self.end().await;
            return false;
        }
        if !round.job.writes_files() {
            return false;
        }
        if round.since.elapsed() < self.maintenance.deadline {
            return true;
        }
        let job = round.job.clone();
        metrics::counter!("watershed_upkeep_failures_total", "job" => job.as_str()).increment(1);
        tracing::warn!(job = job.as_str(), deadline = ?self.maintenance.deadline, "maintenance exceeded its deadline and was stopped");
        self.stop(Next::Retry).await;
        false
    }

    /// Ends the round that runs, if any, and waits for its end; it comes again.
    pub(super) async fn end(&mut self) {
        self.stop(Next::Again).await;
    }

    async fn stop(&mut self, unless_done: Next) {
        let Some(Round {
            job,
            steps,
            stop,
            done,
            ..
        }) = self.running.take()
        else {
            return;
        };
        drop(stop);
        let next = done
            .await
            .map_err(io::Error::other)
            .flatten()
            .unwrap_or_else(|error| {
                tracing::error!(job = job.as_str(), %error, "the maintenance thread failed");
                Next::Retry
            });
        let next = if next == Next::Again {
            unless_done
        } else {
            next
        };
        match steps {
            Some(steps) if matches!(next, Next::Now | Next::Again) => {
                self.requested.push_front((job, steps));
            }
            Some(steps) if next == Next::Retry && unless_done == Next::Retry => {
                report_failure(
                    &job,
                    &steps,
                    "it did not end, or took longer than upkeep_deadline",
                );
            }
            Some(_reported) => {}
            None => self.postpone(&job, next),
        }
    }

    fn postpone(&mut self, job: &Job, next: Next) {
        let wait = match next {
            Next::Now | Next::Again => Duration::ZERO,
            Next::Later => job.interval(&self.maintenance),
            Next::Retry => job.interval(&self.maintenance).min(RETRY_MAX),
        };
        let due = Instant::now() + wait;
        self.due
            .iter_mut()
            .filter(|(other, _)| other == job)
            .for_each(|(_, at)| *at = due);
    }

    /// Starts a requested job, or else the one that has been due for longest.
    pub(super) fn begin_if_due(&mut self, epoch: Epoch) {
        if self.running.is_some() {
            return;
        }
        let since = Instant::now();
        let due = || {
            self.due
                .iter()
                .filter(|(_, at)| *at <= since)
                .min_by_key(|(_, at)| *at)
                .map(|(job, _)| job.clone())
        };
        let requested = self
            .requested
            .pop_front()
            .map(|(job, steps)| (job, Some(steps)));
        let Some((job, steps)) = requested.or_else(|| Some((due()?, None))) else {
            return;
        };
        let work = Work {
            lake: Arc::clone(&self.lake),
            workers: Arc::clone(&self.workers),
            shards: self.shards.clone(),
            maintenance: Arc::clone(&self.maintenance),
            epoch,
            steps: steps.clone(),
        };
        let ((stop, stopped), runtime, of) = (
            oneshot::channel(),
            tokio::runtime::Handle::current(),
            job.clone(),
        );
        // Decoding and encoding Parquet is CPU work that no client waits for.
        let done = tokio::spawn(background::run("maintenance", move || {
            runtime.block_on(Box::pin(work.run(&of, stopped)))
        }));
        self.running = Some(Round {
            job,
            steps,
            since,
            stop,
            done,
        });
    }
}

/// The client may have disconnected.
fn report_failure(job: &Job, steps: &Steps, why: &str) {
    drop(steps.try_send(UpkeepStep {
        job: job.as_str().to_owned(),
        failed: why.to_owned(),
        ..UpkeepStep::default()
    }));
}

/// The longest time from the start to a job's first round.
pub(super) const FIRST_MAX: Duration = Duration::from_secs(600);
/// The longest time until a failed job is retried.
const RETRY_MAX: Duration = Duration::from_secs(300);
