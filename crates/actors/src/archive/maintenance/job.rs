//! Runs one round of a maintenance job and reports its result.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use watershed_lake::{DeleteFilter, Lake, LakeError, Logged, OrphanRule, Workers};
use watershed_schema::proto::UpkeepStep;
use watershed_schema::{Epoch, Selection};

use super::{Next, Steps};
use crate::replica::ReadError;
use crate::shard::ShardHandle;
use crate::{Maintenance, now_us};

/// The interval of a job that is not scheduled; small enough to add to an `Instant`.
const NEVER: Duration = Duration::from_secs(365 * 24 * 3_600);

/// The most entries that one selection adds to a shard's log.
const ERASURES_MAX: usize = 64;

/// Kinds of maintenance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Job {
    Compaction,
    Expiry,
    Orphans {
        dry_run: bool,
    },
    /// Deletes rows that are past their retention.
    Retention,
    /// Deletes requested rows.
    Deletion(DeleteFilter),
}

impl Job {
    /// The scheduled jobs, most urgent first.
    pub(super) fn of(maintenance: &Maintenance) -> Vec<Self> {
        let all = [
            Self::Compaction,
            Self::Retention,
            Self::Expiry,
            Self::Orphans { dry_run: false },
        ];
        all.into_iter()
            .filter(|job| job.every(maintenance).is_some())
            .collect()
    }

    pub(super) fn as_str(&self) -> &'static str {
        match self {
            Self::Compaction => "compaction",
            Self::Expiry => "expiry",
            Self::Orphans { .. } => "orphans",
            Self::Retention => "retention",
            Self::Deletion(_) => "deletion",
        }
    }

    fn every(&self, maintenance: &Maintenance) -> Option<Duration> {
        match self {
            Self::Compaction => maintenance.compaction_interval,
            Self::Expiry => maintenance.expiry_interval,
            Self::Orphans { .. } => maintenance.orphan_interval,
            Self::Retention => maintenance.retention_interval,
            Self::Deletion(_) => None,
        }
    }

    pub(super) fn interval(&self, maintenance: &Maintenance) -> Duration {
        self.every(maintenance).unwrap_or(NEVER).min(NEVER)
    }

    /// Whether a concurrent commit would make the round fail.
    pub(super) fn writes_files(&self) -> bool {
        match self {
            Self::Compaction | Self::Retention | Self::Deletion(_) => true,
            Self::Expiry | Self::Orphans { .. } => false,
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum Failed {
    #[error(transparent)]
    Lake(#[from] LakeError),
    #[error("reading the staged files: {0}")]
    Logs(#[from] ReadError),
    #[error("shard {0}: {1}: streams may still deliver the deleted rows; repeat the deletion")]
    Erasure(watershed_schema::ShardId, watershed_cluster::GroupError),
}

/// The context of a round.
pub(super) struct Work {
    pub(super) lake: Arc<Lake>,
    pub(super) workers: Arc<Workers>,
    pub(super) shards: Vec<ShardHandle>,
    pub(super) maintenance: Arc<Maintenance>,
    pub(super) epoch: Epoch,
    pub(super) steps: Option<Steps>,
}

impl Work {
    /// Runs it once, unless it is `stopped`.
    pub(super) async fn run(self, job: &Job, stopped: oneshot::Receiver<()>) -> Next {
        let since = Instant::now();
        let done = tokio::select! {
            done = self.one(job) => done,
            _ = stopped => return Next::Again,
        };
        let took = since.elapsed();
        metrics::histogram!("watershed_upkeep_seconds", "job" => job.as_str()).record(took);
        let (next, step) = match done {
            Ok(Some((next, step))) => {
                log(job, &step, took);
                (next, step)
            }
            Ok(None) => (Next::Later, UpkeepStep::default()),
            Err(error) => {
                metrics::counter!("watershed_upkeep_failures_total", "job" => job.as_str())
                    .increment(1);
                tracing::warn!(job = job.as_str(), %error, "maintenance failed and will be retried");
                (
                    Next::Retry,
                    UpkeepStep {
                        failed: error.to_string(),
                        ..UpkeepStep::default()
                    },
                )
            }
        };
        if let Some(steps) = &self.steps {
            let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
            // The client may have disconnected, or its queue may be full.
            drop(steps.try_send(UpkeepStep {
                job: job.as_str().to_owned(),
                micros,
                ..step
            }));
        }
        next
    }

    async fn one(&self, job: &Job) -> Result<Option<(Next, UpkeepStep)>, Failed> {
        let (next, step) = match job {
            Job::Compaction => return self.compact().await,
            Job::Expiry => (Next::Later, self.expire().await?),
            Job::Orphans { dry_run } => (Next::Later, self.remove_orphans(*dry_run).await?),
            Job::Retention => (
                Next::Now,
                self.delete(&self.maintenance.too_old(now_us())).await?,
            ),
            Job::Deletion(delete_filter) => (Next::Now, self.delete(delete_filter).await?),
        };
        Ok(step.map(|step| (next, step)))
    }

    /// Files that are committed after a round wait for the next interval, or the job would never end.
    async fn compact(&self) -> Result<Option<(Next, UpkeepStep)>, Failed> {
        let Some(done) = self
            .lake
            .compact_on(&self.workers, &self.maintenance.compaction, self.epoch)
            .await?
        else {
            return Ok(None);
        };
        metrics::counter!("watershed_compaction_rounds_total").increment(1);
        metrics::counter!("watershed_compaction_files_replaced_total")
            .increment(count(done.files_before));
        metrics::counter!("watershed_compaction_files_written_total")
            .increment(count(done.files_after));
        metrics::counter!("watershed_compaction_bytes_replaced_total").increment(done.bytes_before);
        metrics::counter!("watershed_compaction_bytes_written_total").increment(done.bytes_after);
        let step = UpkeepStep {
            files_removed: count(done.files_before),
            files_added: count(done.files_after),
            bytes_removed: done.bytes_before,
            bytes_added: done.bytes_after,
            ..UpkeepStep::default()
        };
        let next = if done.has_more {
            Next::Now
        } else {
            Next::Later
        };
        Ok(Some((next, step)))
    }

    async fn expire(&self) -> Result<Option<UpkeepStep>, Failed> {
        // A node of an earlier release may have written files since this one started.
        if let Err(error) = self.lake.repair_statistics().await {
            tracing::warn!(%error, "cannot repair column bounds, retrying with the next snapshot expiry");
        }
        let done = self
            .lake
            .expire(&self.maintenance.snapshots, self.epoch)
            .await;
        // Orphans may have deleted rows too. A requested expiry is followed by their removal anyway.
        if self.steps.is_none()
            && self.maintenance.orphan_interval.is_some()
            && self.lake.is_erasing().await?
        {
            self.remove_orphans(false).await?;
        }
        let Some(done) = done? else {
            return Ok(None);
        };
        metrics::counter!("watershed_snapshots_expired_total").increment(count(done.snapshots));
        metrics::counter!("watershed_expired_files_deleted_total").increment(count(done.files));
        let (snapshots_removed, files_removed) = (count(done.snapshots), count(done.files));
        Ok(Some(UpkeepStep {
            snapshots_removed,
            files_removed,
            ..UpkeepStep::default()
        }))
    }

    /// Records a finished deletion in the shards' logs. Commits wait for this round, so it covers
    /// exactly the events that are archived now.
    async fn erase(&self, delete_filter: &DeleteFilter) -> Result<(), Failed> {
        let DeleteFilter::Tenant { ns, rows } = delete_filter else {
            return Ok(());
        };
        // Shards remember ids by actor. Without one, they forget all of the tenant's archived events.
        let actors = match rows {
            Selection::All | Selection::Workflow(_) => vec![None],
            Selection::Anonymous(ids, _) if ids.len() > ERASURES_MAX => vec![None],
            // The person's other selections follow.
            Selection::Replays(..) => Vec::new(),
            _ => rows.values().into_iter().map(Some).collect(),
        };
        let mut result = Ok(());
        for shard in &self.shards {
            for actor in &actors {
                if let Err(error) = shard.erase(ns, *actor).await {
                    result = result.and(Err(Failed::Erasure(shard.id(), error)));
                    break;
                }
            }
        }
        result
    }

    async fn delete(&self, delete_filter: &DeleteFilter) -> Result<Option<UpkeepStep>, Failed> {
        let Some(done) = self
            .lake
            .delete(delete_filter, &self.maintenance.compaction, self.epoch)
            .await?
        else {
            return self.erase(delete_filter).await.map(|()| None);
        };
        metrics::counter!("watershed_lake_rows_deleted_total").increment(done.rows);
        Ok(Some(UpkeepStep {
            rows_removed: done.rows,
            files_removed: count(done.files_before),
            files_added: count(done.files_after),
            bytes_removed: done.bytes_before,
            bytes_added: done.bytes_after,
            ..UpkeepStep::default()
        }))
    }

    async fn remove_orphans(&self, dry_run: bool) -> Result<Option<UpkeepStep>, Failed> {
        let mut logged = Logged::default();
        for shard in &self.shards {
            let (_, ranges) = shard.staged().await?;
            logged
                .files
                .extend(ranges.iter().flat_map(|range| range.files.all().cloned()));
            logged
                .dead_letters
                .extend_from_slice(&shard.dead_letters().await?);
        }
        let rule = OrphanRule {
            dry_run,
            ..self.maintenance.orphans
        };
        let found = self.lake.remove_orphans(&rule, &logged, self.epoch).await?;
        if found.files == 0 {
            return Ok(None);
        }
        let files_removed = count(found.files - found.files_left);
        if !dry_run {
            metrics::counter!("watershed_orphans_deleted_total").increment(files_removed);
        }
        Ok(Some(UpkeepStep {
            files_removed,
            bytes_removed: found.bytes,
            names: found.names,
            ..UpkeepStep::default()
        }))
    }
}

fn log(job: &Job, step: &UpkeepStep, took: Duration) {
    if matches!(job, Job::Orphans { dry_run: true }) {
        tracing::info!(
            job = job.as_str(),
            files_found = step.files_removed,
            bytes_found = step.bytes_removed,
            "maintenance dry run, no file was deleted"
        );
        return;
    }
    tracing::info!(
        job = job.as_str(),
        files_removed = step.files_removed,
        files_added = step.files_added,
        bytes_removed = step.bytes_removed,
        bytes_added = step.bytes_added,
        rows_removed = step.rows_removed,
        snapshots_removed = step.snapshots_removed,
        seconds = took.as_secs_f64(),
        "maintenance"
    );
}

fn count(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}
