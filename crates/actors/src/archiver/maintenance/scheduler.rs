//! Decides which job has the next round, and keeps the records of the jobs.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use prost::Message as _;
use ractor::ActorRef;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use uuid::Uuid;
use watershed_lake::Workers;
use watershed_schema::Epoch;
use watershed_schema::proto::{PeerDeleteFilter, UpkeepStep};

use super::job::{Job, Kind, Run};
use super::work::{Failed, Next, UNDELETED_MAX, Work};
use super::{DELETION_CANCELLED, FIRST_MAX, Mandate, Request, Shared, Wanted};
use crate::archiver::check::LakeCheck;
use crate::archiver::merging::OtherNodes;
use crate::archiver::{ArchiverMessage, TICK};
use crate::common::background;
use crate::control::ControlHandle;
use crate::control::jobs;
use crate::control::objects::{ObjectError, ObjectLog};
use crate::{ClockDoubt, Maintenance};

/// The pause after a failed round doubles from the first to the second, or to the job's interval.
const RETRY_MIN: Duration = Duration::from_secs(2);
const RETRY_MAX: Duration = Duration::from_secs(3_600);
/// The same for a deletion.
const DELETION_RETRY_MAX: Duration = Duration::from_secs(300);
/// The unfinished deletions of one tenant, and of all.
const TENANT_DELETIONS_MAX: usize = 64;
const DELETIONS_MAX: usize = 256;
const REASON_CHARS_MAX: usize = 1_000;

/// The reason why a deletion did not start.
#[derive(Debug, thiserror::Error)]
enum NotStarted {
    #[error(
        "the deletion did not start: too many deletions are unfinished, limit {TENANT_DELETIONS_MAX} for a tenant and {DELETIONS_MAX} in all: put many ids into one"
    )]
    TooMany,
    #[error("{DELETION_CANCELLED}")]
    Cancelled,
    #[error("the deletion did not start: {0}")]
    Record(#[from] ObjectError),
    #[error("the deletion did not start: {0}")]
    Request(#[from] watershed_lake::LakeError),
}

/// A task of every node; it works while the node is the committer.
pub(crate) struct Scheduler {
    work: Arc<Work>,
    control: ControlHandle,
    started: Instant,
    /// The epoch for which the records were read.
    epoch: Option<Epoch>,
    /// Deletions are in the order of their requests.
    jobs: Vec<Job>,
    /// The ids of the last cancelled deletions, which a request that is resumed must not start again.
    cancelled: VecDeque<String>,
}

impl Scheduler {
    /// Makes schedulers. Each reads the records of the jobs, as after a change of committer.
    pub(in crate::archiver) fn starter(
        check: &LakeCheck,
        control: &ControlHandle,
        archiver: &ActorRef<ArchiverMessage>,
        shared: &Arc<Shared>,
        maintenance: &Maintenance,
    ) -> impl Fn() -> Self + use<> {
        let work = Arc::new(Work {
            control: control.clone(),
            objects: ObjectLog::new(control.clone()),
            lake: Arc::clone(&check.lake),
            workers: Workers::new(Arc::new(OtherNodes::new(control.clone(), maintenance))),
            shards: check.shards.clone(),
            archiver: archiver.clone(),
            shared: Arc::clone(shared),
            maintenance: maintenance.clone(),
        });
        let (control, started) = (control.clone(), Instant::now());
        move || Self {
            work: Arc::clone(&work),
            control: control.clone(),
            started,
            epoch: None,
            jobs: Vec::new(),
            cancelled: VecDeque::new(),
        }
    }

    /// Runs until the task is cancelled.
    pub(crate) async fn run(mut self) {
        loop {
            if !Box::pin(self.step()).await {
                timeout(TICK, self.work.shared.wake.notified()).await.ok();
            }
        }
    }

    /// Returns whether a round ran.
    async fn step(&mut self) -> bool {
        let shared = Arc::clone(&self.work.shared);
        let requests = || std::mem::take(&mut *shared.requests.lock());
        if !self.control.is_leader() {
            (self.epoch, self.jobs) = (None, Vec::new());
            drop(requests());
            return false;
        }
        let (mandate, epoch) = (shared.mandate.borrow().clone(), self.control.epoch());
        if let Mandate::Refuse(reason) = &mandate {
            for request in requests() {
                drop(
                    request
                        .reply
                        .send(vec![request.wanted.kind().failed(reason)]),
                );
            }
            for job in &mut self.jobs {
                job.reply(&[job.kind.failed(reason)]);
            }
        }
        if mandate != Mandate::Work(epoch)
            || self.epoch != Some(epoch) && !self.take_over(epoch).await
        {
            return false;
        }
        for request in requests() {
            self.accept(request).await;
        }
        // Snapshots expire before their interval if they would exceed their limit by a quarter.
        if shared.new_snapshots.load(Ordering::Relaxed)
            > self.work.maintenance.snapshots.count_max / 4
        {
            shared.new_snapshots.store(0, Ordering::Relaxed);
            self.regular(Kind::Expiry).due = Instant::now();
        }
        let doubt = self.control.clock().trusted_us().err();
        if let Some(ClockDoubt::Found(reason)) = &doubt {
            for job in self.jobs.iter_mut().filter(|job| job.kind.needs_clock()) {
                job.reply(&[job.kind.failed(reason)]);
            }
        }
        let Some(at) = self.next(doubt.is_none()) else {
            return false;
        };
        self.round(at, epoch).await;
        true
    }

    /// Schedules the regular jobs, and those of earlier committers at once.
    async fn take_over(&mut self, epoch: Epoch) -> bool {
        let Ok(view) = self.control.fresh().await else {
            return false;
        };
        (self.epoch, self.jobs) = (Some(epoch), Vec::new());
        for kind in Kind::REGULAR {
            // A node that is started every day looks for orphans, too.
            if let Some(interval) = kind.interval(&self.work.maintenance) {
                self.regular(kind).due = self.started + interval.min(FIRST_MAX);
            }
        }
        for record in jobs::all(&view) {
            let mut kinds = Kind::REGULAR.into_iter().chain([Kind::Deletion]);
            let Some(kind) = kinds.find(|kind| kind.as_str() == record.job) else {
                continue;
            };
            let mut job = Job {
                stored: Some(record.clone()),
                record,
                ..Job::new(kind)
            };
            if kind == Kind::Deletion {
                self.jobs.push(job);
            } else if kind.interval(&self.work.maintenance).is_some() {
                *self.regular(kind) = job;
            } else {
                // It was turned off.
                self.record(&mut job, false).await.ok();
            }
        }
        true
    }

    fn regular(&mut self, kind: Kind) -> &mut Job {
        let at = self.jobs.iter().position(|job| job.kind == kind);
        let at = at.unwrap_or_else(|| {
            self.jobs.push(Job::new(kind));
            self.jobs.len() - 1
        });
        &mut self.jobs[at]
    }

    async fn accept(&mut self, Request { wanted, reply }: Request) {
        match wanted {
            Wanted::Regular(kind) => {
                // The job starts again, to cover all that is there now.
                let job = self.regular(kind);
                job.run = Run {
                    total: std::mem::take(&mut job.run.total),
                    ..Run::default()
                };
                job.due = job.due.min(Instant::now());
                job.clients.push(reply);
            }
            Wanted::Delete(rows) => match Box::pin(self.deletion(rows)).await {
                Ok(job) => job.clients.push(reply),
                Err(error) => drop(reply.send(vec![Kind::Deletion.failed(&error.to_string())])),
            },
            Wanted::Cancel(_) => {
                let Some(job) = self.jobs.iter_mut().find(|job| wanted.cancels(&job.record)) else {
                    return drop(reply.send(Vec::new()));
                };
                (job.is_cancelled, job.due) = (true, job.due.min(Instant::now()));
                job.clients.push(reply);
                self.cancelled.push_front(job.record.id.clone());
                self.cancelled.truncate(DELETIONS_MAX);
            }
        }
    }

    /// The job with the request's id or with its rows, or else a new one.
    async fn deletion(&mut self, mut rows: PeerDeleteFilter) -> Result<&mut Job, NotStarted> {
        let (id, mut same) = (std::mem::take(&mut rows.id), None);
        if self.cancelled.contains(&id) {
            return Err(NotStarted::Cancelled);
        }
        for (at, job) in self.jobs.iter_mut().enumerate() {
            if job.record.tenant == rows.tenant && !job.is_cancelled {
                job.due = job.due.min(Instant::now());
                if job.record.id == id {
                    // The last committer may have ended before it stored the request.
                    job.rows = Some(Arc::new(rows.clone()));
                }
                // Its next round reports a failure.
                self.work.read_request(job).await.ok();
                same = same.or((job.rows.as_deref() == Some(&rows)).then_some(at));
            }
        }
        let at = same.unwrap_or(self.jobs.len());
        if same.is_none() {
            let job = self.store_deletion(id, rows).await?;
            self.jobs.push(job);
        }
        // There may be new dead letters.
        self.jobs[at].run.filter = None;
        Ok(&mut self.jobs[at])
    }

    /// The record comes first and goes last, so no request stays in the lake without one.
    async fn store_deletion(&self, id: String, rows: PeerDeleteFilter) -> Result<Job, NotStarted> {
        let all = self.jobs.iter().filter(|job| job.kind == Kind::Deletion);
        let of_tenant = all
            .clone()
            .filter(|job| job.record.tenant == rows.tenant)
            .count();
        if of_tenant >= TENANT_DELETIONS_MAX || all.count() >= DELETIONS_MAX {
            return Err(NotStarted::TooMany);
        }
        let mut job = Job::new(Kind::Deletion);
        let id = if id.is_empty() {
            Uuid::now_v7().to_string()
        } else {
            id
        };
        // The next committer orders the deletions by this time.
        let earlier = self
            .jobs
            .iter()
            .filter(|one| one.record.tenant == rows.tenant);
        let after = earlier.map(|one| one.record.started_us.saturating_add(1));
        job.record.started_us = after.fold(job.record.started_us, i64::max);
        (job.record.id, job.record.tenant) = (id, rows.tenant.clone());
        self.record(&mut job, true).await?;
        if job.stored.is_some()
            && let Err(error) = self
                .work
                .lake
                .store_deletion(&job.record.id, rows.encode_to_vec().into())
                .await
        {
            self.record(&mut job, false).await?;
            return Err(error.into());
        }
        watershed_supervision::hold("deletion::after_store").await;
        job.rows = Some(Arc::new(rows));
        Ok(job)
    }

    /// The job that has been due for longest. A tenant's deletions run in order, because an earlier one
    /// may have removed the links by which a later one would find the same rows.
    fn next(&self, trusts_clock: bool) -> Option<usize> {
        let is_ready = |at: &usize| {
            let (job, earlier) = (&self.jobs[*at], &self.jobs[..*at]);
            let is_behind = job.kind == Kind::Deletion
                && !job.is_cancelled
                && earlier
                    .iter()
                    .any(|one| one.record.tenant == job.record.tenant);
            job.due <= Instant::now() && !is_behind && (trusts_clock || !job.kind.needs_clock())
        };
        (0..self.jobs.len())
            .filter(is_ready)
            .min_by_key(|at| self.jobs[*at].due)
    }

    async fn round(&mut self, at: usize, epoch: Epoch) {
        let (mut job, since) = (self.jobs.remove(at), Instant::now());
        let (kind, work, control) = (job.kind, Arc::clone(&self.work), self.control.clone());
        let spare = Job {
            record: job.record.clone(),
            stored: job.stored.clone(),
            rows: job.rows.clone(),
            is_cancelled: job.is_cancelled,
            ..Job::new(kind)
        };
        let ((_running, dropped), runtime) =
            (oneshot::channel::<()>(), tokio::runtime::Handle::current());
        // Decoding and encoding Parquet is CPU work that no acknowledgement waits for.
        let done = background::run("maintenance", move || {
            let result = runtime.block_on(async {
                let _running = work.shared.running.lock().await;
                let revoked = async {
                    while control.is_leader()
                        && *work.shared.mandate.borrow() == Mandate::Work(epoch)
                        && (!kind.needs_clock() || control.clock().trusted_us().is_ok())
                    {
                        sleep(TICK).await;
                    }
                };
                let (record, may_cancel) = (job.record.clone(), !job.is_cancelled);
                tokio::select! {
                    biased;
                    _ = dropped => None,
                    () = revoked => None,
                    () = work.shared.cancelled(&record), if may_cancel => None,
                    result = work.round(&mut job, epoch) => Some(result),
                }
            });
            (
                job,
                result.map(|result| result.map_err(|error: Failed| error.to_string())),
            )
        });
        let (mut job, result) = done
            .await
            .unwrap_or_else(|error| (spare, Some(Err(format!("its thread failed: {error}")))));
        metrics::histogram!("watershed_upkeep_seconds", "job" => kind.as_str())
            .record(since.elapsed());
        job.run.total.micros += u64::try_from(since.elapsed().as_micros()).unwrap_or(0);
        let wait = match result {
            None => Some(Duration::ZERO),
            Some(Ok(Next::More)) => {
                // A failure stays reported until the job has reached its end.
                self.record(&mut job, true).await.ok();
                Some(Duration::ZERO)
            }
            Some(Ok(Next::Done)) => self.finish(&mut job).await,
            Some(Err(reason)) => self.fail(&mut job, reason).await,
        };
        if let Some(wait) = wait {
            job.due = Instant::now() + wait;
            self.jobs.insert(at, job);
        }
    }

    /// Returns the time until the job's next round, if it has one.
    async fn finish(&mut self, job: &mut Job) -> Option<Duration> {
        if let Err(error) = self.record(job, false).await {
            return self.fail(job, error.to_string()).await;
        }
        let undeleted = std::mem::replace(&mut job.record, Job::new(job.kind).record).undeleted;
        if !undeleted.is_empty() {
            let expiry = self.regular(Kind::Expiry);
            expiry.record.undeleted.extend(undeleted);
            expiry.record.undeleted.truncate(UNDELETED_MAX);
            expiry.due = Instant::now();
        }
        let failed = job.is_cancelled.then_some(DELETION_CANCELLED);
        end_run(job, failed.unwrap_or_default().to_owned());
        job.kind.interval(&self.work.maintenance)
    }

    /// The same after a failed round.
    async fn fail(&mut self, job: &mut Job, mut reason: String) -> Option<Duration> {
        metrics::counter!("watershed_upkeep_failures_total", "job" => job.kind.as_str())
            .increment(1);
        tracing::warn!(
            job = job.kind.as_str(),
            error = reason,
            "maintenance failed and will be retried"
        );
        job.record.failures = job.record.failures.saturating_add(1);
        job.record.failed = reason
            .replace(char::is_control, " ")
            .chars()
            .take(REASON_CHARS_MAX)
            .collect();
        let mut longest = job.kind.interval(&self.work.maintenance);
        if job.kind == Kind::Deletion {
            longest = Some(DELETION_RETRY_MAX);
            reason += "; the deletion is retried until it succeeds";
            for later in self
                .jobs
                .iter_mut()
                .filter(|one| one.record.tenant == job.record.tenant)
            {
                later.reply(&[job.kind.failed(&reason)]);
            }
        }
        self.record(job, longest.is_some()).await.ok();
        end_run(job, reason);
        let pause = RETRY_MIN.saturating_mul(2u32.saturating_pow(job.record.failures - 1));
        longest.map(|longest| pause.min(longest).min(RETRY_MAX))
    }

    /// Brings the job's record in the control log up to date.
    async fn record(&self, job: &mut Job, is_kept: bool) -> Result<(), ObjectError> {
        let wanted = is_kept.then(|| job.record.clone());
        if job.stored == wanted {
            return Ok(());
        }
        match jobs::write(&self.work.objects, &job.record, is_kept).await {
            Ok(()) => job.stored = wanted,
            // Beside nodes before release 0.1.2, jobs exist only in memory.
            Err(ObjectError::Upgrading(_)) => {}
            Err(error) => {
                tracing::warn!(job = job.kind.as_str(), %error, "cannot record the state of maintenance");
                // The outcome is unknown, so the next call writes in any case.
                job.stored = Some(Default::default());
                return Err(error);
            }
        }
        Ok(())
    }
}

/// Logs what the job has done, and reports it to its clients.
fn end_run(job: &mut Job, failed: String) {
    let Run {
        total,
        dead_letters,
        ..
    } = std::mem::take(&mut job.run);
    let step = UpkeepStep {
        job: job.kind.as_str().to_owned(),
        failed,
        ..total
    };
    if job.kind == (Kind::Orphans { dry_run: true }) {
        tracing::info!(
            job = step.job,
            files_found = step.files_removed,
            bytes_found = step.bytes_removed,
            "maintenance dry run, no file was deleted"
        );
    } else if step.files_removed + step.snapshots_removed > 0 {
        tracing::info!(
            job = step.job,
            files_removed = step.files_removed,
            files_added = step.files_added,
            bytes_removed = step.bytes_removed,
            bytes_added = step.bytes_added,
            rows_removed = step.rows_removed,
            snapshots_removed = step.snapshots_removed,
            seconds = Duration::from_micros(step.micros).as_secs_f64(),
            "maintenance"
        );
    }
    job.reply(&[vec![step], dead_letters].concat());
}
