//! The archived events that a repair of the lake may take from the logs.

use std::ops::Range;

use async_trait::async_trait;
use watershed_lake::integrity::HotRows;
use watershed_lake::{LakeError, Rows};
use watershed_schema::{Seq, ShardId};

use super::{ArchiveError, Due, stage};
use crate::shard::ShardHandle;

pub(super) struct Logs {
    pub(super) shards: Vec<ShardHandle>,
    pub(super) due: Due,
}

#[async_trait]
impl HotRows for Logs {
    async fn first_run(&self, id: ShardId, range: Range<Seq>) -> Result<Option<Rows>, LakeError> {
        let Some(shard) = self.shards.iter().find(|shard| shard.id() == id) else {
            return Ok(None);
        };
        let run = async {
            let positions = shard.read_index().await?;
            // Their rows are in no table either, and a replay adds them.
            let dead_letters = shard.dead_letters().await?;
            let ends = dead_letters.iter().map(|one| Seq(one.to_seq_exclusive));
            let limits = [positions.trimmed(), shard.changed_below()];
            let from = ends.chain(limits).fold(range.start, Ord::max);
            let end = range.end.min(positions.tail());
            if from >= end {
                return Ok(None);
            }
            stage::collect(shard, from, end, self.due).await.map(Some)
        };
        let unread = |error: ArchiveError| LakeError::Unavailable(format!("shard {id}: {error}"));
        Box::pin(run).await.map_err(unread)
    }
}
