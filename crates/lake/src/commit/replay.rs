//! Replays dead letters: their rows keep their sequence numbers, below the watermark.
//!
//! Rows go to the table that their tenant has now; readers look in both. The commit id is derived
//! from the run, so a replay adds its rows once. A new committer completes an interrupted replay
//! before the snapshot that records it expires.

use iceberg::table::Table;
use uuid::Uuid;
use watershed_schema::proto::DeadLetter;
use watershed_schema::{Epoch, Seq};
use watershed_supervision::boxed;

use crate::commit::applied;
use crate::table::watermark_of;
use crate::{CommitRequest, Committed, Lake, LakeError, Rows};

impl Lake {
    /// Adds rows below the watermark. The commit is named after the run, so a second replay of it adds nothing.
    ///
    /// # Errors
    /// [`LakeError::NotArchived`] for rows that the hot tier still shows, else as [`Lake::write`] and [`Lake::commit`].
    #[boxed]
    pub async fn replay(&self, rows: &Rows, epoch: Epoch) -> Result<Committed, LakeError> {
        let commit_id = name_of(u32::from(rows.shard.0), rows.from_seq, rows.to_seq);
        let shared = self.shared.load().await?;
        if let Some(done) = applied(&shared, commit_id) {
            return Ok(done);
        }
        let watermark = watermark_of(&shared)?
            .get(&rows.shard)
            .copied()
            .unwrap_or(Seq::FIRST);
        if rows.to_seq > watermark {
            return Err(LakeError::NotArchived {
                shard: rows.shard,
                to: rows.to_seq,
                watermark,
            });
        }
        let left = self.not_in_own(&shared, rows, commit_id).await?;
        let replayed = self.write_apart(&left, epoch).await?;
        self.commit(&CommitRequest {
            ranges: Vec::new(),
            replayed,
            epoch,
            commit_id,
        })
        .await
    }

    /// Whether a replay of this run came to its end.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn has_replayed(&self, dead_letter: &DeadLetter) -> Result<bool, LakeError> {
        let commit_id = name_of(
            dead_letter.shard,
            Seq(dead_letter.from_seq_inclusive),
            Seq(dead_letter.to_seq_exclusive),
        );
        Ok(applied(&self.shared.load().await?, commit_id).is_some())
    }

    /// Without what an attempt before has brought into own tables, whether or not they are written to by now.
    async fn not_in_own(
        &self,
        shared: &Table,
        rows: &Rows,
        commit_id: Uuid,
    ) -> Result<Rows, LakeError> {
        let mut left = rows.clone();
        for own in self.shared.own_tables(shared)? {
            let Some(tenant) = own
                .tenant
                .as_ref()
                .filter(|tenant| !left.of(tenant).blocks.is_empty())
            else {
                continue;
            };
            if applied(&own.load().await?, commit_id).is_some() {
                left.blocks.retain(|(_, batch)| batch.tenant() != tenant);
            }
        }
        Ok(left)
    }
}

/// Only replays have ids of version 8, by which readers recognise them.
fn name_of(shard: u32, from: Seq, to: Seq) -> Uuid {
    // Bytes 6 and 8 belong to the UUID's version and variant.
    let mut name = [0; 16];
    name[..6].copy_from_slice(&from.0.to_be_bytes()[2..]);
    name[9..14].copy_from_slice(&(to.0 - from.0).to_be_bytes()[3..]);
    name[14..].copy_from_slice(&shard.to_be_bytes()[2..]);
    Uuid::new_v8(name)
}
