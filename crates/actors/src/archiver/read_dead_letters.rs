//! Reads dead letters. Any node can list those of all shards and open their files in the lake.

use std::sync::Arc;

use watershed_lake::Rows;
use watershed_lake::integrity::archived_below;
use watershed_schema::proto::DeadLetter;
use watershed_schema::{Row, Seq, ShardId, TenantId};

use super::{ArchiveError, ArchiverHandle, dead_letters};
use crate::shard::ShardHandle;

impl ArchiverHandle {
    /// The dead letters of all shards.
    pub(crate) async fn dead_letters(&self) -> Result<Vec<DeadLetter>, ArchiveError> {
        Ok(dead_letters::of_all(self.shards.all())
            .await?
            .into_iter()
            .map(|(_, dead_letter)| dead_letter)
            .collect())
    }

    /// A dead letter and its rows, if it exists.
    pub(crate) async fn dead_letter(
        &self,
        name: &str,
    ) -> Result<Option<(DeadLetter, Rows)>, ArchiveError> {
        let Some((_, dead_letter)) = dead_letters::of_all(self.shards.all())
            .await?
            .into_iter()
            .find(|(_, dead_letter)| dead_letter.name == name)
        else {
            return Ok(None);
        };
        let rows = self.lake.dead_letter(&dead_letter).await?;
        Ok(Some((dead_letter, rows)))
    }

    /// The positions of a tenant's matching rows that are only in dead letters.
    pub(crate) async fn find_in_dead_letters(
        &self,
        tenant: &TenantId,
        matches: &mut (dyn FnMut(u64, &Row<'_>) -> bool + Send),
    ) -> Result<Vec<u64>, ArchiveError> {
        let (all, mut found) = (dead_letters::of_all(self.shards.all()).await?, Vec::new());
        if all.is_empty() {
            return Ok(found);
        }
        let watermark = self.lake.pin().await?.watermark;
        for (shard, dead_letter) in all {
            // Queries find the rows in the hot tier until their run is committed.
            if dead_letter.to_seq_exclusive <= archived_below(&watermark, shard.id()).0 {
                let rows = self.lake.dead_letter(&dead_letter).await?;
                for (position, row) in rows.with_positions() {
                    if dead_letters::may_be_of(tenant.as_str(), &row) && matches(position, &row) {
                        found.push(position);
                    }
                }
            }
        }
        Ok(found)
    }

    /// The number of dead letters in this node's replicas.
    pub(crate) fn dead_letter_count(&self) -> usize {
        self.shards
            .all()
            .iter()
            .filter_map(ShardHandle::replica)
            .map(|replica| replica.dead_letters().len())
            .sum()
    }

    /// The ranges of a tenant's events within `[from, to)` of a shard that are in dead letters, in order.
    pub(crate) async fn dead_letter_ranges(
        &self,
        tenant: &TenantId,
        shard: ShardId,
        from: Seq,
        to: Seq,
    ) -> Result<Vec<(Seq, Seq)>, ArchiveError> {
        let shard = self.shards.get(shard);
        let mut runs = Vec::new();
        for dead_letter in known(shard)
            .await?
            .iter()
            .filter(|dead_letter| is_within(dead_letter, from, to))
        {
            match self.lake.dead_letter(dead_letter).await {
                Ok(rows) => runs.extend(rows.runs_of(tenant, from, to)),
                Err(error) if known(shard).await?.contains(dead_letter) => return Err(error.into()),
                Err(_it_was_replayed_or_purged_in_between) => {}
            }
        }
        Ok(runs)
    }
}

/// A local replica is current enough: it has applied the staging of everything that it has trimmed.
async fn known(shard: &ShardHandle) -> Result<Arc<Vec<DeadLetter>>, ArchiveError> {
    match shard.here() {
        Some(replica) => Ok(replica.dead_letters()),
        None => Ok(shard.dead_letters().await?),
    }
}

fn is_within(dead_letter: &DeadLetter, from: Seq, to: Seq) -> bool {
    dead_letter.from_seq_inclusive < to.0 && dead_letter.to_seq_exclusive > from.0
}
