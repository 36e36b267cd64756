//! The rounds of the two jobs that delete rows.
//!
//! A deletion cleans the dead letters first, so that no later replay brings rows back. It then catches up
//! with the lake. For the last few files it holds up archiving, so that its record in the shards' logs
//! covers exactly the events that are archived. Every step can be repeated.

use std::sync::Arc;

use prost::Message as _;
use ractor::rpc::CallResult;
use watershed_lake::{DeleteFilter, Progress, Round};
use watershed_schema::DeletedRows;
use watershed_schema::proto::{PeerDeleteFilter, UpkeepStep};

use super::job::Job;
use super::work::{Failed, Next, Work};
use crate::archiver::{ArchiverMessage, STOPPING};

/// Matching rows may keep arriving, so a job catches up with archiving only this often.
const CATCH_UPS_MAX: u32 = 3;

impl Work {
    pub(super) async fn retain(&self, round: &Round<'_>, job: &mut Job) -> Result<Next, Failed> {
        if let Some(rule) = &self.maintenance.retention
            && self.maintenance.retention_interval.is_some()
        {
            // A policy that lengthens a retention stops a run that is under way.
            let view = self.control.fresh().await.map_err(Failed::Control)?;
            let is_first = job.run.started_us.is_none();
            let now_us = self.control.clock().trusted_us()?;
            let now_us = now_us.min(*job.run.started_us.get_or_insert(now_us));
            let filter = rule
                .too_old(&view, now_us, is_first)
                .map_err(Failed::Hook)?;
            if filter != job.run.filter {
                (job.run.filter, job.run.progress) = (filter, Progress::default());
            }
        }
        let before = job.run.total.files_removed;
        let has_more = self.sweep(round, job).await? && job.run.caught_up < CATCH_UPS_MAX;
        // A round that failed may have deleted rows, too.
        if job.run.total.files_removed > before || job.record.failures > 0 {
            for shard in self.shards.all() {
                let recorded = shard.record_lake_change().await;
                recorded.map_err(|error| Failed::Erasure(shard.id(), error))?;
            }
        }
        Ok(Next::more_if(has_more))
    }

    /// Reads the request of a deletion that an earlier committer has stored.
    pub(super) async fn read_request(&self, job: &mut Job) -> Result<(), Failed> {
        if job.rows.is_none() {
            let stored = self.lake.stored_deletion(&job.record.id).await?;
            job.rows = stored
                .map(PeerDeleteFilter::decode)
                .transpose()?
                .map(Arc::new);
        }
        Ok(())
    }

    pub(super) async fn delete(&self, round: &Round<'_>, job: &mut Job) -> Result<Next, Failed> {
        if job.run.filter.is_none() || job.is_cancelled {
            self.count_earlier_rounds(job).await?;
        }
        self.read_request(job).await?;
        let Some(rows) = job.rows.clone() else {
            tracing::warn!(
                tenant = job.record.tenant,
                "a recorded deletion has no request in the lake: repeat it unless it was reported as done"
            );
            return Ok(Next::Done);
        };
        if job.is_cancelled {
            return self.end_cancelled(job, &rows).await;
        }
        if job.run.filter.is_none() {
            job.run.dead_letters = self.clean_dead_letters(&rows).await?;
            job.run.progress = Progress::of_deletion(&job.record.id);
            job.run.filter = Some(DeleteFilter::Tenant {
                ns: rows.tenant.clone(),
                rows: DeletedRows::of(&rows),
            });
            watershed_supervision::hold("deletion::after_dead_letters").await;
        }
        self.sweep(round, job).await?;
        if job.record.files_left > 0 || job.run.caught_up < CATCH_UPS_MAX - 1 {
            return Ok(Next::More);
        }
        let turn = self.shared.commits.lock().await;
        let last_step = Box::pin(async {
            while self
                .sweep(
                    &Round {
                        commits: None,
                        ..*round
                    },
                    job,
                )
                .await?
            {}
            watershed_supervision::fail_point!("deletion::before_erasure");
            self.erase(&rows).await
        });
        tokio::time::timeout(round.deadline, last_step)
            .await
            .unwrap_or(Err(Failed::Deadline))?;
        drop(turn);
        watershed_supervision::fail_point!("deletion::after_erasure");
        if let Some(step) = &self.maintenance.deletion_step {
            step.erase(&self.objects, &rows)
                .await
                .map_err(Failed::Hook)?;
        }
        if let Some(step) = (job.run.dead_letters.iter()).find(|step| !step.failed.is_empty()) {
            return Err(Failed::DeadLetters(step.failed.clone()));
        }
        job.record.undeleted = self.lake.remove_deletion(&job.record.id).await?;
        watershed_supervision::hold("deletion::before_end").await;
        Ok(Next::Done)
    }

    /// The lake has also the commit after which a committer ended before it changed the record.
    async fn count_earlier_rounds(&self, Job { run, record, .. }: &mut Job) -> Result<(), Failed> {
        let (done, total) = (self.lake.deleted_by(&record.id).await?, &mut run.total);
        record.rows_removed = record.rows_removed.max(done.rows);
        total.rows_removed = record.rows_removed;
        total.files_removed = total.files_removed.max(done.files_before as u64);
        total.files_added = total.files_added.max(done.files_after as u64);
        total.bytes_removed = total.bytes_removed.max(done.bytes_before);
        total.bytes_added = total.bytes_added.max(done.bytes_after);
        Ok(())
    }

    /// Completes the deletion of the rows that have left the lake or a dead letter, and removes no others.
    async fn end_cancelled(&self, job: &mut Job, rows: &PeerDeleteFilter) -> Result<Next, Failed> {
        let turn = self.shared.commits.lock().await;
        self.erase(rows).await?;
        drop(turn);
        if let Some(step) = &self.maintenance.deletion_step {
            let ended = if job.record.rows_removed > 0 {
                step.erase(&self.objects, rows)
            } else {
                step.release(&self.objects, rows)
            };
            ended.await.map_err(Failed::Hook)?;
        }
        job.record.undeleted = self.lake.remove_deletion(&job.record.id).await?;
        Ok(Next::Done)
    }

    /// Runs a round in the lake. Returns whether it found work.
    async fn sweep(
        &self,
        round: &Round<'_>,
        Job { run, record, .. }: &mut Job,
    ) -> Result<bool, Failed> {
        let Some(filter) = &run.filter else {
            return Ok(false);
        };
        let done = self
            .lake
            .delete_in(round, filter, &mut run.progress)
            .await?;
        record.files_left = run.progress.files_left() as u64;
        run.caught_up += u32::from(record.files_left == 0);
        let Some(done) = done else {
            return Ok(false);
        };
        metrics::counter!("watershed_lake_rows_deleted_total").increment(done.rows);
        record.rows_removed += done.rows;
        run.total.rows_removed += done.rows;
        run.total.files_removed += done.files_before as u64;
        run.total.files_added += done.files_after as u64;
        run.total.bytes_removed += done.bytes_before;
        run.total.bytes_added += done.bytes_after;
        Ok(true)
    }

    async fn clean_dead_letters(
        &self,
        rows: &Arc<PeerDeleteFilter>,
    ) -> Result<Vec<UpkeepStep>, Failed> {
        let message = |reply| ArchiverMessage::Forget(Arc::clone(rows), reply);
        match self.archiver.call(message, None).await {
            Ok(CallResult::Success(steps)) => Ok(steps),
            _ => Err(Failed::DeadLetters(STOPPING.to_owned())),
        }
    }
}
