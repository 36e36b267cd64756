//! Maintenance of all tables, one after the other. One that fails does not hold up the others.

pub(crate) mod compact;
pub(crate) mod delete;
pub(crate) mod expire;
mod marks;
pub(crate) mod orphans;
pub(crate) mod referenced;
mod repair;
pub(crate) mod round;

use std::time::Instant;

use watershed_schema::Epoch;
use watershed_supervision::boxed;

use crate::partitioning::Partitioning;
use crate::table::erasure;
use crate::{
    Compacted, CompactionLimits, DeleteFilter, Deleted, EventTable, Expired, Lake, LakeError,
    Logged, OrphanRule, Orphans, Progress, Round, SnapshotInfo, SnapshotRetention, Workers,
};

impl Lake {
    /// Whether the snapshots before a deletion have expired, so that only orphans may still have its rows.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn is_erasure_due(&self) -> Result<bool, LakeError> {
        let tables = self.pin_all().await?;
        Ok(tables
            .iter()
            .any(|pinned| !erasure::expired(pinned.table.metadata()).is_empty()))
    }

    /// Runs a round of compaction as the only writer.
    ///
    /// # Errors
    /// As [`Lake::compact_in`].
    #[boxed]
    pub async fn compact(
        &self,
        limits: &CompactionLimits,
        epoch: Epoch,
    ) -> Result<Option<Compacted>, LakeError> {
        let workers = Workers::default();
        self.compact_in(
            &Round::exclusive(&workers, limits, epoch),
            &mut Progress::default(),
        )
        .await
    }

    /// Replaces small files by longer ones; `None` when there is nothing to gain. Files that were
    /// archived after a job's first round are left to the next job. Decoding and encoding are work for a
    /// thread of its own. A dropped call leaves files that no snapshot names.
    ///
    /// # Errors
    /// [`LakeError::Overtaken`] when another writer came first and [`LakeError::Fenced`]: nothing is changed.
    /// [`LakeError::NotCompactable`] for a table that others have given deletes, or a catalog without [`crate::Updates`].
    /// [`LakeError::Iceberg`] may mean unknown: the next round sees what is the case.
    #[boxed]
    pub async fn compact_in(
        &self,
        round: &Round<'_>,
        progress: &mut Progress,
    ) -> Result<Option<Compacted>, LakeError> {
        let (mut all, mut failed, started) = (None::<Compacted>, None, Instant::now());
        for table in self.tables().await? {
            let progress = progress.tables.entry(table.name().to_owned()).or_default();
            if progress.is_compacted {
                continue;
            }
            if let Some(sum) = all
                .as_mut()
                .filter(|_| started.elapsed() > round.deadline / 2)
            {
                sum.has_more = true;
                break;
            }
            match Box::pin(table.compact(round, progress)).await {
                Ok(done) => {
                    progress.is_compacted = done.is_none_or(|done| !done.has_more);
                    all = all.into_iter().chain(done).reduce(Compacted::and);
                }
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        failed
            .filter(|_| all.is_none_or(|all| !all.has_more))
            .map_or(Ok(all), Err)
    }

    /// Runs a round of deletion as the only writer.
    ///
    /// # Errors
    /// As [`Lake::compact_in`].
    #[boxed]
    pub async fn delete(
        &self,
        filter: &DeleteFilter,
        limits: &CompactionLimits,
        epoch: Epoch,
    ) -> Result<Option<Deleted>, LakeError> {
        let workers = Workers::default();
        self.delete_in(
            &Round::exclusive(&workers, limits, epoch),
            filter,
            &mut Progress::default(),
        )
        .await
    }

    /// Takes these rows away, as far as the round's limits go; `None` when there are none. `progress`
    /// belongs to this one filter.
    ///
    /// # Errors
    /// As [`Lake::compact_in`], once the other tables are done.
    #[boxed]
    pub async fn delete_in(
        &self,
        round: &Round<'_>,
        filter: &DeleteFilter,
        progress: &mut Progress,
    ) -> Result<Option<Deleted>, LakeError> {
        let (mut all, mut failed, mut tables) = (None, None, self.tables().await?);
        tables.retain(|table| may_hold(table, filter));
        progress
            .tables
            .retain(|name, _| tables.iter().any(|table| table.name() == name));
        for table in tables {
            let sweep = &mut progress
                .tables
                .entry(table.name().to_owned())
                .or_default()
                .sweep;
            match Box::pin(table.delete(round, filter, progress.id.as_deref(), sweep)).await {
                Ok(done) => all = all.into_iter().chain(done).reduce(Deleted::and),
                Err(error) => {
                    sweep.files_left = sweep.files_left.max(1);
                    failed = failed.or(Some(error));
                }
            }
        }
        failed.filter(|_| all.is_none()).map_or(Ok(all), Err)
    }

    /// Runs a round of expiry as the only writer.
    ///
    /// # Errors
    /// As [`Lake::expire_in`].
    #[boxed]
    pub async fn expire(
        &self,
        retention: &SnapshotRetention,
        epoch: Epoch,
    ) -> Result<Option<Expired>, LakeError> {
        let (workers, limits) = (Workers::default(), CompactionLimits::default());
        let now_ms = chrono::Utc::now().timestamp_millis();
        self.expire_in(
            &Round::exclusive(&workers, &limits, epoch),
            retention,
            now_ms,
        )
        .await
    }

    /// Expires snapshots that are no longer needed at `now_ms`; `None` if there are none. Other branches and
    /// tags keep their snapshots.
    ///
    /// # Errors
    /// [`LakeError::Overtaken`] when another commit needs what was to go and [`LakeError::Fenced`]: nothing is changed.
    /// [`LakeError::NotCompactable`] for a table whose `gc.enabled` is off, or a catalog without [`crate::Updates`].
    /// [`LakeError::Iceberg`] may mean unknown: then no file is deleted.
    #[boxed]
    pub async fn expire_in(
        &self,
        round: &Round<'_>,
        retention: &SnapshotRetention,
        now_ms: i64,
    ) -> Result<Option<Expired>, LakeError> {
        let (mut all, mut failed) = (None::<Expired>, None);
        for table in self.tables().await? {
            match Box::pin(table.expire(round, retention, now_ms)).await {
                Ok(None) => {}
                Ok(Some(done)) => {
                    let sum = all.get_or_insert_default();
                    sum.snapshots += done.snapshots;
                    sum.files += done.files;
                    sum.undeleted.extend(done.undeleted);
                    sum.has_more |= done.has_more;
                }
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        failed.map_or(Ok(all), Err)
    }

    /// Tries again to delete [`Expired::undeleted`] files, and returns those that still stay. Files
    /// outside the tables' locations are left alone: after a restore they are another lake's.
    ///
    /// # Errors
    /// When the catalog fails.
    #[boxed]
    pub async fn delete_again(&self, paths: &[String]) -> Result<Vec<String>, LakeError> {
        let mut left = Vec::new();
        for pinned in self.pin_all().await? {
            let folder = format!(
                "{}/",
                pinned.table.metadata().location().trim_end_matches('/')
            );
            let inside = Vec::from_iter(
                paths
                    .iter()
                    .filter(|path| path.starts_with(&folder))
                    .cloned(),
            );
            left.extend(expire::gone::delete(pinned.table.file_io(), inside).await.1);
        }
        Ok(left)
    }

    /// Removes files under the tables that no snapshot names, no metadata and nothing in the shards' logs.
    ///
    /// # Errors
    /// [`LakeError::Fenced`], [`LakeError::NotCompactable`] for a listing that lacks what a table names or a table whose
    /// `gc.enabled` is off, and [`LakeError::Iceberg`]: then nothing of that table is removed.
    #[boxed]
    pub async fn remove_orphans(
        &self,
        rule: &OrphanRule,
        logged: &Logged,
        epoch: Epoch,
    ) -> Result<Orphans, LakeError> {
        let (tables, mut all, mut failed) = (self.tables().await?, Orphans::default(), None);
        for table in &tables {
            match table.remove_orphans(rule, logged, &tables, epoch).await {
                Ok(found) => all.add(found),
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        failed.map_or(Ok(all), Err)
    }

    /// From now on files of all tables are cut like this. Nothing happens when they are already.
    ///
    /// # Errors
    /// As [`EventTable::partition_by`].
    #[boxed]
    pub async fn partition_by(&self, by: Partitioning) -> Result<(), LakeError> {
        for table in self.tables().await? {
            table.partition_by(by).await?;
        }
        Ok(())
    }

    /// Snapshots of the shared table that are not expired, newest first.
    ///
    /// # Errors
    /// As [`EventTable::snapshots`].
    #[boxed]
    pub async fn snapshots(&self) -> Result<Vec<SnapshotInfo>, LakeError> {
        self.shared.snapshots().await
    }

    /// The table of this name; without one, the shared one.
    ///
    /// # Errors
    /// [`LakeError::UnknownTable`]; when the catalog or the storage fails.
    #[boxed]
    pub async fn table(&self, name: &str) -> Result<EventTable, LakeError> {
        if name.is_empty() || name == self.shared.name() {
            return Ok(self.shared.clone());
        }
        let tables = self.tables().await?;
        if let Some(table) = tables.iter().find(|table| table.name() == name) {
            return Ok(table.clone());
        }
        let known = tables
            .iter()
            .map(EventTable::name)
            .collect::<Vec<_>>()
            .join(", ");
        Err(LakeError::UnknownTable {
            request: name.to_owned(),
            known,
        })
    }
}

/// Whether the filter can match rows of the table.
fn may_hold(table: &EventTable, delete_filter: &DeleteFilter) -> bool {
    match delete_filter {
        DeleteFilter::Tenant { ns, .. } => table
            .tenant
            .as_ref()
            .is_none_or(|tenant| tenant.as_str() == ns),
        DeleteFilter::Older { .. } => true,
    }
}
