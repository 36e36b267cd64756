//! Reads files in the storage, past all caches, to find damage before a query does.

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::FutureExt as _;
use object_store::ObjectStoreExt as _;
use watershed_schema::Column;
use watershed_supervision::boxed;

use super::checked_file::CheckedFile;
use super::local_path;
use crate::format::seal::Metadata;
use crate::manifest_entry::Entry;
use crate::read::columns::each_batch;
use crate::storage::failed;
use crate::{Damage, FileFilter, Lake, LakeError, Pinned};

/// The pace of a scrub, 170 GiB a day.
const BYTES_PER_SECOND: u64 = 2 << 20;
/// A shorter file counts as this long.
const FILE_BYTES_MIN: u64 = 64 << 10;

/// A message for operators about damaged files, if there are any.
#[must_use]
pub fn describe_damaged(damaged: &[Damage]) -> Option<String> {
    match damaged {
        [] => None,
        [only] => Some(only.to_string()),
        [first, ..] => Some(format!("{} files are damaged; {first}", damaged.len())),
    }
}

impl Lake {
    /// The files in which a read or a scrub of this node has found damage.
    #[must_use]
    pub fn damaged_files(&self) -> Vec<Damage> {
        self.shared.files.damaged().list()
    }

    /// Takes those off that list that are intact now, or no longer in use. A file is read again only if it has changed.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn recheck_damaged(&self) -> Result<(), LakeError> {
        let (files, mut left) = (&self.shared.files, BTreeSet::new());
        for Damage { file, .. } in self.damaged_files() {
            match Metadata::of(&file) {
                // Without the table, which may not load. With vended credentials, the next read notes it again.
                Some(format) if let Ok(place) = files.find(&files.io(), &file) => {
                    match async { place.store.get(&place.key).await?.bytes().await }.await {
                        Err(object_store::Error::NotFound { .. }) => files.damaged().forget(&file),
                        Ok(content) if format.check(&content).is_err() => {}
                        _ => files.damaged().forget(&file),
                    }
                }
                _ => drop(left.insert(file)),
            }
        }
        if left.is_empty() {
            return Ok(());
        }
        for table in self.pin_all().await? {
            let is_noted = |entry: &Entry| left.contains(&entry.file.path).then(|| entry.clone());
            for entry in table.select(&FileFilter::default(), is_noted).await? {
                left.remove(&entry.file.path);
                table.recheck(&entry).await?;
            }
        }
        left.iter().for_each(|file| files.damaged().forget(file));
        Ok(())
    }

    /// Slowly reads all files of the current snapshots that are in a folder; a bucket checks its own disks.
    /// Returns their number, or `None` if no table is in a folder.
    ///
    /// # Errors
    /// When the catalog or the storage fails, or the files cannot be listed.
    #[boxed]
    pub async fn scrub(&self) -> Result<Option<u64>, LakeError> {
        // A catalog server may charge for each request.
        let (any, mut total) = (crate::Freshness::default(), None);
        let (shared, _) = self.shared.pin_recent(&any, Duration::MAX).await?;
        if !self.has_local_catalog() && local_path(shared.table.metadata().location()).is_none() {
            return Ok(None);
        }
        for table in self.pin_all().await? {
            let metadata = table.table.metadata();
            if local_path(metadata.location()).is_none() {
                continue;
            }
            let count = total.get_or_insert(0);
            let (manifests, snapshot) = (table.manifests().await?, metadata.current_snapshot());
            let paths = (table.table.metadata_location().into_iter())
                .chain(snapshot.map(|snapshot| snapshot.manifest_list()))
                .chain(manifests.iter().map(|one| one.manifest_path.as_str()));
            for path in Vec::from_iter(paths) {
                pause(table.scrub_metadata(path).await?).await;
                *count += 1;
            }
            let all = FileFilter::default();
            let mut entries = table.select(&all, |entry| Some(entry.clone())).await?;
            // A node that restarts more often than it finishes still reaches every file.
            let first = uuid::Uuid::new_v4().as_u128() % entries.len().max(1) as u128;
            entries.rotate_left(usize::try_from(first).unwrap_or_default());
            for entry in entries.into_iter().filter(|entry| entry.is_parquet) {
                match table.verify(&entry.file.path, entry.file.size).await {
                    Ok(()) | Err(LakeError::Damaged(_)) => *count += 1,
                    // It was replaced meanwhile, or the check for missing files reports it.
                    Err(_) if table.length(&entry.file.path).await? != Some(entry.file.size) => {}
                    Err(error) => return Err(error),
                }
                pause(entry.file.size).await;
            }
        }
        Ok(total)
    }
}

async fn pause(bytes: u64) {
    let millis = bytes.max(FILE_BYTES_MIN) * 1_000 / BYTES_PER_SECOND;
    tokio::time::sleep(Duration::from_millis(millis)).await;
}

impl Pinned {
    /// Records damage that a [`CheckedFile`] has found in a data file.
    #[must_use]
    pub fn note_damage(&self, path: &str, reason: impl ToString) -> Damage {
        self.files.damaged().note(path, reason)
    }

    /// Reads and checks a whole Parquet file of the table.
    ///
    /// # Errors
    /// [`LakeError::Damaged`], or when the storage fails.
    #[boxed]
    pub async fn verify(&self, path: &str, bytes: u64) -> Result<(), LakeError> {
        let unread = |error| LakeError::from(failed(path, error));
        let file = CheckedFile::open(self.place(path)?, bytes, true).await;
        let mut file = file.map_err(unread)?;
        while !file.is_finished() && file.damage().is_none() {
            file.next_part().await.map_err(unread)?;
        }
        if let Some(reason) = file.damage() {
            return Err(self.note_damage(path, reason).into());
        }
        if self.files.damaged().has(path) && !file.has_checksums() {
            // A reader may have failed on a value inside a well-formed page.
            let rows = each_batch(&self.table, &self.files, (path, bytes), Column::ALL, |_| {
                Ok(())
            });
            let decoded = AssertUnwindSafe(rows).catch_unwind().await;
            decoded.map_err(|_panic| self.note_damage(path, "it cannot be decoded"))??;
        }
        self.files.damaged().forget(path);
        Ok(())
    }

    async fn recheck(&self, entry: &Entry) -> Result<(), LakeError> {
        let (path, damaged) = (&entry.file.path, self.files.damaged());
        let place = self.place(path)?;
        let version = match place.store.head(&place.key).await {
            Ok(file) if file.size == entry.file.size && entry.is_parquet => {
                format!("{} {:?}", file.last_modified, file.e_tag)
            }
            // The check for missing files reports it.
            Ok(_) | Err(object_store::Error::NotFound { .. }) => {
                damaged.forget(path);
                return Ok(());
            }
            Err(error) => return Err(failed(path, error).into()),
        };
        if !damaged.is_confirmed(path, &version) {
            match self.verify(path, entry.file.size).await {
                Err(LakeError::Damaged(_)) => damaged.confirm(path, version),
                other => other?,
            }
        }
        Ok(())
    }

    /// Returns its length.
    async fn scrub_metadata(&self, path: &str) -> Result<u64, LakeError> {
        let place = self.place(path)?;
        let content = match async { place.store.get(&place.key).await?.bytes().await }.await {
            Err(object_store::Error::NotFound { .. }) => return Ok(0),
            read => read.map_err(|error| failed(path, error))?,
        };
        if let Some(Err(reason)) = Metadata::of(path).map(|format| format.check(&content)) {
            drop(self.note_damage(path, reason));
        }
        Ok(content.len() as u64)
    }
}
