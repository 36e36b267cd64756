//! Replaces data files that are missing or damaged by their copies in any backup of a destination.
//!
//! Only files of the current snapshots are written, so no deleted row comes back.

use std::collections::BTreeSet;

use watershed_lake::LakeError;
use watershed_lake::integrity::Extent;
use watershed_storage::{Settings, peek_tables};
use watershed_supervision::boxed;

use crate::export::name_of_data;
use crate::repository::Repository;

/// The result of [`restore_files`].
#[derive(Clone, Debug, Default, serde::Serialize)]
pub struct RestoredFiles {
    /// The data files of the lake that were read.
    pub files_checked: usize,
    /// The locations of those that were replaced.
    pub replaced: Vec<String>,
    /// Those that are still missing or damaged.
    pub not_in_backup: Vec<String>,
}

/// Reads all data files of the lake of `config`, and replaces the bad ones from `source`.
///
/// # Errors
/// When the lake or the backups cannot be read, or a file cannot be written.
#[boxed(?Send)]
pub async fn restore_files(config: &Settings, source: &str) -> anyhow::Result<RestoredFiles> {
    let repository = Repository::open(config, source).await?;
    let names = BTreeSet::from_iter(repository.names());
    anyhow::ensure!(!names.is_empty(), "{source} has no backup");
    let (mut bad, mut restored) = (BTreeSet::new(), RestoredFiles::default());
    for table in peek_tables(config).await? {
        // A manifest that cannot be read is for the repair of the table.
        let missing = table.missing_files(Extent::All).await.unwrap_or_default();
        for file in table.exported_files().await? {
            restored.files_checked += 1;
            let is_bad = missing.contains(&file.path)
                || file.is_parquet
                    && match table.verify(&file.path, file.bytes).await {
                        Err(LakeError::Damaged(_)) => true,
                        Err(_) if !table.table.file_io().exists(&file.path).await? => true,
                        verified => verified.map(|()| false)?,
                    };
            bad.extend(is_bad.then_some(file.path));
        }
    }
    if bad.is_empty() {
        return Ok(restored);
    }
    // Reading takes long, and a deletion may have replaced files meanwhile.
    for table in peek_tables(config).await? {
        for file in table.exported_files().await? {
            let name = name_of_data(&file);
            if bad.contains(&file.path) && names.contains(name.as_str()) {
                repository.copy(&name, &table, &file.path).await?;
                restored.replaced.push(file.path);
            } else if bad.contains(&file.path) {
                restored.not_in_backup.push(file.path);
            }
        }
    }
    Ok(restored)
}
