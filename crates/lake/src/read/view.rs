//! A consistent view of one tenant: snapshots of the shared table and of its own table, if any.
//!
//! Commits go to the own table first, so the shared one is pinned first: every row below its
//! watermark is then in one of the two snapshots. The opposite order would miss a commit between
//! the pins. The view's watermark is the greater of the two, per shard.
//!
//! If the own table is ahead, it has the rows between the watermarks only if the shared table did
//! not advance meanwhile. The shared table is therefore loaded again, and pinning restarts if it
//! did.

use std::time::Instant;

use watershed_schema::{Seq, TenantId};
use watershed_supervision::boxed;

use crate::read::{FileOfShard, Pinned, ShardRows};
use crate::{Freshness, Lake, LakeError, Moment, Watermark};

/// Snapshots of the tables that hold a tenant's rows; later commits do not change them.
#[derive(Clone, Debug)]
pub struct View {
    /// The tenant's rows below are in them, and none of its rows from here on.
    pub watermark: Watermark,
    /// The shared table, then the tenant's own.
    pub tables: Vec<Pinned>,
    tenant: TenantId,
}

/// A file of a shard, and the table that it is of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileOfView {
    /// Place among [`View::tables`].
    pub table: usize,
    /// The file.
    pub of_shard: FileOfShard,
}

impl Lake {
    /// Pins what a tenant's rows are read from.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn view(&self, tenant: &TenantId) -> Result<View, LakeError> {
        self.recent_view(tenant, &Freshness::since(Some(Instant::now())))
            .await
    }

    /// Like [`Lake::view`], with tables that were loaded earlier if they are fresh enough.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn recent_view(
        &self,
        tenant: &TenantId,
        wanted: &Freshness,
    ) -> Result<View, LakeError> {
        let after = |at| Freshness::since(wanted.since.max(Some(at)));
        let age_max = self.table_age_max;
        let (mut shared, mut shared_at) = self.shared.pin_recent(wanted, age_max).await?;
        loop {
            let Some(own) = self.shared.own_of(&shared.table, tenant)? else {
                return Ok(View::of(tenant, vec![shared]));
            };
            watershed_supervision::fail_point!("lake::between_pins");
            let (own, own_at) = own.pin_recent(&after(shared_at), age_max).await?;
            if !is_ahead(&own.watermark, &shared.watermark) {
                return Ok(View::of(tenant, vec![shared, own]));
            }
            let (again, again_at) = self.shared.pin_recent(&after(own_at), age_max).await?;
            if again.watermark == shared.watermark {
                return Ok(View::of(tenant, vec![shared, own]));
            }
            (shared, shared_at) = (again, again_at);
        }
    }
}

/// Whether a table has a shard further than another.
fn is_ahead(own: &Watermark, shared: &Watermark) -> bool {
    own.iter()
        .any(|(shard, seq)| *seq > shared.get(shard).copied().unwrap_or(Seq::FIRST))
}

impl View {
    fn of(tenant: &TenantId, tables: Vec<Pinned>) -> Self {
        let mut watermark = Watermark::new();
        for (shard, seq) in tables.iter().flat_map(|table| &table.watermark) {
            let at = watermark.entry(*shard).or_insert(*seq);
            *at = (*at).max(*seq);
        }
        Self {
            watermark,
            tables,
            tenant: tenant.clone(),
        }
    }

    /// Whether no table has a snapshot.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.tables.iter().all(|table| table.snapshot_id.is_none())
    }

    /// The tables as they were, as far as the pinned snapshots know of it. A snapshot's number means the moment of that
    /// snapshot, whichever of the tables has it.
    ///
    /// # Errors
    /// [`LakeError::NoSnapshot`] when there was none yet, one that is needed is expired, or rows of
    /// the tenant were deleted since.
    pub fn at(&self, moment: Moment) -> Result<Self, LakeError> {
        let at = |table: &Pinned| {
            let own = match moment {
                Moment::Time { .. } => moment,
                Moment::Snapshot(id) => {
                    (self.tables.iter()).find_map(|owner| table.moment_of(owner, id))?
                }
            };
            let is_younger = matches!(own, Moment::Time { at_ms } if table.is_younger(at_ms));
            (!is_younger).then(|| table.at(own))
        };
        let found = self.tables.iter().filter_map(at);
        let mut found = found.collect::<Result<Vec<_>, LakeError>>()?;
        if found.is_empty() {
            found.push(self.tables[0].at(moment)?);
        }
        for table in &found {
            table.check_not_erased(&self.tenant, moment)?;
        }
        Ok(Self::of(&self.tenant, found))
    }

    /// Files that may hold these rows, by their lowest number ([`Pinned::files_of_shard`]).
    ///
    /// # Errors
    /// When manifests cannot be read.
    #[boxed]
    pub async fn files_of_shard(&self, wanted: &ShardRows) -> Result<Vec<FileOfView>, LakeError> {
        let mut files = Vec::new();
        for (table, pinned) in self.tables.iter().enumerate() {
            let before = (table == 0).then(|| pinned.last_without(wanted)).flatten();
            let of_table = pinned.files_after(before, wanted).await?;
            files.extend(
                of_table
                    .into_iter()
                    .map(|of_shard| FileOfView { table, of_shard }),
            );
        }
        files.sort_by_key(|file| file.of_shard.from);
        Ok(files)
    }
}
