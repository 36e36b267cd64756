//! Checks in the storage, past all caches, that the files of the current snapshots exist and have
//! their recorded length.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::{ManifestFile, Operation, Snapshot};
use object_store::ObjectStoreExt as _;
use watershed_supervision::boxed;

use super::{archived_below, watermark_at};
use crate::error::REPAIR;
use crate::storage::failed;
use crate::{Lake, LakeError, Pinned, Watermark};

const REQUESTS_AT_ONCE: usize = 16;
/// The files of [`Extent::Newest`].
const NEWEST_FILES: usize = 32;
/// From this many files on, listing a bucket is cheaper than a request for each.
const LISTED_FILES_MIN: usize = 256;

/// The files to check.
#[derive(Clone, Copy, Debug)]
pub enum Extent<'a> {
    /// All.
    All,
    /// A few of the last commits.
    Newest,
    /// Those that may hold the rows between two positions.
    Rows {
        /// The first row of each shard.
        from: &'a Watermark,
        /// The end of each shard's rows.
        to: &'a Watermark,
        /// The rows that were archived within this time after them are included.
        ahead: Duration,
    },
}

/// The result of reading the lake back.
#[derive(Clone, Debug)]
pub struct ReadBack {
    /// The end of the rows that were checked.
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
        "the lake has missing or truncated files ({count}, the first is {first}): {REPAIR}"
    ))
}

impl Lake {
    /// Checks files of all tables. For [`Extent::Rows`], tables that were loaded within `ahead` will do.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn read_back<'a>(&'a self, extent: Extent<'a>) -> Result<ReadBack, LakeError> {
        if let Extent::Rows { to, ahead, .. } = extent
            && !self.has_local_catalog()
            && let Ok(found) = Self::read_back_of(self.pin_all_recent(ahead).await?, extent).await
            && found.missing.is_empty()
            && covers(&found.watermark, to)
        {
            return Ok(found);
        }
        let mut result = Self::read_back_of(self.pin_all().await?, extent).await?;
        if !result.missing.is_empty() {
            // The snapshot may have been replaced and expired during the check.
            result = Self::read_back_of(self.pin_all().await?, extent).await?;
        }
        Ok(result)
    }

    async fn read_back_of(tables: Vec<Pinned>, extent: Extent<'_>) -> Result<ReadBack, LakeError> {
        let mut missing = BTreeSet::new();
        let mut watermark = tables[0].watermark.clone();
        if let Extent::Rows { to, ahead, .. } = extent {
            watermark = tables[0].watermark_after(to, ahead).unwrap_or(watermark);
        }
        for table in &tables {
            let extent = match extent {
                Extent::Rows { from, ahead, .. } => Extent::Rows {
                    from,
                    to: &watermark,
                    ahead,
                },
                other => other,
            };
            missing.extend(table.missing_files(extent).await?);
        }
        let is_local = super::local_path(tables[0].table.metadata().location()).is_some();
        Ok(ReadBack {
            watermark,
            missing,
            is_local,
        })
    }
}

impl Pinned {
    /// Lists the files of the current snapshot that are missing or have another length.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn missing_files<'a>(
        &'a self,
        extent: Extent<'a>,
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
        let (mut manifests, mut floor) = (self.manifests().await?.to_vec(), None);
        if let Extent::Rows { from, to, .. } = extent {
            floor = self.last_commit_below(from);
            manifests.retain(|one| {
                Some(one.sequence_number) > floor && !self.is_appended_after(one, to)
            });
        }
        manifests.sort_by_key(|one| Reverse(one.sequence_number));
        let (mut missing, mut files) = (BTreeSet::new(), Vec::new());
        for manifest in manifests {
            if self.length(&manifest.manifest_path).await?.is_none() {
                missing.insert(manifest.manifest_path);
                continue;
            }
            let entries = self.entries(&manifest).await?;
            let new = entries
                .live
                .iter()
                .filter(|entry| Some(entry.sequence) > floor);
            files.extend(new.map(|entry| (entry.file.path.clone(), entry.file.size)));
            if matches!(extent, Extent::Newest) && files.len() >= NEWEST_FILES {
                files.truncate(NEWEST_FILES);
                break;
            }
        }
        let may_list = matches!(extent, Extent::All);
        missing.extend(self.missing_among(files, may_list).await?);
        Ok(missing)
    }

    /// The files that a listing of the table's data does not confirm. A bucket may refuse to list.
    async fn unlisted(&self, files: Vec<(String, u64)>) -> Result<Vec<(String, u64)>, LakeError> {
        let (data, mut left) = (
            self.place(&format!("{}/data", self.location()))?,
            BTreeMap::new(),
        );
        for (path, bytes) in files {
            let place = self.place(&path)?;
            left.insert((place.bucket, place.key, bytes), (path, bytes));
        }
        let mut listing = data.store.list(Some(&data.key));
        while let Some(Ok(file)) = listing.next().await {
            left.remove(&(data.bucket.clone(), file.location, file.size));
        }
        Ok(left.into_values().collect())
    }

    /// The watermark at the time `ahead` after the table reached `to`.
    fn watermark_after(&self, to: &Watermark, ahead: Duration) -> Option<Watermark> {
        let snapshots = || self.table.metadata().snapshots();
        let reached = snapshots().filter(|one| has_reached(one, to));
        let reached_ms = reached.map(|one| one.timestamp_ms()).min()?;
        let end_ms = reached_ms.saturating_add(ahead.as_millis().try_into().ok()?);
        let early = snapshots().filter(|one| one.timestamp_ms() <= end_ms);
        watermark_at(early.max_by_key(|one| one.sequence_number())?)
    }

    /// Whether the archiver wrote the manifest when the table had all rows before `to` already.
    fn is_appended_after(&self, manifest: &ManifestFile, to: &Watermark) -> bool {
        let metadata = self.table.metadata();
        let parent = (metadata.snapshot_by_id(manifest.added_snapshot_id))
            .filter(|one| one.summary().operation == Operation::Append && has_reached(one, to))
            .and_then(|one| metadata.snapshot_by_id(one.parent_snapshot_id()?));
        parent.is_some_and(|parent| has_reached(parent, to))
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

    /// Those of the files that do not exist with these lengths.
    pub(super) async fn missing_among(
        &self,
        mut files: Vec<(String, u64)>,
        may_list: bool,
    ) -> Result<BTreeSet<String>, LakeError> {
        if may_list && files.len() >= LISTED_FILES_MIN {
            files = self.unlisted(files).await?;
        }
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

fn has_reached(snapshot: &Snapshot, to: &Watermark) -> bool {
    watermark_at(snapshot).is_some_and(|at| covers(&at, to))
}

fn covers(at: &Watermark, to: &Watermark) -> bool {
    to.iter()
        .all(|(shard, seq)| archived_below(at, *shard) >= *seq)
}
