//! The rounds of the two jobs that delete rows.
//!
//! A deletion cleans the dead letters first, so that no later replay brings rows back. It then catches up
//! with the lake. For the last few files it holds up archiving, so that its record in the shards' logs
//! covers exactly the events that are archived. Every step can be repeated.

use std::sync::Arc;

use futures::future::join_all;
use prost::Message as _;
use ractor::rpc::CallResult;
use watershed_lake::{DeleteFilter, Progress, Round};
use watershed_schema::proto::{PeerDeleteFilter, UpkeepStep};
use watershed_schema::{Column, DeletedRows};

use super::job::Job;
use super::retention::too_old;
use super::work::{Failed, Next, Work};
use crate::archive::{ArchiverMessage, STOPPING, alert_states};
use crate::now_us;
use crate::shard::ShardHandle;

/// The most entries that a deletion adds to a shard's log: a user and 64 anonymous ids.
const ERASURES_MAX: usize = 65;
/// Matching rows may keep arriving, so a job catches up with archiving only this often.
const CATCH_UPS_MAX: u32 = 3;

impl Work {
    pub(super) async fn retain(&self, round: &Round<'_>, job: &mut Job) -> Result<Next, Failed> {
        if self.maintenance.retention_interval.is_some() {
            // A policy that lengthens a retention stops a run that is under way.
            let view = self.control.fresh().await.map_err(Failed::Control)?;
            let is_first = job.run.started_us.is_none();
            let now_us = *job.run.started_us.get_or_insert_with(now_us);
            let filter = too_old(&view, &self.maintenance.retention, now_us, is_first)?;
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

    pub(super) async fn delete(&self, round: &Round<'_>, job: &mut Job) -> Result<Next, Failed> {
        if job.rows.is_none() {
            let stored = self.lake.stored_deletion(&job.record.id).await?;
            job.rows = stored
                .map(PeerDeleteFilter::decode)
                .transpose()?
                .map(Arc::new);
        }
        let Some(rows) = job.rows.clone() else {
            tracing::warn!(
                tenant = job.record.tenant,
                "a recorded deletion has no request in the lake: repeat it unless it was reported as done"
            );
            return Ok(Next::Done);
        };
        if job.run.filter.is_none() {
            job.run.dead_letters = self.clean_dead_letters(&rows).await?;
            job.run.progress = Progress::of_deletion(&job.record.id);
            job.run.filter = Some(DeleteFilter::Tenant {
                ns: rows.tenant.clone(),
                rows: DeletedRows::of(&rows),
            });
            fail::fail_point!("deletion::after_dead_letters");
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
            fail::fail_point!("deletion::before_erasure");
            self.erase(&rows).await
        });
        tokio::time::timeout(round.deadline, last_step)
            .await
            .unwrap_or(Err(Failed::Deadline))?;
        drop(turn);
        fail::fail_point!("deletion::after_erasure");
        alert_states::erase(&self.objects, &rows).await?;
        if let Some(step) = (job.run.dead_letters.iter()).find(|step| !step.failed.is_empty()) {
            return Err(Failed::DeadLetters(step.failed.clone()));
        }
        job.record.undeleted = self.lake.remove_deletion(&job.record.id).await?;
        fail::fail_point!("deletion::before_end");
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

    async fn clean_dead_letters(&self, rows: &PeerDeleteFilter) -> Result<Vec<UpkeepStep>, Failed> {
        let message = |reply| ArchiverMessage::Forget(rows.clone(), reply);
        match self.archiver.call(message, None).await {
            Ok(CallResult::Success(steps)) => Ok(steps),
            _ => Err(Failed::DeadLetters(STOPPING.to_owned())),
        }
    }

    /// Records the deletion in the shards' logs.
    async fn erase(&self, rows: &PeerDeleteFilter) -> Result<(), Failed> {
        // Shards remember ids by actor. Without one, they forget all of the tenant's archived events.
        let selection = DeletedRows::of(rows);
        let mut keys = selection.keys();
        let has_traces = keys.iter().any(|(column, _)| *column == Column::TraceId);
        keys.retain(|(column, _)| matches!(column, Column::ActorId | Column::AnonymousId));
        keys.dedup_by_key(|(_, ids)| *ids);
        let mut actors = Vec::from_iter(
            keys.iter()
                .flat_map(|(_, ids)| *ids)
                .map(|id| Some(id.as_str())),
        );
        if has_traces || !(1..=ERASURES_MAX).contains(&actors.len()) {
            actors = vec![None];
        }
        let in_shard = async |shard: &ShardHandle| {
            for actor in &actors {
                shard
                    .erase(&rows.tenant, *actor)
                    .await
                    .map_err(|error| Failed::Erasure(shard.id(), error))?;
            }
            Ok(())
        };
        join_all(self.shards.all().iter().map(in_shard))
            .await
            .into_iter()
            .collect()
    }
}
