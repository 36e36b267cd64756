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

use crate::catalog::pinned::unchanged;
use crate::catalog::refs::refs;
use crate::table::fence;
use crate::{EventTable, LakeError, Round, Updates, storage::backoff};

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
    ) -> Result<Option<Expired>, LakeError> {
        let updates = self.updates()?;
        let table = self.load().await?;
        fence(&table, round.epoch)?;
        let mut plan = plan(&table, retention)?;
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
            .in_turn(Box::pin(self.forget(
                updates,
                &plan,
                retention,
                round.epoch,
            )))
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

    async fn forget(
        &self,
        updates: &dyn Updates,
        plan: &[i64],
        retention: &SnapshotRetention,
        epoch: Epoch,
    ) -> Result<(), LakeError> {
        let attempt = || self.try_forget(updates, plan, retention, epoch);
        attempt
            .retry(backoff::commit())
            .when(LakeError::is_retryable)
            .await
    }

    async fn try_forget(
        &self,
        updates: &dyn Updates,
        ids: &[i64],
        retention: &SnapshotRetention,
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
        let unneeded = plan(&table, retention)?;
        if !ids.iter().all(|id| unneeded.contains(id)) {
            return Err(LakeError::Overtaken);
        }
        updates
            .update(&self.ident, unchanged(&table), changes(&table, ids))
            .await?;
        Ok(())
    }

    /// The way into the catalog.
    pub(crate) fn updates(&self) -> Result<&dyn Updates, LakeError> {
        let without = || {
            LakeError::NotCompactable("the catalog does not support this kind of commit".to_owned())
        };
        self.updates.as_deref().ok_or_else(without)
    }
}

fn plan(table: &Table, retention: &SnapshotRetention) -> Result<Vec<i64>, LakeError> {
    collectable(table)?;
    let refs = refs(table.metadata())?;
    Ok(history::unneeded(
        table.metadata(),
        &refs,
        retention,
        chrono::Utc::now().timestamp_millis(),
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

fn changes(table: &Table, plan: &[i64]) -> Vec<TableUpdate> {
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
