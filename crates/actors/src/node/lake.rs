//! A node's operations on the lake.

use watershed_lake::Rows;
use watershed_schema::proto::{
    DeadLetter, MaintenanceJob, PeerDeleteFilter, Purged, Replayed, UpkeepStep,
};
use watershed_schema::{Row, Seq, ShardId, TenantId};
use watershed_supervision::boxed;

use super::Node;
use crate::archiver::{ArchiveError, ArchiverHandle, MaintenanceError};

impl Node {
    /// The state of the disk and the lake.
    #[must_use]
    pub fn storage(&self) -> &crate::Storage {
        &self.inner.storage
    }

    /// Checks that the files of its replicas are still in the data folder.
    ///
    /// # Errors
    /// When one was deleted, moved or replaced.
    pub fn check_files(&self) -> Result<(), watershed_hot::HotError> {
        self.inner.control.replica().1.check_files()?;
        (self.replicas().iter()).try_for_each(|replica| replica.store.check_files())
    }

    /// Archives everything that is committed now and waits for the snapshot. `false`: it could not, now.
    #[boxed]
    pub async fn flush(&self) -> bool {
        match &self.inner.archiver {
            Some(archiver) => archiver.flush().await,
            None => false,
        }
    }

    /// The dead letters of all shards.
    ///
    /// # Errors
    /// When a shard does not answer.
    #[boxed]
    pub async fn dead_letters(&self) -> Result<Vec<DeadLetter>, ArchiveError> {
        let Some(archiver) = &self.inner.archiver else {
            return Ok(Vec::new());
        };
        archiver.dead_letters().await
    }

    /// A dead letter and its rows, if it exists.
    ///
    /// # Errors
    /// When a shard does not respond or the file cannot be read.
    #[boxed]
    pub async fn dead_letter(
        &self,
        name: &str,
    ) -> Result<Option<(DeadLetter, Rows)>, ArchiveError> {
        let Some(archiver) = &self.inner.archiver else {
            return Ok(None);
        };
        archiver.dead_letter(name).await
    }

    /// Runs of a tenant's events in a shard that are in dead letters, within `[from, to)`, in order.
    ///
    /// # Errors
    /// When the dead letters cannot be read.
    #[boxed]
    pub async fn dead_letter_ranges(
        &self,
        tenant: &TenantId,
        shard: ShardId,
        from: Seq,
        to: Seq,
    ) -> Result<Vec<(Seq, Seq)>, ArchiveError> {
        let Some(archiver) = &self.inner.archiver else {
            return Ok(Vec::new());
        };
        archiver.dead_letter_ranges(tenant, shard, from, to).await
    }

    /// The positions of a tenant's rows in dead letters that match with theirs.
    ///
    /// # Errors
    /// When the dead letters cannot be read.
    #[boxed]
    pub async fn find_in_dead_letters(
        &self,
        tenant: &TenantId,
        matches: &mut (dyn FnMut(u64, &Row<'_>) -> bool + Send),
    ) -> Result<Vec<u64>, ArchiveError> {
        let Some(archiver) = &self.inner.archiver else {
            return Ok(Vec::new());
        };
        archiver.find_in_dead_letters(tenant, matches).await
    }

    /// The number of dead letters in this node's replicas.
    #[must_use]
    pub fn dead_letter_count(&self) -> usize {
        self.inner
            .archiver
            .as_ref()
            .map_or(0, |archiver| archiver.dead_letter_count())
    }

    /// Makes the committer replay dead letters; all if `names` is empty.
    ///
    /// # Errors
    /// When none could be tried. The failure of a single one is in its result.
    #[boxed]
    pub async fn replay_dead_letters(
        &self,
        names: Vec<String>,
    ) -> Result<Vec<Replayed>, MaintenanceError> {
        self.archiver()?.replay(names).await
    }

    /// Makes the committer delete dead letters and their rows; `*` selects all.
    ///
    /// # Errors
    /// When none could be tried. The failure of a single one is in its result.
    #[boxed]
    pub async fn purge_dead_letters(
        &self,
        names: Vec<String>,
    ) -> Result<Vec<Purged>, MaintenanceError> {
        self.archiver()?.purge(names).await
    }

    /// Makes the committer run maintenance now, and returns its steps. `dry_run` only lists orphans.
    ///
    /// # Errors
    /// When there is no lake or no committer, or the committer fails.
    #[boxed]
    pub async fn maintain(&self, dry_run: bool) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        self.archiver()?.maintain(dry_run).await
    }

    /// Makes the committer delete rows of a tenant, including all that are
    /// committed now and those in dead letters. After a failed step the deletion is retried in the background.
    ///
    /// # Errors
    /// When there is no lake or no committer, or committed events cannot be archived. Nothing is deleted
    /// then.
    #[boxed]
    pub async fn delete(
        &self,
        filter: PeerDeleteFilter,
    ) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        self.archiver()?.delete(filter).await
    }

    /// Whether every node can delete by a text, and cancel a deletion.
    #[must_use]
    pub fn has_deletion_jobs(&self) -> bool {
        self.all_have(watershed_cluster::DELETION_JOBS_REVISION)
    }

    /// Makes the committer end a deletion, and returns its steps; none if the tenant has no such deletion.
    ///
    /// # Errors
    /// When there is no lake or no committer.
    #[boxed]
    pub async fn cancel_deletion(
        &self,
        tenant: &TenantId,
        id: &str,
    ) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        self.archiver()?.cancel(tenant.as_str(), id).await
    }

    /// A tenant's unfinished deletions as this node knows them, oldest first.
    #[must_use]
    pub fn deletions(&self, tenant: &TenantId) -> Vec<MaintenanceJob> {
        let mut jobs = crate::control::jobs::all(&self.cluster());
        jobs.retain(|job| job.tenant == tenant.as_str());
        jobs
    }

    fn archiver(&self) -> Result<&ArchiverHandle, MaintenanceError> {
        self.inner
            .archiver
            .as_deref()
            .ok_or_else(|| MaintenanceError::Failed("this node has no lake".to_owned()))
    }
}
