//! Forwards maintenance and deletion requests from any node to the committer, in one long call.
//!
//! A deletion makes every node stage, checks that the lake has everything that was committed at the time of
//! the request, and then becomes a stored job. If the committer changes, the request is sent to the next one,
//! which finds the job by its id.
//! Dead letters are cleaned and replayed in the committer's actor, one after the other. A deposed committer changes no dead letter,
//! because the log compares file names, and its replay either precedes the deletion or is fenced.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all};
use prost::Message as _;
use ractor::RpcReplyPort;
use ractor::rpc::CallResult;
use watershed_schema::proto::peer_refusal::Reason;
use watershed_schema::proto::{
    MaintenanceJob, PeerAnswer, PeerDeleteFilter, PeerMaintenance, PurgeDeadLettersRequest, Purged,
    ReplayDeadLettersRequest, Replayed, UpkeepStep,
};
use watershed_schema::{NodeId, Seq, ShardId};

use super::maintenance::{Kind, Wanted};
use super::{ArchiverHandle, ArchiverMessage, STOPPING};
use crate::shard::route::RequestError;
use crate::{Method, ObjectLog};

/// A round of maintenance has its own deadline; there may be many.
const MAINTENANCE_DEADLINE: Duration = Duration::from_secs(24 * 3_600);
/// The time for which an interrupted deletion looks for a committer that continues it, and how often.
const RESUME_DEADLINE: Duration = Duration::from_secs(60);
const INTERRUPTIONS_MAX: u32 = 16;
/// The committer may be about to change.
const LOOK_DEADLINE: Duration = Duration::from_secs(5);
/// Time for a node to write all its unstaged events.
const STAGE_DEADLINE: Duration = Duration::from_secs(120);
/// A shard's leader stages nothing while its leadership is unconfirmed, which passes.
const ARCHIVE_ATTEMPTS: u32 = 5;

/// A maintenance request failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum MaintenanceError {
    /// This node is not the committer; nothing was done.
    #[error("maintenance runs on the committer, which is {}", committer.map_or_else(|| "not elected yet".to_owned(), |node| format!("node {node}")))]
    NotCommitter {
        /// The committer, if this node knows it.
        committer: Option<NodeId>,
    },
    /// The committer changed or stopped meanwhile.
    #[error("{0}; the outcome is unknown, and a deletion that has started continues by itself")]
    Interrupted(String),
    #[error("{0}")]
    Failed(String),
    #[error("node {node}: {reason}")]
    Elsewhere { node: NodeId, reason: String },
}

impl MaintenanceError {
    fn may_be_elsewhere(&self) -> bool {
        matches!(self, Self::NotCommitter { .. })
    }
}

fn interrupted() -> MaintenanceError {
    MaintenanceError::Interrupted("the committer has changed or is stopping".to_owned())
}

impl ArchiverHandle {
    /// Runs maintenance now and returns its steps.
    pub(crate) async fn maintain(
        &self,
        dry_run: bool,
    ) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        Ok(self
            .at_committer(PeerMaintenance {
                dry_run,
                ..PeerMaintenance::default()
            })
            .await?
            .steps)
    }

    /// Deletes rows of a tenant, including all that are committed now.
    pub(crate) async fn delete(
        &self,
        delete_filter: PeerDeleteFilter,
    ) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        let mut request = PeerMaintenance::default();
        if delete_filter.more_actors.is_empty() {
            request.delete = Some(delete_filter);
        } else {
            (request.delete_many, request.dry_run) = (Some(delete_filter), true);
        }
        let (mut interruptions, mut last) = (0, None);
        let steps = loop {
            match (self.at_committer(request.clone()).await, last.take()) {
                (Ok(answer), _) => break answer.steps,
                (Err(error @ MaintenanceError::Interrupted(_)), _) => {
                    interruptions += 1;
                    last = Some((error, Instant::now()));
                }
                (Err(error), None) => return Err(error),
                (Err(_), earlier) => last = earlier,
            }
            let gives_up =
                interruptions > INTERRUPTIONS_MAX || self.control.route().local.is_stopping();
            if let Some((error, _)) =
                last.take_if(|(_, at)| gives_up || at.elapsed() > RESUME_DEADLINE)
            {
                return Err(error);
            }
            tokio::time::sleep(super::TICK).await;
        };
        if request.dry_run && steps.iter().all(|step| step.job != Kind::Deletion.as_str()) {
            return Err(MaintenanceError::Failed(
                "the committer runs release 0.1.2 or older, which deletes one id at a time: nothing is deleted".to_owned(),
            ));
        }
        Ok(steps)
    }

    /// Ends a deletion of a tenant.
    pub(crate) async fn cancel(
        &self,
        tenant: &str,
        id: &str,
    ) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        let job = MaintenanceJob {
            id: id.to_owned(),
            tenant: tenant.to_owned(),
            ..MaintenanceJob::default()
        };
        let request = PeerMaintenance {
            cancel: Some(job),
            dry_run: true,
            ..PeerMaintenance::default()
        };
        Ok(self.at_committer(request).await?.steps)
    }

    /// Replays dead letters; all if `names` is empty.
    pub(crate) async fn replay(
        &self,
        names: Vec<String>,
    ) -> Result<Vec<Replayed>, MaintenanceError> {
        let replay = Some(ReplayDeadLettersRequest { names });
        Ok(self
            .at_committer(PeerMaintenance {
                replay,
                ..PeerMaintenance::default()
            })
            .await?
            .replayed)
    }

    /// Deletes dead letters.
    pub(crate) async fn purge(&self, names: Vec<String>) -> Result<Vec<Purged>, MaintenanceError> {
        let purge = Some(PurgeDeadLettersRequest { names });
        Ok(self
            .at_committer(PeerMaintenance {
                purge,
                ..PeerMaintenance::default()
            })
            .await?
            .purged)
    }

    async fn at_committer(&self, request: PeerMaintenance) -> Result<PeerAnswer, MaintenanceError> {
        let no_committer = || MaintenanceError::NotCommitter { committer: None };
        let attempt = |leader, _left| self.send_to(leader, request.clone());
        self.control
            .route()
            .until_led(
                LOOK_DEADLINE,
                no_committer,
                attempt,
                MaintenanceError::may_be_elsewhere,
            )
            .await
    }

    async fn send_to(
        &self,
        leader: NodeId,
        request: PeerMaintenance,
    ) -> Result<PeerAnswer, MaintenanceError> {
        let route = self.control.route();
        if leader == route.me {
            return self.maintenance_here(request).await;
        }
        let is_deletion = request.delete.is_some() || request.delete_many.is_some();
        let answer = route
            .request(
                leader,
                Method::Maintenance,
                request.encode_to_vec().into(),
                MAINTENANCE_DEADLINE,
            )
            .await;
        answer.map_err(|error| match error {
            RequestError::Refused(refusal)
                if refusal.reason() == Reason::Stopped && is_deletion =>
            {
                interrupted()
            }
            error if error.is_elsewhere() => MaintenanceError::NotCommitter { committer: None },
            RequestError::Unknown(reason) => {
                MaintenanceError::Interrupted(format!("node {leader}: {reason}"))
            }
            error => MaintenanceError::Elsewhere {
                node: leader,
                reason: error.to_string(),
            },
        })
    }

    /// Handles a request as the committer.
    pub(crate) fn maintenance_here(
        &self,
        request: PeerMaintenance,
    ) -> BoxFuture<'_, Result<PeerAnswer, MaintenanceError>> {
        self.do_here(request).boxed()
    }

    async fn do_here(&self, request: PeerMaintenance) -> Result<PeerAnswer, MaintenanceError> {
        if !self.control.is_leader() {
            return Err(MaintenanceError::NotCommitter {
                committer: self.control.me_and_leader().1,
            });
        }
        let mut done = PeerAnswer::default();
        match request {
            PeerMaintenance {
                delete: Some(delete_filter),
                ..
            }
            | PeerMaintenance {
                delete_many: Some(delete_filter),
                ..
            } => done.steps = self.deletion(self.prepared(delete_filter).await?).await?,
            PeerMaintenance {
                cancel: Some(job), ..
            } => done.steps = self.deletion(Wanted::Cancel(job)).await?,
            PeerMaintenance {
                replay: Some(replay),
                ..
            } => done.replayed = self.replay_here(replay.names).await?,
            PeerMaintenance {
                purge: Some(purge), ..
            } => done.purged = self.purge_here(purge.names).await?,
            PeerMaintenance { dry_run, .. } => done.steps = self.maintain_here(dry_run).await?,
        }
        Ok(done)
    }

    /// Runs the jobs, and adds a failed step for each problem of the tables.
    async fn maintain_here(&self, dry_run: bool) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        let kinds: &[Kind] = if dry_run {
            &[Kind::Orphans { dry_run: true }]
        } else {
            &Kind::REGULAR
        };
        let mut steps = Vec::new();
        for kind in kinds {
            steps.extend(
                self.maintenance
                    .request(Wanted::Regular(*kind))
                    .await
                    .ok_or_else(interrupted)?,
            );
        }
        // Most lakes have no retention.
        steps.retain(|step| {
            step.job != Kind::Retention.as_str()
                || step.files_removed > 0
                || !step.failed.is_empty()
        });
        let problems = Box::pin(self.lake.problems(Duration::ZERO)).await;
        let problems = problems.unwrap_or_else(|error| vec![error.to_string()]);
        steps.extend(problems.into_iter().map(|failed| UpkeepStep {
            job: "check".to_owned(),
            failed,
            ..UpkeepStep::default()
        }));
        Ok(steps)
    }

    async fn replay_here(&self, names: Vec<String>) -> Result<Vec<Replayed>, MaintenanceError> {
        self.called(|reply| ArchiverMessage::Replay(names, reply))
            .await?
            .map_err(|error| MaintenanceError::Failed(error.to_string()))
    }

    async fn purge_here(&self, names: Vec<String>) -> Result<Vec<Purged>, MaintenanceError> {
        self.called(|reply| ArchiverMessage::Purge(names, reply))
            .await?
            .map_err(|error| MaintenanceError::Failed(error.to_string()))
    }

    async fn called<T: Send + 'static>(
        &self,
        message: impl FnOnce(RpcReplyPort<T>) -> ArchiverMessage,
    ) -> Result<T, MaintenanceError> {
        match self.actor.call(message, None).await {
            Ok(CallResult::Success(done)) => Ok(done),
            Ok(CallResult::Timeout | CallResult::SenderError) | Err(_) => {
                Err(MaintenanceError::Failed(STOPPING.to_owned()))
            }
        }
    }

    /// Stops what would copy the rows, and archives everything.
    async fn prepared(&self, delete_filter: PeerDeleteFilter) -> Result<Wanted, MaintenanceError> {
        if let Some(step) = &self.deletion_step {
            let objects = ObjectLog::new(self.control.clone());
            let held = step.hold(&objects, &delete_filter).await;
            held.map_err(|error| MaintenanceError::Failed(format!("{error}: nothing is deleted")))?;
        }
        let (wanted, mut attempts) = (self.tails().await?, 1);
        loop {
            let refused = self.stage_elsewhere().await;
            if !self.flush().await {
                let failing = self.control.route().local.backlog().failing();
                return Err(MaintenanceError::Failed(format!(
                    "committed events could not be archived first, so nothing is deleted: {}",
                    failing.map_or_else(|| STOPPING.to_owned(), |failing| failing.reason)
                )));
            }
            match self.all_archived(&wanted, &refused).await {
                Err(_) if refused.is_empty() && attempts < ARCHIVE_ATTEMPTS => attempts += 1,
                archived => return archived.map(|()| Wanted::Delete(delete_filter)),
            }
            tokio::time::sleep(super::TICK).await;
        }
    }

    /// Waits for the end of a deletion's job, or for its next failure.
    async fn deletion(&self, wanted: Wanted) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        let steps = (self.maintenance.request(wanted).await).ok_or_else(interrupted)?;
        if !self.control.others().is_empty() {
            // Until then another node may not know of the deletion.
            tokio::time::sleep(crate::shard::ERASURE_LEASE).await;
        }
        Ok(steps)
    }

    /// The current end of each shard.
    async fn tails(&self) -> Result<BTreeMap<ShardId, Seq>, MaintenanceError> {
        let mut tails = BTreeMap::new();
        for shard in self.shards.all() {
            let now = shard.read_index().await;
            let now = now.map_err(|error| {
                MaintenanceError::Failed(format!(
                    "shard {}: {error}: nothing is deleted",
                    shard.id()
                ))
            })?;
            tails.insert(shard.id(), now.tail());
        }
        Ok(tails)
    }

    fn others(&self) -> Vec<NodeId> {
        self.control
            .others()
            .into_iter()
            .filter(|(_, address)| address.is_some())
            .map(|(node, _)| node)
            .collect()
    }

    /// Makes every other node stage the shards that it leads; returns the failures.
    async fn stage_elsewhere(&self) -> Vec<String> {
        let route = self.control.route();
        let request_to = async |node: NodeId| {
            let done = route
                .request_node(node, Method::Stage, Bytes::new(), STAGE_DEADLINE)
                .await;
            done.err().map(|error| format!("node {node}: {error}"))
        };
        join_all(self.others().into_iter().map(request_to))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    async fn all_archived(
        &self,
        wanted: &BTreeMap<ShardId, Seq>,
        refused: &[String],
    ) -> Result<(), MaintenanceError> {
        for (shard, tail) in wanted {
            let handle = self.shards.get(*shard);
            let now = handle.read_index().await.map(|now| now.archived()).ok();
            if now.is_none_or(|archived| archived < *tail) {
                let at = now.map_or_else(|| "unknown".to_owned(), |seq| seq.to_string());
                return Err(MaintenanceError::Failed(format!(
                    "shard {shard}: rows from {at} to {tail} are not in the lake, so nothing is deleted; {}",
                    if refused.is_empty() {
                        "its leader keeps changing: try again".to_owned()
                    } else {
                        refused.join("; ")
                    }
                )));
            }
        }
        Ok(())
    }
}
