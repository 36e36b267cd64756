//! Which files snapshots name: manifest lists, manifests, and the files that those list.

use std::collections::BTreeMap;

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::{ManifestFile, ManifestList, PartitionSpec, SnapshotRef};
use iceberg::table::Table;

use crate::LakeError;
use crate::manifest_entry::Entries;
use crate::read::manifests::spec_of;

/// Lists or manifests that are read at a time.
const READS: usize = 32;

/// The manifest lists of these snapshots, in any order.
pub(crate) fn lists<'a>(
    table: &Table,
    snapshots: impl IntoIterator<Item = &'a SnapshotRef>,
) -> BoxStream<'static, iceberg::Result<ManifestList>> {
    let readers = Vec::from_iter(
        snapshots
            .into_iter()
            .map(|snapshot| table.manifest_list_reader(snapshot)),
    );
    stream::iter(readers)
        .map(|reader| async move { reader.load().await })
        .buffer_unordered(READS)
        .boxed()
}

/// Manifests of all these snapshots, by path.
pub(crate) async fn manifests(
    table: &Table,
    snapshots: impl IntoIterator<Item = &SnapshotRef>,
) -> Result<BTreeMap<String, ManifestFile>, LakeError> {
    let mut lists = lists(table, snapshots);
    let mut found = BTreeMap::new();
    while let Some(list) = lists.try_next().await? {
        found.extend(
            list.consume_entries()
                .into_iter()
                .map(|manifest| (manifest.manifest_path.clone(), manifest)),
        );
    }
    Ok(found)
}

/// Calls `each` with every file that these manifests list as a part of their snapshot.
pub(crate) async fn files(
    table: &Table,
    manifests: impl IntoIterator<Item = &ManifestFile>,
    mut each: impl FnMut(&str),
) -> Result<(), LakeError> {
    let manifests: Vec<_> = manifests.into_iter().cloned().collect();
    // The spec of an old manifest may have been removed, and paths do not depend on it.
    let load = |manifest: ManifestFile| async move {
        let unknown = PartitionSpec::unpartition_spec();
        let spec = spec_of(table, &manifest).map_or(&unknown, |spec| spec);
        Entries::read(table, &manifest, spec).await
    };
    let mut loaded = stream::iter(manifests).map(load).buffer_unordered(READS);
    while let Some(entries) = loaded.try_next().await? {
        entries.live.iter().for_each(|entry| each(&entry.file.path));
    }
    Ok(())
}
