//! Brings shards and lake together at start, after a shard file was lost or with `adopt_lake`.

use std::io;
use std::path::Path;
use std::sync::Arc;

use uuid::Uuid;
use watershed_lake::integrity::archived_below;
use watershed_lake::{CommitRequest, Lake, Staged, StagedRange};
use watershed_schema::{Epoch, Seq, ShardId};

use super::check::{LakeCheck, claimant};
use super::{ArchiveError, Due, stage};
use crate::Settings;
use crate::common::storage::Topic;
use crate::control::ControlHandle;
use crate::shard::ShardHandle;
use crate::shard::replica::StagedFiles;
use crate::shard::seed::{SeededLog, shard_file};

/// Replaces lost files of shards that have no other replica by logs that continue after the lake's
/// last event. An empty log would reuse positions below the watermark, which queries skip.
pub(crate) async fn replace_lost_shards(
    settings: &Settings,
    control: &ControlHandle,
    lake: Option<&Lake>,
) -> Result<(), ArchiveError> {
    let (me, storage) = (control.me_and_leader().0, settings.storage.settings());
    let shards: Vec<ShardId> = control
        .view()
        .shards_of(me)
        .filter(|shard| shard.0 < control.view().routing.shards() && control.holds_alone(*shard))
        .collect();
    for shard in shards {
        let file = shard_file(&settings.data_dir, shard);
        // Opening the shard reports a damaged file.
        let Ok(summary) = watershed_hot::inspect(&file) else {
            continue;
        };
        let is_lost = summary.is_none() && storage.has_run;
        if !is_lost && !storage.adopt_lake {
            continue;
        }
        let (archived, next_seq) = match Box::pin(end_in_lake(settings, control, lake, shard)).await
        {
            Err(cause) if is_lost => {
                return Err(ArchiveError::LostShard {
                    file,
                    cause: Box::new(cause),
                });
            }
            end => end?,
        };
        if is_lost || summary.map_or(Seq::FIRST, |summary| summary.next_seq) < next_seq {
            move_aside(&file).map_err(ArchiveError::Folder)?;
            SeededLog::shard(&file, me, archived, Seq::FIRST, next_seq, Vec::new(), None)?;
            let warning = format!(
                "{} was lost or outdated: shard {shard} continues at position {next_seq}, and its events that were not archived yet are lost",
                file.display()
            );
            settings
                .storage
                .warn(Topic::LostShard(shard), Some(warning));
        }
    }
    Ok(())
}

/// A shard's watermark in the shared table, and its highest one in any table.
async fn end_in_lake(
    settings: &Settings,
    control: &ControlHandle,
    lake: Option<&Lake>,
    shard: ShardId,
) -> Result<(Seq, Seq), ArchiveError> {
    let Some(lake) = lake else {
        return Ok((Seq::FIRST, Seq::FIRST));
    };
    lake.check_folder().map_err(ArchiveError::Folder)?;
    lake.prepare().await?;
    let pinned = lake.pin().await?;
    if !settings.storage.settings().adopt_lake {
        let owner = pinned.lake_owner().await?;
        claimant(&settings.storage, &control.view().cluster_id).must_claim(owner.as_ref())?;
    }
    let highest = lake.highest_watermark().await?;
    Ok((
        archived_below(&pinned.watermark, shard),
        archived_below(&highest, shard),
    ))
}

/// Keeps the remains of a shard file under another name.
fn move_aside(file: &Path) -> io::Result<()> {
    let (file, id) = (file.display(), Uuid::now_v7().simple());
    for suffix in ["", "-wal", "-shm"] {
        match std::fs::rename(
            format!("{file}{suffix}"),
            format!("{file}.replaced-{id}{suffix}"),
        ) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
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
        self.lake.prepare().await?;
        self.lake.take_over(&self.claimant.owner).await?;
        self.lake.drop_missing_files(epoch).await?;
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
