//! The files that a snapshot holds, from the cached manifests.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::ManifestFile;
use iceberg::table::Table;

use crate::manifest_entry::Entry;
use crate::storage::Files;
use crate::table::fit;
use crate::{LakeError, Pinned};

const CONCURRENT_READS: usize = 32;

/// A data file of the snapshot.
#[derive(Clone, Debug)]
pub(crate) struct LiveFile {
    pub(crate) path: String,
    pub(crate) bytes: u64,
    pub(crate) rows: u64,
}

impl LiveFile {
    pub(crate) fn of(entry: &Entry) -> Self {
        Self {
            path: entry.file.path.clone(),
            bytes: entry.file.size,
            rows: entry.file.rows,
        }
    }
}

/// A manifest and its live entries.
pub(crate) type Listed = (ManifestFile, Arc<[Entry]>);

/// The manifests of the current snapshot that have live entries.
pub(crate) async fn manifests(table: &Table, files: &Files) -> Result<Vec<Listed>, LakeError> {
    let pinned = Pinned::current(table.clone(), files)?;
    let manifests = pinned.manifests().await?;
    let reads = Vec::from_iter(manifests.iter().map(|one| pinned.entries(one).boxed()));
    let entries: Vec<_> = stream::iter(reads)
        .buffered(CONCURRENT_READS)
        .try_collect()
        .await?;
    Ok(manifests.iter().cloned().zip(entries).collect())
}

/// The same, if the table's files can be rewritten.
pub(crate) async fn rewritable(table: &Table, files: &Files) -> Result<Vec<Listed>, LakeError> {
    fit::check_format(table.metadata())?;
    let manifests = manifests(table, files).await?;
    for (manifest, _) in &manifests {
        fit::check_deletes(manifest)?;
    }
    Ok(manifests)
}

/// Whether the current snapshot holds one of these files, data or manifest.
pub(crate) async fn holds_any(
    table: &Table,
    files: &Files,
    paths: &BTreeSet<String>,
) -> Result<bool, LakeError> {
    let holds = |(manifest, entries): &Listed| {
        paths.contains(&manifest.manifest_path) || lists_any(entries, paths)
    };
    Ok(manifests(table, files).await?.iter().any(holds))
}

pub(crate) fn lists_any(entries: &[Entry], paths: &BTreeSet<String>) -> bool {
    entries.iter().any(|entry| paths.contains(&entry.file.path))
}
