//! Checks that the lake and the shards belong together, before anything is written to the lake.
//!
//! For every shard the watermark must be between the archived and the staged position. A lower
//! one means that the lake lost commits: archiving and trimming wait. A higher one means that the
//! shard lost entries: queries would skip new events, so writes are refused, too.

use std::sync::Arc;

use futures::future::try_join_all;
use watershed_lake::integrity::{Claimant, archived_below};
use watershed_lake::{Lake, Pinned};
use watershed_schema::Seq;

use super::ArchiveError;
use crate::common::storage::{LakeState, Storage};
use crate::control::shards::Shards;
use crate::shard::ShardHandle;

/// The lake together with the shards that it is checked against.
#[derive(Clone)]
pub(crate) struct LakeCheck {
    pub(super) lake: Arc<Lake>,
    pub(super) shards: Shards,
    pub(super) storage: Storage,
    pub(super) claimant: Claimant,
}

/// This node as the owner of the lake.
pub(super) fn claimant(storage: &Storage, cluster_id: &str) -> Claimant {
    let mut claimant = storage.settings().claimant.clone();
    cluster_id.clone_into(&mut claimant.owner.cluster_id);
    claimant
}

impl LakeCheck {
    /// Checks the lake, claims it if it has no owner, and returns the shared table as it was checked.
    pub(super) async fn run(&self) -> Result<Pinned, ArchiveError> {
        let result = Box::pin(self.compare()).await;
        self.storage.set_lake(match &result {
            Ok(_) => LakeState::Verified,
            Err(error) if error.is_conflict() => LakeState::Conflict(error.to_string()),
            Err(_) => LakeState::Unverified,
        });
        result
    }

    async fn compare(&self) -> Result<Pinned, ArchiveError> {
        self.lake.check_folder().map_err(ArchiveError::Folder)?;
        self.lake.prepare().await?;
        let archived: Vec<Seq> = self
            .shards
            .all()
            .iter()
            .map(|shard| shard.positions().archived())
            .collect();
        let pinned = self.lake.pin().await?;
        let owner = pinned.lake_owner().await?;
        let must_claim = self.claimant.must_claim(owner.as_ref())?;
        let watermark = |shard: &ShardHandle| archived_below(&pinned.watermark, shard.id());
        try_join_all(
            self.shards
                .all()
                .iter()
                .map(|shard| not_ahead(shard, watermark(shard))),
        )
        .await?;
        for (shard, archived) in self.shards.all().iter().zip(archived) {
            if watermark(shard) < archived {
                return Err(ArchiveError::LakeBehind {
                    shard: shard.id(),
                    watermark: watermark(shard),
                    archived,
                });
            }
        }
        if must_claim {
            pinned.claim(&self.claimant.owner.running()).await?;
        } else if self.has_lease()
            && owner.is_some_and(|owner| owner.is_renewal_due())
            && let Err(error) = pinned.claim(&self.claimant.owner.running()).await
        {
            tracing::debug!(%error, "cannot renew the lease of the lake");
        }
        Ok(pinned)
    }

    pub(super) fn has_lease(&self) -> bool {
        !self.claimant.owner.folder_id.is_empty()
    }

    /// Ends the lease, so that the data folder can start on another machine at once.
    pub(super) async fn release(&self) -> Result<(), ArchiveError> {
        if self.has_lease() && self.storage.is_lake_verified() {
            let pinned = self.lake.pin().await?;
            self.claimant
                .must_claim(pinned.lake_owner().await?.as_ref())?;
            pinned.claim(&self.claimant.owner).await?;
        }
        Ok(())
    }
}

/// The local position may be stale, so the leader decides. A shard without a leader accepts no
/// events and must not hold up the others.
async fn not_ahead(shard: &ShardHandle, watermark: Seq) -> Result<(), ArchiveError> {
    if watermark > shard.positions().staged()
        && let Ok((positions, _)) = shard.staged().await
        && watermark > positions.staged()
    {
        return Err(ArchiveError::LakeAhead {
            shard: shard.id(),
            watermark,
            staged: positions.staged(),
        });
    }
    Ok(())
}
