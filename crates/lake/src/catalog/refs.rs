//! The branches and tags of a table. The `iceberg` crate keeps them to itself, but writes them.

use std::collections::BTreeMap;

use iceberg::TableRequirement;
use iceberg::spec::{MAIN_BRANCH, SnapshotReference, SnapshotRetention, TableMetadata};
use iceberg::table::Table;
use serde::Deserialize;

#[derive(Deserialize)]
struct Written {
    refs: Option<BTreeMap<String, SnapshotReference>>,
}

/// Branches and tags by name.
pub(crate) fn refs(
    metadata: &TableMetadata,
) -> serde_json::Result<BTreeMap<String, SnapshotReference>> {
    let written: Written = serde_json::from_slice(&serde_json::to_vec(metadata)?)?;
    Ok(written.refs.unwrap_or_default())
}

/// The settings that another engine has given the branch `main`. Each commit must repeat them.
pub(crate) fn main_retention(
    metadata: &TableMetadata,
) -> serde_json::Result<Option<SnapshotRetention>> {
    let retention = refs(metadata)?
        .remove(MAIN_BRANCH)
        .map(|main| main.retention);
    Ok(retention.filter(|set| *set != SnapshotRetention::branch(None, None, None)))
}

/// Commit requirements: it is still the same table, and no snapshot was committed since it was loaded.
pub(crate) fn unchanged(table: &Table) -> Vec<TableRequirement> {
    let (uuid, snapshot_id) = (
        table.metadata().uuid(),
        table.metadata().current_snapshot_id(),
    );
    vec![
        TableRequirement::UuidMatch { uuid },
        TableRequirement::RefSnapshotIdMatch {
            r#ref: MAIN_BRANCH.to_owned(),
            snapshot_id,
        },
    ]
}
