//! Replaces this node's damaged replicas while it runs, as a part of the replica manager.
//!
//! Damage shows in a read or a write of the file. A replica whose Raft task has stopped is checked
//! whole, once. A damaged replica hands over its leadership and is closed; the manager then opens it
//! again, with a [new file](crate::shard::salvage).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use watershed_cluster::Group;
use watershed_hot::{Damage, End, Store};
use watershed_schema::{GroupId, Lsn, Seq, ShardId};

use crate::StartError;
use crate::common::storage::Topic;
use crate::control::ControlHandle;
use crate::shard::damage::{Damages, Stage};
use crate::shard::opening::{Opening, blocking};
use crate::shard::salvage::{self, LakeEnd, Loss, Remains};

/// The pause after a repair that failed.
const RETRY: Duration = Duration::from_secs(5);
/// The pause between two looks at the kept files.
const KEPT_CHECK: Duration = Duration::from_secs(1);
const COPIED: &str = "the replica was copied again from the others";

pub(crate) type Cause = Box<dyn std::error::Error + Send + Sync>;

/// The lake, as far as the repair of a shard without other replicas needs it.
#[async_trait]
pub(crate) trait LakeEnds: Send + Sync {
    /// `None` without a lake.
    async fn of(&self, shard: ShardId) -> Result<Option<LakeEnd>, Cause>;
}

pub(crate) struct Healer {
    opening: Opening,
    control: ControlHandle,
    lake: Box<dyn LakeEnds>,
    /// The groups that have stopped although their file is whole.
    cleared: BTreeSet<GroupId>,
    retry_at: Instant,
    kept_checked_at: Instant,
}

impl Healer {
    pub(crate) fn new(opening: Opening, control: ControlHandle, lake: Box<dyn LakeEnds>) -> Self {
        metrics::counter!("watershed_hot_damage_total").increment(0);
        let healer = Self {
            opening,
            control,
            lake,
            cleared: BTreeSet::new(),
            retry_at: Instant::now(),
            kept_checked_at: Instant::now(),
        };
        if let Some(repaired) = &healer.opening.storage.settings().repaired_control {
            healer.damages().found(GroupId::CONTROL, &repaired.finding);
            healer.end(GroupId::CONTROL, &repaired.outcome);
        }
        healer
    }

    fn damages(&self) -> &Damages {
        self.opening.local.damages()
    }

    fn end(&self, group: GroupId, outcome: &impl ToString) {
        let (outcome, kept) = (
            outcome.to_string(),
            watershed_hot::kept(&self.opening.file(group)),
        );
        self.damages().advance(group, Stage::Over { outcome, kept });
    }

    /// Whether a repair has failed a moment ago.
    pub(crate) fn is_pausing(&self) -> bool {
        Instant::now() < self.retry_at
    }

    /// Replaces the lost files of shards that have no other replica, and with `adopt_lake` those that
    /// are older than the lake. An empty log would reuse positions below the watermark, which queries skip.
    pub(crate) async fn replace_lost_shards(&self) -> Result<(), StartError> {
        let (view, storage) = (self.control.view(), &self.opening.storage);
        let is_alone = |shard: &ShardId| self.control.holds_alone(*shard);
        for shard in (0..view.routing.shards()).map(ShardId).filter(is_alone) {
            let group = GroupId::of_shard(shard);
            let file = self.opening.file(group);
            // Opening the shard reports a damaged file.
            let Ok(summary) = watershed_hot::inspect(&file) else {
                continue;
            };
            let is_lost = summary.is_none() && storage.settings().has_run;
            if !is_lost && !storage.settings().adopt_lake {
                continue;
            }
            let mut finding = format!("{} was lost or outdated", file.display());
            let lake = self.lake_end(shard).await;
            let lake = lake.map_err(|cause| unrepaired(&finding, cause))?;
            let end = summary.map_or(Seq::FIRST, |summary| summary.next_seq);
            if !is_lost && lake.is_none_or(|lake| end >= lake.highest) {
                continue;
            }
            if let Err(watershed_hot::HotError::Damaged(damage)) = salvage::verify_log(&file) {
                finding = damage.to_string();
            }
            let loss = self.rebuild(shard, lake).await;
            let loss = loss.map_err(|cause| unrepaired(&finding, cause))?;
            if loss.had_entries {
                self.damages().found(group, &finding);
                self.end(group, &loss);
            } else {
                // So it is in a new folder, and after a kill in the first start.
                let warning = format!(
                    "{finding}: shard {shard} continues at position {}, and its events that were not archived yet are lost",
                    loss.next_seq
                );
                storage.warn(Topic::LostShard(shard), Some(warning));
            }
        }
        Ok(())
    }

    /// Opens a shard's replica, after replacing its file if that is damaged.
    pub(crate) async fn open(&mut self, shard: ShardId) -> Result<(), StartError> {
        let (group, founders) = (GroupId::of_shard(shard), self.control.founders(shard));
        if self.damages().unrepaired(group).is_none() {
            match self.opening.shard(shard, &founders).await {
                Err(StartError::Damaged(damage)) => self.damages().found(group, &damage),
                opened => return opened,
            }
        }
        let finding = self.damages().unrepaired(group).unwrap_or_default();
        if let Err(cause) = self.replace(shard, finding.clone()).await {
            self.postpone(group, &cause);
            return Err(unrepaired(&finding, cause));
        }
        self.opening.shard(shard, &founders).await
    }

    async fn replace(&self, shard: ShardId, finding: String) -> Result<(), Cause> {
        let group = GroupId::of_shard(shard);
        if self.control.holds_alone(shard) {
            let lake = self.lake_end(shard).await?;
            let loss = self.rebuild(shard, lake).await?;
            self.end(group, &loss);
            return Ok(());
        }
        let file = self.opening.file(group);
        Ok(blocking(move || salvage::await_copy(&file, &finding)).await?)
    }

    async fn lake_end(&self, shard: ShardId) -> Result<Option<LakeEnd>, Cause> {
        let end = self.lake.of(shard).await;
        end.map_err(|cause| format!("the lake is needed to replace it: {cause}").into())
    }

    async fn rebuild(&self, shard: ShardId, lake: Option<LakeEnd>) -> Result<Loss, Cause> {
        let (file, me) = (self.opening.file(GroupId::of_shard(shard)), self.opening.me);
        Ok(blocking(move || Remains::rebuild(&file, &file, me, lake)).await?)
    }

    fn postpone(&mut self, group: GroupId, cause: &Cause) {
        self.retry_at = Instant::now() + RETRY;
        let obstacle = Some(cause.to_string());
        self.damages().advance(group, Stage::Found { obstacle });
    }

    /// Replaces a damaged control log, and closes damaged shards. Returns whether it has closed one.
    pub(crate) async fn look(&mut self) -> Result<bool, StartError> {
        self.control.publish_if_caught_up();
        self.follow_repairs();
        let (group, store) = self.control.replica();
        if let Some(damage) = self.damage(GroupId::CONTROL, &group, &store).await {
            self.replace_control(&group, store, &damage).await?;
        }
        let mut has_closed = false;
        for replica in self.opening.local.replicas() {
            let (shard, id) = (replica.id(), GroupId::of_shard(replica.id()));
            let Some(damage) = self.damage(id, &replica.group, &replica.store).await else {
                continue;
            };
            self.damages().found(id, &damage);
            if self.control.holds_alone(shard) {
                if self.is_pausing() {
                    continue;
                }
                // It could not be opened again without the lake, and may still take events.
                if let Err(cause) = self.lake_end(shard).await {
                    self.postpone(id, &cause);
                    continue;
                }
            }
            replica.group.hand_over().await;
            self.opening.close_shard(shard).await;
            has_closed = true;
        }
        Ok(has_closed)
    }

    async fn damage(&mut self, id: GroupId, group: &Group, store: &Store) -> Option<Damage> {
        if store.damage().is_none() && (group.failure().is_none() || self.cleared.contains(&id)) {
            return None;
        }
        let (store, file) = (store.clone(), self.opening.file(id));
        let damage = blocking(move || {
            // Files that vanish end the node: their disk may have been unmounted.
            store.check_files().ok()?;
            salvage::damage_of(&store, &file)
        });
        let damage = damage.await;
        self.cleared.extend(damage.is_none().then_some(id));
        damage
    }

    /// The only node of a cluster has the whole state in its memory.
    async fn replace_control(
        &self,
        group: &Group,
        store: Store,
        damage: &Damage,
    ) -> Result<(), StartError> {
        self.damages().found(GroupId::CONTROL, damage);
        group.hand_over().await;
        self.control.stop().await;
        let (view, status) = (self.control.view(), group.status());
        let is_alone = view.current_nodes().count() == 1;
        let end = End {
            next_lsn: Lsn(status.last.map_or(0, |last| last.0 + 1)),
            next_seq: Seq::FIRST,
            term: status.term,
        };
        let (file, finding) = (self.opening.file(GroupId::CONTROL), damage.to_string());
        let replaced = blocking(move || {
            store.close();
            match is_alone {
                true => salvage::rebuild_control(&file, &view, end),
                false => salvage::await_copy(&file, &finding),
            }
        });
        let replaced = replaced.await;
        replaced.map_err(|cause| unrepaired(&damage.to_string(), cause.into()))?;
        if is_alone {
            self.end(GroupId::CONTROL, &salvage::EVERYTHING_KEPT);
        }
        self.control.reopen(&self.opening, is_alone).await
    }

    /// Ends the reports of copies that are complete, and forgets those whose files are gone.
    fn follow_repairs(&mut self) {
        let checks_kept = self.kept_checked_at.elapsed() >= KEPT_CHECK;
        if checks_kept {
            self.kept_checked_at = Instant::now();
        }
        for (id, report) in self.damages().all() {
            match (report.stage, self.opening.local.group(id)) {
                (Stage::Copying, Some(group)) if group.damage().is_none() => self.end(id, &COPIED),
                (Stage::Over { outcome, kept }, _) if kept.is_some() && checks_kept => {
                    let file = self.opening.file(id);
                    // The other replicas have all of it, and writes wait for the space.
                    if outcome == COPIED && self.opening.storage.space().is_low() {
                        drop(watershed_hot::remove_kept(&file));
                    }
                    if watershed_hot::kept(&file).is_none() {
                        self.damages().forget(id);
                    }
                }
                _ => {}
            }
        }
    }
}

fn unrepaired(finding: &str, cause: Cause) -> StartError {
    let finding = finding.to_owned();
    StartError::Unrepaired { finding, cause }
}
