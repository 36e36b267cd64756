//! Old snapshots leave the table, and with them the files that only they named.
//!
//! Files are deleted only once the table, read again, is seen not to have the snapshots any longer; whatever is unknown
//! deletes nothing and leaves the files to the removal of orphans.

pub(crate) mod gone;
pub(crate) mod history;

use std::time::Duration;

use backon::Retryable;
use iceberg::TableUpdate;
use iceberg::table::Table;
use watershed_schema::Epoch;

use crate::catalog::commits::Commits;
use crate::catalog::refs::{refs, unchanged};
use crate::catalog::timeline::{SKEW_MS_MAX, claimed_ms};
use crate::table::fence;
use crate::{EventTable, LakeError, Round, storage::backoff};

/// Which snapshots stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotRetention {
    /// A snapshot that was current within this time is kept, because a reader may have pinned it.
    pub age: Duration,
    /// As many of the newest stay, whatever their age, but none from before rows were deleted; at least one.
    pub count: usize,
    /// Beyond as many, the oldest go whatever their age, because each commit writes the list of all.
    pub count_max: usize,
}

/// The snapshots that one round expires.
const SNAPSHOTS_MAX: usize = 1_024;

/// The result of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Expired {
    /// Snapshots.
    pub snapshots: usize,
    /// Deleted files that no other snapshot names, data and metadata.
    pub files: usize,
    /// The files that could not be deleted.
    pub undeleted: Vec<String>,
    /// Whether more snapshots are due.
    pub has_more: bool,
}

impl EventTable {
    /// Runs a round of [`crate::Lake::expire_in`] in this table.
    pub(crate) async fn expire(
        &self,
        round: &Round<'_>,
        retention: &SnapshotRetention,
        now_ms: i64,
    ) -> Result<Option<Expired>, LakeError> {
        self.updates()?;
        let mut table = self.load().await?;
        fence(&table, round.epoch)?;
        if is_from_the_future(&table, now_ms) {
            round
                .in_turn(Box::pin(self.date(round.epoch, now_ms)))
                .await?;
            table = self.load().await?;
        }
        let mut plan = plan(&table, retention, now_ms)?;
        if plan.is_empty() {
            return Ok(None);
        }
        let has_more = plan.len() > SNAPSHOTS_MAX;
        plan.sort_by_key(|id| {
            table
                .metadata()
                .snapshot_by_id(*id)
                .map(|one| one.sequence_number())
        });
        plan.truncate(SNAPSHOTS_MAX);
        let gone = gone::Gone::of(&table, &plan).await?;
        round
            .in_turn(Box::pin(self.forget(&plan, retention, now_ms, round.epoch)))
            .await?;
        watershed_supervision::fail_point!("lake::after_expire");
        let now = self.load().await?;
        if plan
            .iter()
            .any(|id| now.metadata().snapshot_by_id(*id).is_some())
        {
            return Err(LakeError::NotCompactable(
                "snapshots that were removed are there again".to_owned(),
            ));
        }
        let (files, undeleted) = gone.delete(&now).await?;
        Ok(Some(Expired {
            snapshots: plan.len(),
            files,
            undeleted,
            has_more,
        }))
    }

    /// Snapshots from the future begin to age with the next one, which a quiet table would not get.
    async fn date(&self, epoch: Epoch, now_ms: i64) -> Result<(), LakeError> {
        let table = self.load().await?;
        fence(&table, epoch)?;
        if is_from_the_future(&table, now_ms) {
            self.append_nothing(table, epoch).await?;
        }
        Ok(())
    }

    async fn forget(
        &self,
        plan: &[i64],
        retention: &SnapshotRetention,
        now_ms: i64,
        epoch: Epoch,
    ) -> Result<(), LakeError> {
        let attempt = || self.try_forget(plan, retention, now_ms, epoch);
        attempt
            .retry(backoff::commit())
            .when(LakeError::is_retryable)
            .await
    }

    async fn try_forget(
        &self,
        ids: &[i64],
        retention: &SnapshotRetention,
        now_ms: i64,
        epoch: Epoch,
    ) -> Result<(), LakeError> {
        let table = self.load().await?;
        if ids
            .iter()
            .all(|id| table.metadata().snapshot_by_id(*id).is_none())
        {
            return Ok(());
        }
        fence(&table, epoch)?;
        // Commits meanwhile are fine, unless one needs what was to go.
        let unneeded = plan(&table, retention, now_ms)?;
        if !ids.iter().all(|id| unneeded.contains(id)) {
            return Err(LakeError::Overtaken);
        }
        self.updates()?
            .update(&table, unchanged(&table), changes(&table, ids))
            .await?;
        Ok(())
    }

    /// The way into the catalog.
    pub(crate) fn updates(&self) -> Result<&Commits, LakeError> {
        let without = || {
            LakeError::NotCompactable("the catalog does not support this kind of commit".to_owned())
        };
        self.updates.as_ref().ok_or_else(without)
    }
}

fn is_from_the_future(table: &Table, now_ms: i64) -> bool {
    let current = table.metadata().current_snapshot();
    current.is_some_and(|one| claimed_ms(one).saturating_sub(now_ms) > SKEW_MS_MAX)
}

fn plan(table: &Table, retention: &SnapshotRetention, now_ms: i64) -> Result<Vec<i64>, LakeError> {
    collectable(table)?;
    let refs = refs(table.metadata())?;
    Ok(history::unneeded(
        table.metadata(),
        &refs,
        retention,
        now_ms,
    ))
}

/// Whether anything of the table may be deleted: its owner can forbid it.
pub(crate) fn collectable(table: &Table) -> Result<(), LakeError> {
    let allowed = table
        .metadata()
        .properties()
        .get("gc.enabled")
        .is_none_or(|value| !value.eq_ignore_ascii_case("false"));
    if allowed {
        Ok(())
    } else {
        Err(LakeError::NotCompactable(
            "the table's property gc.enabled is false".to_owned(),
        ))
    }
}

/// The updates that remove these snapshots.
pub(crate) fn changes(table: &Table, plan: &[i64]) -> Vec<TableUpdate> {
    let metadata = table.metadata();
    let mut changes = Vec::new();
    for snapshot_id in plan.iter().copied() {
        // Catalogs on Iceberg Java up to 1.8 take one id in an update.
        changes.push(TableUpdate::RemoveSnapshots {
            snapshot_ids: vec![snapshot_id],
        });
        if metadata.statistics_for_snapshot(snapshot_id).is_some() {
            changes.push(TableUpdate::RemoveStatistics { snapshot_id });
        }
        if metadata
            .partition_statistics_for_snapshot(snapshot_id)
            .is_some()
        {
            changes.push(TableUpdate::RemovePartitionStatistics { snapshot_id });
        }
    }
    changes
}
