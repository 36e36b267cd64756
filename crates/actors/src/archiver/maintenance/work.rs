//! One round of a job.

use std::sync::Arc;

use ractor::ActorRef;
use watershed_lake::{Lake, LakeError, Logged, OrphanRule, Round, Workers};
use watershed_schema::proto::UpkeepStep;
use watershed_schema::{Epoch, ShardId};

use super::Shared;
use super::job::{Job, Kind};
use crate::archiver::ArchiverMessage;
use crate::control::ControlHandle;
use crate::control::objects::ObjectLog;
use crate::control::shards::Shards;
use crate::shard::replica::ReadError;
use crate::{ClockDoubt, HookError, Maintenance};

/// The undeletable files that a record names. The others are left to orphan removal.
pub(super) const UNDELETED_MAX: usize = 64;

#[derive(Debug, thiserror::Error)]
pub(super) enum Failed {
    #[error(transparent)]
    Lake(#[from] LakeError),
    #[error("reading the staged files: {0}")]
    Logs(#[from] ReadError),
    #[error("shard {0}: {1}: nodes may still deliver the deleted rows")]
    Erasure(ShardId, watershed_cluster::GroupError),
    #[error(
        "files that may have deleted rows cannot be removed, such as {0}: the store must allow deleting them"
    )]
    Undeletable(String),
    #[error("{0}")]
    DeadLetters(String),
    #[error("{0}")]
    Hook(HookError),
    #[error("the stored request is damaged: {0}")]
    Request(#[from] prost::DecodeError),
    #[error("reading the policies: {0}")]
    Control(watershed_cluster::GroupError),
    #[error(transparent)]
    Clock(#[from] ClockDoubt),
    #[error("its last step took longer than lake.maintenance_deadline")]
    Deadline,
}

/// Whether a job needs another round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    More,
    Done,
}

impl Next {
    pub(super) fn more_if(has_more: bool) -> Self {
        if has_more { Self::More } else { Self::Done }
    }
}

/// The context of all rounds.
pub(super) struct Work {
    pub(super) control: ControlHandle,
    pub(super) objects: ObjectLog,
    pub(super) lake: Arc<Lake>,
    pub(super) workers: Workers,
    pub(super) shards: Shards,
    pub(super) archiver: ActorRef<ArchiverMessage>,
    pub(super) shared: Arc<Shared>,
    pub(super) maintenance: Maintenance,
}

impl Work {
    pub(super) async fn round(&self, job: &mut Job, epoch: Epoch) -> Result<Next, Failed> {
        let round = &Round {
            workers: &self.workers,
            limits: &self.maintenance.compaction,
            epoch,
            deadline: self.maintenance.deadline,
            commits: Some(&self.shared.commits),
        };
        match job.kind {
            Kind::Compaction => Box::pin(self.compact(round, job)).await,
            Kind::Expiry => Box::pin(self.expire(round, job)).await,
            Kind::Orphans { dry_run } => {
                Box::pin(self.remove_orphans(dry_run, epoch, &mut job.run.total)).await
            }
            Kind::Retention => Box::pin(self.retain(round, job)).await,
            Kind::Deletion => Box::pin(self.delete(round, job)).await,
        }
    }

    async fn compact(&self, round: &Round<'_>, job: &mut Job) -> Result<Next, Failed> {
        let Some(done) = self.lake.compact_in(round, &mut job.run.progress).await? else {
            return Ok(Next::Done);
        };
        metrics::counter!("watershed_compaction_rounds_total").increment(1);
        metrics::counter!("watershed_compaction_files_replaced_total")
            .increment(done.files_before as u64);
        metrics::counter!("watershed_compaction_files_written_total")
            .increment(done.files_after as u64);
        metrics::counter!("watershed_compaction_bytes_replaced_total").increment(done.bytes_before);
        metrics::counter!("watershed_compaction_bytes_written_total").increment(done.bytes_after);
        let total = &mut job.run.total;
        total.files_removed += done.files_before as u64;
        total.files_added += done.files_after as u64;
        total.bytes_removed += done.bytes_before;
        total.bytes_added += done.bytes_after;
        Ok(Next::more_if(done.has_more))
    }

    async fn expire(&self, round: &Round<'_>, job: &mut Job) -> Result<Next, Failed> {
        // A node of an earlier release may have written files since this one started.
        match self.lake.repair_some_statistics().await {
            Ok(0) => {}
            Ok(_) => return Ok(Next::More),
            Err(error) => {
                tracing::warn!(%error, "cannot repair column bounds, retrying with the next snapshot expiry");
            }
        }
        let undeleted = &mut job.record.undeleted;
        if !undeleted.is_empty() {
            *undeleted = self.lake.delete_again(undeleted).await?;
        }
        let now_ms = self.control.clock().trusted_us()? / 1_000;
        let done = self
            .lake
            .expire_in(round, &self.maintenance.snapshots, now_ms)
            .await;
        if let Ok(Some(done)) = &done {
            metrics::counter!("watershed_snapshots_expired_total").increment(done.snapshots as u64);
            metrics::counter!("watershed_expired_files_deleted_total").increment(done.files as u64);
            job.run.total.snapshots_removed += done.snapshots as u64;
            job.run.total.files_removed += done.files as u64;
            undeleted.extend_from_slice(&done.undeleted);
            undeleted.truncate(UNDELETED_MAX);
            if done.has_more && undeleted.is_empty() {
                return Ok(Next::More);
            }
        }
        if let Some(first) = undeleted.first() {
            return Err(Failed::Undeletable(first.clone()));
        }
        // Orphans may have deleted rows too. A requested expiry is followed by their removal anyway.
        if job.clients.is_empty()
            && self.maintenance.orphan_interval.is_some()
            && self.lake.is_erasure_due().await?
        {
            self.remove_orphans(false, round.epoch, &mut job.run.total)
                .await?;
        }
        done?;
        Ok(Next::Done)
    }

    async fn remove_orphans(
        &self,
        dry_run: bool,
        epoch: Epoch,
        total: &mut UpkeepStep,
    ) -> Result<Next, Failed> {
        let mut logged = Logged::default();
        for shard in self.shards.all() {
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
        if !dry_run {
            // The files of a folder are dated by this machine.
            self.control.clock().trusted_us()?;
        }
        let found = self.lake.remove_orphans(&rule, &logged, epoch).await?;
        let files_removed = (found.files - found.files_left) as u64;
        if !dry_run {
            metrics::counter!("watershed_orphans_deleted_total").increment(files_removed);
        }
        total.files_removed += files_removed;
        total.bytes_removed += found.bytes;
        total.names = found.names;
        if found.files_left > 0 {
            return Err(Failed::Undeletable(
                "those that `watershed lake maintain --dry-run` lists".to_owned(),
            ));
        }
        Ok(Next::Done)
    }
}
