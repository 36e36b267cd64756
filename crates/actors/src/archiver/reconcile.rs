//! Brings shards and lake together: after a shard file was lost or damaged, or at a start with `adopt_lake`.

use std::sync::Arc;

use async_trait::async_trait;
use uuid::Uuid;
use watershed_lake::integrity::archived_below;
use watershed_lake::{CommitRequest, Lake, Staged, StagedRange};
use watershed_schema::{Epoch, Seq, ShardId};

use super::check::{LakeCheck, claimant};
use super::refill::Logs;
use super::{ArchiveError, Due, stage};
use crate::control::ControlHandle;
use crate::control::healing::{Cause, LakeEnds};
use crate::shard::ShardHandle;
use crate::shard::replica::StagedFiles;
use crate::shard::salvage::LakeEnd;
use crate::{Settings, Storage};

/// Reads where the lake ends, for a shard that continues from there.
pub(crate) struct Watermarks {
    storage: Storage,
    control: ControlHandle,
    lake: Option<Arc<Lake>>,
}

impl Watermarks {
    pub(crate) fn new(
        settings: &Settings,
        control: &ControlHandle,
        lake: Option<Arc<Lake>>,
    ) -> Self {
        Self {
            storage: settings.storage.clone(),
            control: control.clone(),
            lake,
        }
    }
}

#[async_trait]
impl LakeEnds for Watermarks {
    async fn of(&self, shard: ShardId) -> Result<Option<LakeEnd>, Cause> {
        let Some(lake) = &self.lake else {
            return Ok(None);
        };
        lake.check_folder()?;
        let is_adopted = self.storage.settings().adopt_lake;
        if is_adopted {
            lake.repair_table_files().await?;
        }
        lake.prepare().await?;
        let pinned = lake.pin().await?;
        if !is_adopted {
            let owner = pinned.lake_owner().await?;
            claimant(&self.storage, &self.control.view().cluster_id).must_claim(owner.as_ref())?;
        }
        Ok(Some(LakeEnd {
            shared: archived_below(&pinned.watermark, shard),
            highest: archived_below(&lake.highest_watermark().await?, shard),
            written_us: pinned.written_us(),
            is_adopted,
        }))
    }
}

impl LakeCheck {
    /// The first check. Only a conflict prevents the start; the archiver reports everything else.
    pub(super) async fn at_start(&self, due: Due, epoch: Epoch) -> Result<(), ArchiveError> {
        let settings = self.storage.settings();
        if settings.adopt_lake {
            Box::pin(self.adopt(due, epoch)).await?;
            return self.run().await.map(drop);
        }
        match tokio::time::timeout(settings.check_timeout, self.run()).await {
            Ok(Err(error)) if error.is_conflict() => Err(error),
            _ => Ok(()),
        }
    }

    async fn adopt(&self, due: Due, epoch: Epoch) -> Result<(), ArchiveError> {
        tracing::warn!(
            "adopt_lake is set: taking over the lake as it is; remove the setting after this start"
        );
        self.lake.repair_table_files().await?;
        self.lake.prepare().await?;
        self.lake.take_over(&self.claimant.owner).await?;
        let shards = self.shards.all().to_vec();
        self.lake.repair(&Logs { shards, due }, epoch).await?;
        for shard in self.shards.all() {
            let positions = shard.read_index().await?;
            let watermark = archived_below(&self.lake.watermark().await?, shard.id());
            if watermark > positions.staged() {
                let known = StagedFiles {
                    from_seq: positions.staged(),
                    to_seq: watermark,
                    files: Arc::default(),
                    dead_letter: None,
                };
                shard.stage(&known).await?;
            }
            let mut next = watermark.max(positions.trimmed());
            if watermark < next {
                tracing::error!(shard = %shard.id(), events = next.0 - watermark.0, "these events are neither in the lake nor in the hot tier: they are lost");
                self.commit_range(shard, watermark, next, Staged::default(), epoch)
                    .await?;
            }
            while next < positions.archived() {
                let rows = stage::collect(shard, next, positions.archived(), due).await?;
                let end = rows.to_seq;
                let files = self.lake.write_apart(&rows.sift().0, epoch).await?;
                self.commit_range(shard, next, end, files, epoch).await?;
                next = end;
            }
        }
        Ok(())
    }

    async fn commit_range(
        &self,
        shard: &ShardHandle,
        from_seq: Seq,
        to_seq: Seq,
        files: Staged,
        epoch: Epoch,
    ) -> Result<(), ArchiveError> {
        let range = StagedRange {
            shard: shard.id(),
            from_seq,
            to_seq,
            files,
        };
        let request = CommitRequest {
            ranges: vec![range],
            replayed: Staged::default(),
            epoch,
            commit_id: Uuid::now_v7(),
        };
        super::commit::committed(&self.lake, None, request)
            .await
            .map(drop)
    }
}
