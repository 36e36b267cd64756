//! Replaces unreliable column bounds in manifests ([`crate::statistics`]) with those of the files'
//! footers, so that other engines find every row and our own pruning works again. It also adds the
//! [`positions`] that an earlier release or another engine has left out.
//!
//! The new snapshot has the same files, sequence numbers and watermark as its parent. Any node may
//! therefore commit it, without an epoch; a concurrent commit only causes another attempt.

use std::collections::BTreeMap;
use std::sync::Arc;

use backon::BackoffBuilder as _;
use futures::{FutureExt as _, StreamExt as _, stream};
use iceberg::spec::{DataFile, ManifestEntry, ManifestFile, Operation, PartitionSpecRef};
use watershed_supervision::boxed;

use super::compact::files::Written;
use super::compact::manifests::Manifests;
use super::compact::replace::{Next, new_snapshot_id};
use super::compact::summary::Changes;
use super::marks::{ENTRIES_WORTH_A_MARK, Mark};
use crate::manifest_entry::is_repairable;
use crate::read::columns::each_batch;
use crate::read::manifests::spec_of;
use crate::statistics::positions::{self, Positions};
use crate::storage::backoff;
use crate::table::fit;
use crate::write::data_file::ParquetFile;
use crate::{EventTable, Lake, LakeError, Pinned};

const JOB: &str = "bounds";
/// The marks of releases up to 0.1.3 have no rule, and cover only the bounds.
const RULE: &str = "positions";
/// A commit takes no further manifest once it rewrites this many entries.
const FILES_PER_COMMIT: usize = 1_024;
const CONCURRENT_READS: usize = 32;

/// With more files that cannot be read, the storage has probably failed.
const UNREADABLE_MAX: usize = 64;

/// The results of reading files, by path. They outlive a failed attempt, so that the next one is quick.
#[derive(Default)]
struct Corrections {
    entries: BTreeMap<String, DataFile>,
    unreadable: BTreeMap<String, LakeError>,
}

impl Lake {
    /// Corrects the statistics that earlier releases wrote. Returns the number of manifest entries
    /// replaced; without any, nothing is committed.
    ///
    /// # Errors
    /// When a table or a file cannot be read or changed; the others are still repaired.
    #[boxed]
    pub async fn repair_statistics(&self) -> Result<usize, LakeError> {
        let mut total = 0;
        while let files @ 1.. = self.repair_some_statistics().await? {
            total += files;
        }
        Ok(total)
    }

    /// One commit of [`Self::repair_statistics`] in each table.
    ///
    /// # Errors
    /// The same, once nothing else can be repaired.
    #[boxed]
    pub async fn repair_some_statistics(&self) -> Result<usize, LakeError> {
        let (mut files, mut failure) = (0, None);
        for table in self.tables().await? {
            match Box::pin(table.repair_statistics()).await {
                Ok(repaired) => files += repaired,
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        failure.filter(|_| files == 0).map_or(Ok(files), Err)
    }
}

impl EventTable {
    async fn repair_statistics(&self) -> Result<usize, LakeError> {
        let (mut corrections, mut delays) = (Corrections::default(), backoff::commit().build());
        loop {
            match self.repair_batch(&mut corrections).await {
                Ok(None) => {}
                Ok(Some(0)) => return Ok(0),
                Ok(Some(files)) => {
                    tracing::info!(
                        table = self.name(),
                        files,
                        "repaired the column bounds of files written by an earlier release"
                    );
                    return Ok(files);
                }
                Err(LakeError::Overtaken) => {
                    tokio::time::sleep(delays.next().ok_or(LakeError::Overtaken)?).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// `None` if it has found unreadable files, which the next attempt leaves out.
    async fn repair_batch(
        &self,
        corrections: &mut Corrections,
    ) -> Result<Option<usize>, LakeError> {
        let pinned = self.pin().await?;
        let (mut affected, mut unchanged, mut files) = (Vec::new(), Vec::new(), 0);
        let clean = Mark::read(&pinned.table, JOB, RULE)
            .first()
            .map(|mark| mark.sequence);
        let (mut entries_read, mut rewritten) = (0, 0);
        for manifest in pinned.manifests().await?.iter() {
            let before = files;
            if rewritten < FILES_PER_COMMIT && Some(manifest.sequence_number) > clean {
                let entries = pinned.entries(manifest).await?;
                entries_read += entries.live.len();
                files += entries
                    .live
                    .iter()
                    .filter(|entry| entry.needs_repair)
                    .filter(|entry| !corrections.unreadable.contains_key(&entry.file.path))
                    .count();
                rewritten += entries.live.len() * usize::from(files > before);
            }
            if files > before {
                &mut affected
            } else {
                &mut unchanged
            }
            .push(manifest.clone());
        }
        if files == 0 {
            if let Some((_, error)) = corrections.unreadable.pop_first() {
                return Err(error);
            }
            if entries_read > ENTRIES_WORTH_A_MARK {
                let mark = Mark {
                    rule: RULE.to_owned(),
                    sequence: pinned.sequence(),
                    ..Mark::default()
                };
                self.store_mark(&pinned.table, mark.property(&pinned.table, JOB)?)
                    .await?;
            }
            return Ok(Some(0));
        }
        fit::check_format(pinned.table.metadata())?;
        let updates = self.updates()?;
        let unreadable = corrections.unreadable.len();
        let entries = corrections.apply(&pinned, &affected).await?;
        if corrections.unreadable.len() > unreadable {
            return Ok(None);
        }
        let written = Written::new(&pinned.table, "repaired", &self.files);
        match snapshot(&pinned, &entries, unchanged, &written).await {
            Ok(next) => self.publish(updates, &next, None, &written).await?,
            Err(error) => return Err(written.remove_after(error).await),
        }
        Ok(Some(files))
    }
}

impl Corrections {
    /// The live entries of these manifests, corrected where their files can be read.
    async fn apply<'a>(
        &mut self,
        pinned: &'a Pinned,
        manifests: &[ManifestFile],
    ) -> Result<Vec<(ManifestEntry, &'a PartitionSpecRef)>, LakeError> {
        let (table, mut all) = (
            &pinned.table,
            Vec::<(ManifestEntry, &PartitionSpecRef)>::new(),
        );
        for manifest in manifests {
            let spec = spec_of(table, manifest)?;
            let (entries, _) = table.manifest_reader().read(manifest).await?.into_parts();
            let live = entries.into_iter().filter(|entry| entry.is_alive());
            all.extend(live.map(|entry| (Arc::unwrap_or_clone(entry), spec)));
        }
        let mut reads = Vec::new();
        for (entry, spec) in &all {
            let (file, path) = (entry.data_file(), entry.file_path());
            let is_known = self.entries.contains_key(path) || self.unreadable.contains_key(path);
            if is_repairable(file) && !is_known {
                reads.push(
                    async move { (path.to_owned(), corrected(pinned, file, spec).await) }.boxed(),
                );
            }
        }
        let mut reads = stream::iter(reads).buffer_unordered(CONCURRENT_READS);
        while let Some((path, read)) = reads.next().await {
            match read {
                Ok(file) => drop(self.entries.insert(path, file)),
                Err(error) if self.unreadable.len() == UNREADABLE_MAX => return Err(error),
                Err(error) => drop(self.unreadable.insert(path, error)),
            }
        }
        drop(reads);
        for (entry, _) in &mut all {
            if let Some(file) = self.entries.get(entry.file_path()) {
                entry.data_file = file.clone();
            }
        }
        Ok(all)
    }
}

async fn snapshot(
    pinned: &Pinned,
    entries: &[(ManifestEntry, &PartitionSpecRef)],
    mut manifests: Vec<ManifestFile>,
    written: &Written,
) -> Result<Next, LakeError> {
    let (table, id) = (&pinned.table, new_snapshot_id(&pinned.table));
    let mut rewritten = Manifests::new(table, written, id);
    for (entry, spec) in entries {
        rewritten.existing(entry, spec).await?;
    }
    manifests.extend(rewritten.finish().await?);
    Next::write(
        table,
        id,
        manifests,
        Operation::Replace,
        &Changes::new(table),
        written,
    )
    .await
}

async fn corrected(
    pinned: &Pinned,
    file: &DataFile,
    spec: &PartitionSpecRef,
) -> Result<DataFile, LakeError> {
    let (path, bytes) = (file.file_path().to_owned(), file.file_size_in_bytes());
    let (_, footer) = pinned.open_uncached(&path, bytes).await?;
    let mut positions = Positions::default();
    let (table, files, columns) = (&pinned.table, &pinned.files, &positions::COLUMNS);
    each_batch(table, files, (&path, bytes), columns, |rows| {
        positions.add_rows(rows)
    })
    .await?;
    let nans = file.nan_value_counts().clone();
    ParquetFile {
        path,
        bytes,
        footer,
        nans,
        positions,
    }
    .into_data_file(pinned.table.metadata(), spec, file.partition().clone())
}
