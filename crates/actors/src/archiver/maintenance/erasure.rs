//! The record of a deletion in the shards' logs, by which they forget the ids of its rows.
//!
//! The deleted rows are those of the tenant that are archived, but neither in the lake nor in a
//! dead letter. That holds whichever committers have removed them, and however far a cancelled job came.

use std::collections::BTreeSet;

use futures::future::join_all;
use watershed_cluster::DELETION_JOBS_REVISION;
use watershed_lake::ShardRows;
use watershed_lake::integrity::archived_below;
use watershed_schema::proto::{Erasure, PeerDeleteFilter, SeqBits};
use watershed_schema::{Column, DeletedRows, Seq, TenantId, actor_hash};

use super::work::{Failed, Work};
use crate::archiver::ArchiveError;
use crate::shard::ShardHandle;

/// The most entries by actor that a deletion adds to a shard's log: a user and 64 anonymous ids.
const ACTORS_MAX: usize = 65;
/// The most positions that an entry lists, in 2 MiB. The tenant's earlier requests are all forgotten.
const POSITIONS_MAX: u64 = 1 << 24;

impl Work {
    /// Records the deletion. The caller has the turn to commit.
    pub(super) async fn erase(&self, rows: &PeerDeleteFilter) -> Result<(), Failed> {
        let Ok(tenant) = TenantId::new(&rows.tenant) else {
            return Ok(());
        };
        let is_exact = self.control.view().minimum.revision >= DELETION_JOBS_REVISION
            || self.control.others().is_empty();
        let in_shard = async |shard: &ShardHandle| {
            let mut erasures = by_actor(rows);
            if is_exact {
                match self.absent(shard, &tenant).await {
                    Ok(absent) => {
                        erasures = vec![Erasure {
                            tenant: rows.tenant.clone(),
                            actor_hash: None,
                            only: Some(absent),
                        }];
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot find the deleted ids, so retries of other events may be stored again");
                    }
                }
            }
            for erasure in erasures {
                let erased = shard.erase(erasure).await;
                erased.map_err(|error| Failed::Erasure(shard.id(), error))?;
            }
            Ok(())
        };
        let shards = self.shards.all().iter();
        let shards = shards.filter(|shard| shard.may_hold(&tenant));
        join_all(Vec::from_iter(shards.map(in_shard)))
            .await
            .into_iter()
            .collect()
    }

    /// The archived positions whose ids the shard may remember, and at which the tenant has no row.
    async fn absent(
        &self,
        shard: &ShardHandle,
        tenant: &TenantId,
    ) -> Result<SeqBits, ArchiveError> {
        let to = archived_below(&self.lake.pin().await?.watermark, shard.id());
        let remembered = shard.here().map(|replica| replica.remembers_from());
        let from = Seq(to.0.saturating_sub(POSITIONS_MAX));
        let from = from.max(remembered.unwrap_or_default()).min(to);
        let mut is_absent = Vec::from_iter((from.0..to.0).map(|_| true));
        let mut keep = |seq: Seq| {
            let at = seq
                .0
                .checked_sub(from.0)
                .and_then(|at| usize::try_from(at).ok());
            if let Some(is_absent) = at.and_then(|at| is_absent.get_mut(at)) {
                *is_absent = false;
            }
        };
        if from < to {
            let wanted = ShardRows {
                tenant: tenant.clone(),
                shard: shard.id(),
                from,
                to,
                from_us: None,
            };
            Box::pin(self.lake.each_seq(&wanted, &mut keep)).await?;
        }
        for dead_letter in shard.dead_letters().await?.iter() {
            if dead_letter.to_seq_exclusive > from.0 {
                let rows = self.lake.dead_letter(dead_letter).await?;
                for (first, end) in rows.runs_of(tenant, from, to) {
                    (first.0..end.0).map(Seq).for_each(&mut keep);
                }
            }
        }
        let byte =
            |bits: &[bool]| (bits.iter().rev()).fold(0, |byte, bit| byte << 1 | u8::from(*bit));
        Ok(SeqBits {
            first_seq: from.0,
            bits: is_absent.chunks(8).map(byte).collect(),
        })
    }
}

/// The entries that release 0.1.3 understands. Without an actor, all ids of the tenant are forgotten.
fn by_actor(rows: &PeerDeleteFilter) -> Vec<Erasure> {
    let erasure = |actor: Option<&String>| Erasure {
        tenant: rows.tenant.clone(),
        actor_hash: actor.map(|id| actor_hash(id)),
        only: None,
    };
    let selection = DeletedRows::of(rows);
    let mut keys = selection.keys();
    let has_traces = keys.iter().any(|(column, _)| *column == Column::TraceId);
    keys.retain(|(column, _)| matches!(column, Column::ActorId | Column::AnonymousId));
    let actors = BTreeSet::from_iter(keys.iter().flat_map(|(_, ids)| *ids));
    if has_traces || selection.has_whole_sessions() || !(1..=ACTORS_MAX).contains(&actors.len()) {
        return vec![erasure(None)];
    }
    actors.into_iter().map(Some).map(erasure).collect()
}
