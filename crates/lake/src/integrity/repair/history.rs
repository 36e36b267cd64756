//! All that can be read of a table's snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{FutureExt as _, StreamExt as _, stream};
use iceberg::spec::{ManifestFile, ManifestStatus, PartitionSpec};
use object_store::ObjectMeta;

use crate::format::avro;
use crate::manifest_entry::Entries;
use crate::read::manifests::spec_of;
use crate::storage::{Files, failed};
use crate::{LakeError, Pinned};

const READS: usize = 16;

/// A manifest, and its entries if it can be read.
pub(super) type Listed = (ManifestFile, Option<Arc<Entries>>);

#[derive(Debug, Default)]
pub(super) struct History {
    manifests: Vec<Listed>,
    /// The places in `manifests`, for each snapshot whose list can be read.
    lists: BTreeMap<i64, Vec<usize>>,
    /// The lists and manifests that are missing or damaged, with the reason.
    pub(super) bad: BTreeMap<String, String>,
    /// The snapshots that name one of them.
    pub(super) broken: Vec<i64>,
}

/// The changes in a commit's manifests.
#[derive(Debug, Default)]
pub(super) struct Changed {
    pub(super) removed: BTreeSet<String>,
    pub(super) removed_rows: u64,
    pub(super) added_rows: u64,
    pub(super) written_ms: i64,
}

impl History {
    pub(super) async fn read(pinned: &Pinned) -> Result<Self, LakeError> {
        let (table, mut history, mut places) = (&pinned.table, Self::default(), BTreeMap::new());
        let lists = Vec::from_iter(table.metadata().snapshots().map(|snapshot| {
            let reader = table.manifest_list_reader(snapshot);
            async move { (snapshot, reader.load().await) }.boxed()
        }));
        let mut lists = stream::iter(lists).buffered(READS);
        while let Some((snapshot, list)) = lists.next().await {
            let list = list.map_err(|error| LakeError::in_file(snapshot.manifest_list(), error));
            let Some(list) = history.unless_bad(list)? else {
                continue;
            };
            let place = |manifest: ManifestFile| {
                *places
                    .entry(manifest.manifest_path.clone())
                    .or_insert_with(|| {
                        history.manifests.push((manifest, None));
                        history.manifests.len() - 1
                    })
            };
            let list = list.consume_entries().into_iter().map(place).collect();
            history.lists.insert(snapshot.snapshot_id(), list);
        }
        let reads = history.manifests.iter().map(|(manifest, _)| {
            let (manifest, unknown) = (manifest.clone(), PartitionSpec::unpartition_spec());
            async move {
                let spec = spec_of(table, &manifest).map_or(&unknown, |spec| spec);
                Entries::read(table, &manifest, spec).await
            }
            .boxed()
        });
        let mut reads = stream::iter(Vec::from_iter(reads))
            .buffered(READS)
            .enumerate();
        while let Some((at, entries)) = reads.next().await {
            history.manifests[at].1 = history.unless_bad(entries)?.map(Arc::new);
        }
        let ids = table.metadata().snapshots().map(|one| one.snapshot_id());
        let is_whole = |id: &i64| {
            (history.list(*id)).is_some_and(|mut list| list.all(|(_, entries)| entries.is_some()))
        };
        history.broken = ids.filter(|id| !is_whole(id)).collect();
        Ok(history)
    }

    /// Records a file that is missing or damaged. Any other failure of the store ends the repair.
    fn unless_bad<T>(&mut self, read: Result<T, LakeError>) -> Result<Option<T>, LakeError> {
        read.map(Some).or_else(|error| {
            let bad = error.bad_file().ok_or(error)?;
            self.bad.insert(bad.file, bad.reason);
            Ok(None)
        })
    }

    /// The manifests of a snapshot, unless its list cannot be read.
    pub(super) fn list(&self, snapshot: i64) -> Option<impl Iterator<Item = &Listed>> {
        let places = self.lists.get(&snapshot)?;
        Some(places.iter().map(|at| &self.manifests[*at]))
    }

    /// The data files of a snapshot, as far as they can be read.
    pub(super) fn files_of(&self, snapshot: i64) -> BTreeSet<&str> {
        paths(self.list(snapshot).into_iter().flatten())
    }

    /// The data files of all snapshots.
    pub(super) fn files(&self) -> BTreeSet<&str> {
        paths(self.manifests.iter())
    }

    /// The changes in the manifests that no list names, by snapshot.
    pub(super) async fn unlisted(
        &self,
        pinned: &Pinned,
    ) -> Result<BTreeMap<i64, Changed>, LakeError> {
        let known = BTreeSet::from_iter(self.manifests.iter().map(|it| &it.0.manifest_path));
        let (io, mut commits) = (pinned.table.file_io(), BTreeMap::<_, Changed>::new());
        let folder = format!("{}/metadata", pinned.location());
        for (path, stored) in list_folder(&pinned.files, io, &folder).await? {
            if !path.ends_with(".avro") || is_list(&path) || known.contains(&path) {
                continue;
            }
            let content = match io.new_input(&path)?.read().await.map_err(LakeError::from) {
                Err(error) if error.bad_file().is_some() => continue,
                content => content?,
            };
            avro::records(&content, |entry| {
                let (file, status) = (entry.field("data_file")?, entry.field("status")?.number());
                let rows: u64 = file.field("record_count")?.number()?;
                // Another engine may leave it to the list.
                let Some(snapshot) = entry.field("snapshot_id")?.number() else {
                    return Some(());
                };
                let commit = commits.entry(snapshot).or_default();
                commit.written_ms = stored.last_modified.timestamp_millis();
                if status == Some(ManifestStatus::Deleted as i32) {
                    (commit.removed).insert(file.field("file_path")?.text()?.to_owned());
                    commit.removed_rows += rows;
                } else if status == Some(ManifestStatus::Added as i32) {
                    commit.added_rows += rows;
                }
                Some(())
            });
        }
        Ok(commits)
    }
}

fn paths<'a>(manifests: impl Iterator<Item = &'a Listed>) -> BTreeSet<&'a str> {
    let entries = manifests
        .flat_map(|(_, entries)| entries)
        .flat_map(|of| &of.live);
    entries.map(|entry| entry.file.path.as_str()).collect()
}

/// Whether a file has the name of a manifest list.
pub(super) fn is_list(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.ends_with(".avro") && (name.starts_with("snap-") || name.starts_with("list-"))
}

/// All files below a folder, with their locations.
pub(super) async fn list_folder(
    files: &Files,
    io: &iceberg::io::FileIO,
    folder: &str,
) -> Result<Vec<(String, ObjectMeta)>, LakeError> {
    let (place, mut found) = (files.find(io, folder)?, Vec::new());
    let mut listing = place.store.list(Some(&place.key));
    while let Some(file) = listing.next().await {
        let file = file.map_err(|error| failed(folder, error))?;
        if let Some(inside) = file.location.as_ref().strip_prefix(place.key.as_ref()) {
            found.push((format!("{folder}{inside}"), file.clone()));
        }
    }
    Ok(found)
}
