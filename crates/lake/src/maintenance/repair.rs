//! Replaces unreliable column bounds in manifests ([`crate::statistics`]) with those of the files'
//! footers, so that other engines find every row and our own pruning works again. It also adds the
//! [`positions`] that an earlier release or another engine has left out.
//!
//! The new snapshot has the same files, sequence numbers and watermark as its parent. Any node may
//! therefore commit it, without an epoch; a concurrent commit only causes another attempt.

use std::collections::BTreeMap;

use backon::BackoffBuilder as _;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::{DataFile, ManifestFile, Operation, PartitionSpec};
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
/// A commit takes no further manifest once it has this many files.
const FILES_PER_COMMIT: usize = 256;
const CONCURRENT_READS: usize = 32;

/// Corrected entries by path. They outlive a failed attempt, so that the next one is quick.
type Corrections = BTreeMap<String, DataFile>;

impl Lake {
    /// Corrects the column bounds that earlier releases wrote. Returns the number of manifest entries
    /// replaced; without any, nothing is committed.
    ///
    /// # Errors
    /// When the catalog or the storage fails for a table; the other tables are still repaired.
    #[boxed]
    pub async fn repair_statistics(&self) -> Result<usize, LakeError> {
        let (mut files, mut failure) = (0, None);
        for table in self.tables().await? {
            match Box::pin(table.repair_statistics()).await {
                Ok(repaired) => files += repaired,
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        failure.map_or(Ok(files), Err)
    }
}

impl EventTable {
    async fn repair_statistics(&self) -> Result<usize, LakeError> {
        let (mut total, mut corrections) = (0, Corrections::new());
        let mut delays = backoff::commit().build();
        loop {
            match self.repair_batch(&mut corrections).await {
                Ok(0) => return Ok(total),
                Ok(files) => {
                    tracing::info!(
                        table = self.name(),
                        files,
                        "repaired the column bounds of files written by an earlier release"
                    );
                    total += files;
                    corrections.clear();
                    delays = backoff::commit().build();
                }
                Err(LakeError::Overtaken) => {
                    tokio::time::sleep(delays.next().ok_or(LakeError::Overtaken)?).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn repair_batch(&self, corrections: &mut Corrections) -> Result<usize, LakeError> {
        let pinned = self.pin().await?;
        let (mut affected, mut unchanged, mut files) = (Vec::new(), Vec::new(), 0);
        let clean = Mark::read(&pinned.table, JOB, RULE)
            .first()
            .map(|mark| mark.sequence);
        let mut entries_read = 0;
        for manifest in pinned.manifests().await?.iter() {
            let before = files;
            if files < FILES_PER_COMMIT && Some(manifest.sequence_number) > clean {
                let entries = pinned.entries(manifest).await?;
                entries_read += entries.live.len();
                files += entries
                    .live
                    .iter()
                    .filter(|entry| entry.needs_repair)
                    .count();
            }
            if files > before {
                &mut affected
            } else {
                &mut unchanged
            }
            .push(manifest.clone());
        }
        if files == 0 {
            if entries_read > ENTRIES_WORTH_A_MARK {
                let mark = Mark {
                    rule: RULE.to_owned(),
                    sequence: pinned.sequence(),
                    ..Mark::default()
                };
                self.store_mark(&pinned.table, mark.property(&pinned.table, JOB)?)
                    .await?;
            }
            return Ok(0);
        }
        fit::check_format(pinned.table.metadata())?;
        let updates = self.updates()?;
        let written = Written::new(&pinned.table, "repaired", &self.files);
        match snapshot(&pinned, &affected, unchanged, corrections, &written).await {
            Ok(next) => self.publish(updates, &next, None, &written).await?,
            Err(error) => return Err(written.remove_after(error).await),
        }
        Ok(files)
    }
}

async fn snapshot(
    pinned: &Pinned,
    affected: &[ManifestFile],
    mut manifests: Vec<ManifestFile>,
    corrections: &mut Corrections,
    written: &Written,
) -> Result<Next, LakeError> {
    let (table, id) = (&pinned.table, new_snapshot_id(&pinned.table));
    let mut rewritten = Manifests::new(table, written, id);
    for manifest in affected {
        let spec = spec_of(table, manifest)?;
        let (mut entries, _) = table.manifest_reader().read(manifest).await?.into_parts();
        entries.retain(|entry| entry.is_alive());
        let reads: Vec<_> = (entries.iter().map(|entry| entry.data_file()))
            .filter(|file| is_repairable(file) && !corrections.contains_key(file.file_path()))
            .map(|file| corrected(pinned, file, spec).boxed())
            .collect();
        let mut reads = stream::iter(reads).buffer_unordered(CONCURRENT_READS);
        while let Some(file) = reads.try_next().await? {
            corrections.insert(file.file_path().to_owned(), file);
        }
        for entry in &entries {
            let mut entry = entry.as_ref().clone();
            if let Some(file) = corrections.get(entry.file_path()) {
                entry.data_file = file.clone();
            }
            rewritten.existing(&entry, spec).await?;
        }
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
    spec: &PartitionSpec,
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
