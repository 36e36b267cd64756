//! Finds out what the shards have for the committer.
//!
//! The committer looks every second, so it asks a shard's leader only for staged files. It sees the
//! rest in its own replicas, and in one report of each node that has others.

use std::collections::BTreeMap;

use futures::future::join_all;
use watershed_schema::proto::ReplicaStatus;
use watershed_schema::{Positions, Seq};

use super::ArchiveError;
use crate::control::operator::Operator;
use crate::shard::ShardHandle;
use crate::shard::replica::{ReadError, StagedFiles};

/// A shard's unarchived ranges.
pub(super) struct Waiting {
    pub(super) shard: ShardHandle,
    pub(super) positions: Positions,
    pub(super) ranges: Vec<StagedFiles>,
}

impl Waiting {
    /// Asks the leaders of all shards. One without a leader is an error, but the others are returned.
    pub(super) async fn of(shards: &[ShardHandle]) -> (Vec<Self>, Result<(), ArchiveError>) {
        Self::gather(shards.iter().map(|shard| (shard, None)).collect()).await
    }

    /// The shards that have a leader, as of a moment ago. The others are neither waited for nor an error.
    pub(super) async fn of_led(
        shards: &[ShardHandle],
        operator: &Operator,
    ) -> (Vec<Self>, Result<(), ArchiveError>) {
        let mut reported = BTreeMap::new();
        if !shards.iter().all(ShardHandle::is_here) {
            let replicas = operator.reports().await.replicas.into_iter();
            let leaders = replicas.filter(|replica| replica.leader == replica.node);
            reported
                .extend(leaders.filter_map(|replica| Some((replica.shard?, if_idle(&replica)))));
        }
        let mut led = Vec::new();
        for shard in shards {
            if let Some(replica) = shard.here() {
                let now = replica.positions();
                let has_files = now.staged() > now.archived();
                let has_leader = shard.route().live_leader().is_some();
                led.extend(has_leader.then_some((shard, (!has_files).then_some(now))));
            } else {
                led.extend(
                    reported
                        .get(&shard.id().0.into())
                        .map(|known| (shard, *known)),
                );
            }
        }
        Self::gather(led).await
    }

    /// Asks the shards without positions; the others have no staged files.
    async fn gather(
        shards: Vec<(&ShardHandle, Option<Positions>)>,
    ) -> (Vec<Self>, Result<(), ArchiveError>) {
        let (mut all, mut result) = (Vec::new(), Ok(()));
        let reports = shards
            .into_iter()
            .map(|(shard, known)| Self::ask(shard, known));
        for report in join_all(Vec::from_iter(reports)).await {
            match report {
                Ok(waiting) => all.push(waiting),
                Err(error) => result = Err(error.into()),
            }
        }
        (all, result)
    }

    async fn ask(shard: &ShardHandle, known: Option<Positions>) -> Result<Self, ReadError> {
        let (positions, ranges) = match known {
            Some(positions) => (positions, Vec::new()),
            None => Box::pin(shard.staged()).await?,
        };
        let shard = shard.clone();
        Ok(Self {
            shard,
            positions,
            ranges,
        })
    }

    pub(super) fn unstaged(&self) -> u64 {
        self.positions
            .tail()
            .0
            .saturating_sub(self.positions.staged().0)
    }
}

/// The positions of a shard whose events are all archived.
fn if_idle(replica: &ReplicaStatus) -> Option<Positions> {
    let (mut positions, tail) = (Positions::default(), Seq(replica.tail_seq).max(Seq::FIRST));
    positions.set_tail(tail);
    positions.set_staged(tail);
    positions.set_archived(tail);
    (replica.archived_seq == replica.tail_seq).then_some(positions)
}
