//! Maintenance from any node: the question goes to the committer, and what is to be deleted is brought together first.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all};
use prost::Message as _;
use watershed_lake::DeleteFilter;
use watershed_schema::proto::{
    PeerAnswer, PeerDeleteFilter, PeerMaintenance, PurgeDeadLettersRequest, Purged,
    ReplayDeadLettersRequest, Replayed, UpkeepStep,
};
use watershed_schema::{NodeId, Seq, ShardId};

use super::ArchiverHandle;
use super::maintenance::Job;
use crate::Ask;
use crate::route::Unanswered;

/// A round of maintenance has its own deadline; there may be many.
const MAINTENANCE_DEADLINE: Duration = Duration::from_secs(1_800);
/// The committer may be about to change.
const LOOK_DEADLINE: Duration = Duration::from_secs(5);
/// Parquet of all that a node has not staged.
const STAGE_DEADLINE: Duration = Duration::from_secs(120);

/// Why maintenance was not done as it was asked for.
#[derive(Clone, Debug, thiserror::Error)]
pub enum MaintenanceError {
    /// Nothing happened.
    #[error("maintenance is the committer's, which is {}", committer.map_or_else(|| "nobody now".to_owned(), |node| format!("node {node}")))]
    NotCommitter {
        /// Who is, as far as is known here.
        committer: Option<NodeId>,
    },
    #[error("{0}")]
    Not(String),
    #[error("node {node}: {reason}")]
    Elsewhere { node: NodeId, reason: String },
}

impl MaintenanceError {
    fn may_be_elsewhere(&self) -> bool {
        matches!(self, Self::NotCommitter { .. })
    }
}

impl ArchiverHandle {
    /// Keeps the lake in shape now; what was done.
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

    /// Takes a tenant's rows out of the lake, or one of its actors', with all that is committed now.
    pub(crate) async fn delete(
        &self,
        tenant: String,
        actor: Option<String>,
    ) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        let delete_filter = PeerDeleteFilter {
            tenant,
            actor: actor.unwrap_or_default(),
        };
        Ok(self
            .at_committer(PeerMaintenance {
                delete: Some(delete_filter),
                ..PeerMaintenance::default()
            })
            .await?
            .steps)
    }

    /// Writes dead letters into the lake after all; no names: all of them.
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

    /// Gives dead letters up.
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

    async fn at_committer(&self, asked: PeerMaintenance) -> Result<PeerAnswer, MaintenanceError> {
        let nobody = || MaintenanceError::NotCommitter { committer: None };
        let attempt = |leader, _left| self.asked(leader, asked.clone());
        self.control
            .route()
            .until_led(
                LOOK_DEADLINE,
                nobody,
                attempt,
                MaintenanceError::may_be_elsewhere,
            )
            .await
    }

    async fn asked(
        &self,
        leader: NodeId,
        asked: PeerMaintenance,
    ) -> Result<PeerAnswer, MaintenanceError> {
        let route = self.control.route();
        if leader == route.me {
            return self.maintenance_here(asked).await;
        }
        let answer = route
            .ask(
                leader,
                Ask::Maintenance,
                asked.encode_to_vec().into(),
                MAINTENANCE_DEADLINE,
            )
            .await;
        answer.map_err(|error| match error {
            error if error.is_elsewhere() => MaintenanceError::NotCommitter { committer: None },
            Unanswered::Unknown(reason) => MaintenanceError::Elsewhere {
                node: leader,
                reason: format!("{reason}; what it has done is unknown"),
            },
            error => MaintenanceError::Elsewhere {
                node: leader,
                reason: error.to_string(),
            },
        })
    }

    /// What the committer does of it.
    pub(crate) fn maintenance_here(
        &self,
        asked: PeerMaintenance,
    ) -> BoxFuture<'_, Result<PeerAnswer, MaintenanceError>> {
        self.do_here(asked).boxed()
    }

    async fn do_here(&self, asked: PeerMaintenance) -> Result<PeerAnswer, MaintenanceError> {
        if !self.control.is_leader() {
            return Err(MaintenanceError::NotCommitter {
                committer: self.control.me_and_leader().1,
            });
        }
        let mut done = PeerAnswer::default();
        match asked {
            PeerMaintenance {
                delete: Some(delete_filter),
                ..
            } => done.steps = self.delete_here(delete_filter).await?,
            PeerMaintenance {
                replay: Some(replay),
                ..
            } => done.replayed = self.replay_here(replay.names).await?,
            PeerMaintenance {
                purge: Some(purge), ..
            } => done.purged = self.purge_here(purge.names).await?,
            PeerMaintenance { dry_run: true, .. } => {
                done.steps = self.jobs(vec![Job::Orphans { dry_run: true }]).await?
            }
            PeerMaintenance { dry_run: false, .. } => {
                done.steps = self
                    .jobs(vec![
                        Job::Compaction,
                        Job::Expiry,
                        Job::Orphans { dry_run: false },
                    ])
                    .await?;
            }
        }
        Ok(done)
    }

    /// All that is committed now goes into the lake first, from whichever node. Dead letters before the lake: what is being
    /// replayed is in the lake by then, and nothing is left to be replayed afterwards.
    async fn delete_here(
        &self,
        delete_filter: PeerDeleteFilter,
    ) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        let wanted = self.tails().await?;
        let refused = self.stage_elsewhere().await;
        if !self.flush().await {
            return Err(MaintenanceError::Not(
                "what is committed could not be archived, so not all would be deleted: nothing is"
                    .to_owned(),
            ));
        }
        self.all_archived(&wanted, &refused).await?;
        let ns = delete_filter.tenant.clone();
        let actor = Some(delete_filter.actor.clone()).filter(|actor| !actor.is_empty());
        let letters = self.forget_letters(delete_filter).await?;
        let mut steps = self
            .jobs(vec![Job::Deletion(DeleteFilter::Tenant { ns, actor })])
            .await?;
        steps.extend(letters);
        Ok(steps)
    }

    /// Where each shard ends now.
    async fn tails(&self) -> Result<BTreeMap<ShardId, Seq>, MaintenanceError> {
        let mut tails = BTreeMap::new();
        for shard in &self.shards {
            let now = shard.read_index().await;
            let now = now.map_err(|error| {
                MaintenanceError::Not(format!("shard {}: {error}: nothing is deleted", shard.id()))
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

    /// Has every other node stage what it leads; who did not, and why.
    async fn stage_elsewhere(&self) -> Vec<String> {
        let route = self.control.route();
        let ask = async |node: NodeId| {
            let done = route
                .asked(node, Ask::Stage, Bytes::new(), STAGE_DEADLINE)
                .await;
            done.err().map(|error| format!("node {node}: {error}"))
        };
        join_all(self.others().into_iter().map(ask))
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
            let handle = &self.shards[usize::from(shard.0)];
            let now = handle.read_index().await.map(|now| now.archived()).ok();
            if now.is_none_or(|archived| archived < *tail) {
                let at = now.map_or_else(|| "unknown".to_owned(), |seq| seq.to_string());
                return Err(MaintenanceError::Not(format!(
                    "shard {shard}: rows from {at} to {tail} are not in the lake, so not all would be deleted: nothing is; {}",
                    if refused.is_empty() {
                        "its leader has changed: try again".to_owned()
                    } else {
                        refused.join("; ")
                    }
                )));
            }
        }
        Ok(())
    }
}
