//! The files that a snapshot holds, from the cached manifests.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::ManifestFile;

use crate::manifest_entry::{Entries, Entry};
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

/// A manifest and its entries.
pub(crate) type Listed = (ManifestFile, Arc<Entries>);

/// Reads manifests concurrently.
pub(crate) fn read(
    pinned: &Pinned,
    manifests: Vec<ManifestFile>,
) -> BoxStream<'_, Result<Listed, LakeError>> {
    let one = move |manifest: ManifestFile| async move {
        let entries = pinned.entries(&manifest).await?;
        Ok((manifest, entries))
    };
    stream::iter(manifests)
        .map(one)
        .buffered(CONCURRENT_READS)
        .boxed()
}

/// The manifests that have live entries, if the table's files can be rewritten.
pub(crate) async fn rewritable(pinned: &Pinned) -> Result<Vec<ManifestFile>, LakeError> {
    fit::check_format(pinned.table.metadata())?;
    let manifests = pinned.manifests().await?;
    manifests.iter().try_for_each(fit::check_deletes)?;
    Ok(manifests.to_vec())
}

/// The manifests of the snapshot that are among these files or list one of them.
pub(crate) async fn holding(
    pinned: &Pinned,
    paths: &BTreeSet<String>,
) -> Result<Vec<ManifestFile>, LakeError> {
    let (mut listed, mut found) = (read(pinned, pinned.manifests().await?.to_vec()), Vec::new());
    while let Some((manifest, entries)) = listed.try_next().await? {
        if paths.contains(&manifest.manifest_path) || lists_any(&entries.live, paths) {
            found.push(manifest);
        }
    }
    Ok(found)
}

pub(crate) fn lists_any(entries: &[Entry], paths: &BTreeSet<String>) -> bool {
    entries.iter().any(|entry| paths.contains(&entry.file.path))
}
