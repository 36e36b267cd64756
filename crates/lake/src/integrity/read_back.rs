//! Checks in the storage, past all caches, that the files of the current snapshots exist and have
//! their recorded length.

use std::collections::BTreeSet;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::Operation;
use object_store::ObjectStoreExt as _;
use watershed_schema::Epoch;

use super::{archived_below, has_live_files, watermark_at};
use crate::maintenance::compact::files::Written;
use crate::maintenance::compact::live;
use crate::maintenance::compact::replace::Replacement;
use crate::storage::failed;
use crate::{Lake, LakeError, Pinned, Watermark};

const REQUESTS_AT_ONCE: usize = 16;

/// The result of reading the lake back.
#[derive(Clone, Debug)]
pub struct ReadBack {
    /// The watermark of the snapshots that were checked.
    pub watermark: Watermark,
    /// Files that are missing or have another length.
    pub missing: BTreeSet<String>,
    /// Whether the shared table is in a folder and not in a bucket.
    pub is_local: bool,
}

/// A message for operators about missing files, if there are any.
#[must_use]
pub fn describe_missing(missing: &BTreeSet<String>) -> Option<String> {
    let (count, first) = (missing.len(), missing.first()?);
    Some(format!(
        "the lake has missing or truncated files ({count}, the first is {first}): put them back, restore a backup, \
         or start once with the setting adopt_lake=true to give up their events"
    ))
}

impl Lake {
    /// Checks the files that may hold rows from `since` on, or all files.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    pub async fn read_back(&self, since: Option<&Watermark>) -> Result<ReadBack, LakeError> {
        let mut result = self.read_back_once(since).await?;
        if !result.missing.is_empty() {
            // The snapshot may have been replaced and expired during the check.
            result = self.read_back_once(since).await?;
        }
        Ok(result)
    }

    async fn read_back_once(&self, since: Option<&Watermark>) -> Result<ReadBack, LakeError> {
        let (mut tables, mut missing) = (self.pin_all().await?, BTreeSet::new());
        for table in &tables {
            missing.extend(table.missing_files(since).await?);
        }
        let shared = tables.swap_remove(0);
        Ok(ReadBack {
            is_local: super::local_path(shared.table.metadata().location()).is_some(),
            watermark: shared.watermark,
            missing,
        })
    }

    /// Removes lost data files from the tables, so that the other rows can be queried again.
    ///
    /// # Errors
    /// When the catalog or the storage fails, or a metadata file is lost.
    pub async fn drop_missing_files(&self, epoch: Epoch) -> Result<(), LakeError> {
        for table in self.tables().await? {
            let pinned = table.pin().await?;
            let missing = pinned.missing_files(None).await?;
            if missing.is_empty() {
                continue;
            }
            let written = Written::new(&pinned.table, "compacted", &table.files);
            let listed = live::manifests(&pinned.table, &table.files).await?;
            let replacement =
                Replacement::new(&pinned.table, listed, missing.clone(), Vec::new(), &written);
            let next = replacement.snapshot(Operation::Delete).await?;
            table
                .publish(table.updates()?, &next, Some(epoch), &written)
                .await?;
            for file in missing {
                tracing::error!(
                    file,
                    "removed a missing file from the table: its events are lost"
                );
            }
        }
        Ok(())
    }
}

impl Pinned {
    /// Lists the files of the current snapshot that are missing or have another length. With
    /// `since`, files are skipped that were committed when no listed shard was past its position.
    ///
    /// # Errors
    /// When the storage fails.
    pub async fn missing_files(
        &self,
        since: Option<&Watermark>,
    ) -> Result<BTreeSet<String>, LakeError> {
        let Some(snapshot) = self.table.metadata().current_snapshot() else {
            return Ok(BTreeSet::new());
        };
        // A catalog server may keep the metadata file where clients cannot read it.
        let metadata = self
            .table
            .metadata_location()
            .filter(|path| super::local_path(path).is_some());
        for path in metadata.into_iter().chain([snapshot.manifest_list()]) {
            if self.length(path).await?.is_none() {
                return Ok(BTreeSet::from([path.to_owned()]));
            }
        }
        let floor = since.and_then(|since| self.last_commit_below(since));
        let mut missing = BTreeSet::new();
        let list = self.table.manifest_list_reader(snapshot).load().await?;
        for manifest in list.entries() {
            if !has_live_files(manifest) || Some(manifest.sequence_number) <= floor {
                continue;
            }
            if self.length(&manifest.manifest_path).await?.is_none() {
                missing.insert(manifest.manifest_path.clone());
                continue;
            }
            let loaded = self.table.manifest_reader().read(manifest).await?;
            let files = loaded
                .entries()
                .iter()
                .filter(|entry| {
                    entry.is_alive() && entry.file_sequence_number.or(Some(i64::MAX)) > floor
                })
                .map(|entry| (entry.file_path().to_owned(), entry.file_size_in_bytes()))
                .collect();
            missing.extend(self.missing_of(files).await?);
        }
        Ok(missing)
    }

    /// The Iceberg sequence number of the last snapshot without rows from `since` on.
    fn last_commit_below(&self, since: &Watermark) -> Option<i64> {
        let is_below = |at: Watermark| {
            since
                .iter()
                .all(|(shard, seq)| archived_below(&at, *shard) <= *seq)
        };
        self.table
            .metadata()
            .snapshots()
            .filter(|snapshot| watermark_at(snapshot).is_some_and(is_below))
            .map(|snapshot| snapshot.sequence_number())
            .max()
    }

    async fn missing_of(&self, files: Vec<(String, u64)>) -> Result<Vec<String>, LakeError> {
        let check = |(path, bytes): (String, u64)| async move {
            Ok::<_, LakeError>((self.length(&path).await? != Some(bytes)).then_some(path))
        };
        let checked: Vec<_> = stream::iter(files)
            .map(check)
            .buffer_unordered(REQUESTS_AT_ONCE)
            .try_collect()
            .await?;
        Ok(checked.into_iter().flatten().collect())
    }

    pub(super) async fn length(&self, path: &str) -> Result<Option<u64>, LakeError> {
        let place = self.place(path)?;
        match place.store.head(&place.key).await {
            Ok(file) => Ok(Some(file.size)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(failed(path, error).into()),
        }
    }
}
