//! The record of a deletion in the table, from its commit until the older snapshots have expired.
//!
//! A table property has the sequence number of a tenant's last deletion. Time travel refuses the
//! tenant's earlier snapshots, and orphan removal does not wait for `orphan_age`.

use std::collections::BTreeSet;

use iceberg::TableUpdate;
use iceberg::spec::{Operation, Snapshot, TableMetadata};
use iceberg::table::Table;
use xxhash_rust::xxh3::xxh3_64;

use crate::catalog::refs::unchanged;
use crate::manifest_entry::has_stale_bounds;
use crate::{EventTable, LakeError};

/// The prefix of the table property, and of the same entry in the deletion's snapshot summary.
const ERASED: &str = "watershed.erased.";

/// The tenant of a deletion that a repair has made again. It counts as that of every tenant.
pub(crate) const UNKNOWN: &str = "";

/// The tenant is hashed, because old metadata files keep their properties.
pub(crate) fn key(tenant: &str) -> String {
    format!("{ERASED}{:016x}", xxh3_64(tenant.as_bytes()))
}

/// The recorded deletions: property and sequence number.
pub(crate) fn recorded(metadata: &TableMetadata) -> impl Iterator<Item = (&String, i64)> {
    (metadata.properties().iter())
        .filter(|(key, _)| key.starts_with(ERASED))
        .filter_map(|(key, number)| Some((key, number.parse().ok()?)))
}

/// The properties of the deletions that no snapshot precedes.
pub(crate) fn expired(metadata: &TableMetadata) -> Vec<String> {
    let oldest = metadata.snapshots().map(|one| one.sequence_number()).min();
    recorded(metadata)
        .filter(|(_, number)| oldest.is_none_or(|oldest| *number <= oldest))
        .map(|(key, _)| key.clone())
        .collect()
}

/// Whether a snapshot is older than the tenant's last deletion.
pub(crate) fn precedes(metadata: &TableMetadata, snapshot: &Snapshot, tenant: &str) -> bool {
    let ours = [tenant, UNKNOWN].map(key);
    recorded(metadata)
        .any(|(key, number)| ours.contains(key) && snapshot.sequence_number() < number)
}

/// Whether the snapshot may lack rows of its parent.
pub(crate) fn removes_rows(snapshot: &Snapshot) -> bool {
    matches!(
        snapshot.summary().operation,
        Operation::Delete | Operation::Overwrite
    )
}

/// Whether the snapshot is the deletion of another tenant's rows.
pub(crate) fn is_of_others(snapshot: &Snapshot, tenant: &str) -> bool {
    let mut keys = snapshot.summary().additional_properties.keys();
    let ours = [tenant, UNKNOWN].map(key);
    keys.any(|key| key.starts_with(ERASED) && !ours.contains(key))
}

/// Whether rows of the tenant that the current snapshot lacks may still be readable in its history
/// or in its manifests: after retention, a rollback, or a deletion by another engine or an earlier release.
pub(crate) async fn has_remains(table: &Table, tenant: &str) -> Result<bool, LakeError> {
    let metadata = table.metadata();
    let Some(current) = metadata.current_snapshot() else {
        return Ok(false);
    };
    let parent_with_same_rows = |child: &&Snapshot| {
        let parent = metadata.snapshot_by_id(child.parent_snapshot_id()?)?;
        (is_of_others(child, tenant) || !removes_rows(child)).then_some(parent.as_ref())
    };
    let covered: BTreeSet<i64> =
        std::iter::successors(Some(current.as_ref()), parent_with_same_rows)
            .map(Snapshot::snapshot_id)
            .collect();
    if metadata.snapshots().any(|snapshot| {
        !covered.contains(&snapshot.snapshot_id()) && !precedes(metadata, snapshot, tenant)
    }) {
        return Ok(true);
    }
    let list = table.manifest_list_reader(current).load().await?;
    // The deletion itself reads the manifests that have live files.
    let emptied = list
        .entries()
        .iter()
        .filter(|one| !one.has_added_files() && !one.has_existing_files());
    for manifest in emptied {
        let loaded = table.manifest_reader().read(manifest).await?;
        if loaded.entries().iter().any(|entry| has_stale_bounds(entry)) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl EventTable {
    /// Removes the records of deletions that no snapshot precedes. After a concurrent commit they
    /// stay until the next call.
    pub(crate) async fn finish_erasures(&self, table: &Table) {
        let removals = expired(table.metadata());
        let Some(updates) = self.updates.as_ref().filter(|_| !removals.is_empty()) else {
            return;
        };
        let changes = vec![TableUpdate::RemoveProperties { removals }];
        if let Err(error) = updates.update(table, unchanged(table), changes).await {
            tracing::debug!(%error, "the records of finished deletions stay");
        }
    }
}
