//! Checks that the lake is in place, complete and ours, and the repairs for when it is not.

pub(crate) mod checked_file;
mod find_event;
mod owner;
mod problems;
mod read_back;
mod relocate;
mod repair;
mod restage;
mod scrub;

pub use crate::error::REPAIR;
pub use crate::format::s3_tables::{S3_TABLES_WARNING, is_in_s3_tables};
pub use crate::format::seal::{check_json, sealed_json};
pub use crate::format::side_files::OWNER_FILE;
pub use crate::table::archived_below;
pub use crate::table::hints::probe_commit;
pub use owner::{Claimant, OtherOwner, Owner};
pub use read_back::{Extent, ReadBack, describe_missing};
pub use relocate::{RelocateError, is_relocating, local_path, relocate};
pub use repair::{HotRows, Plan};
pub use scrub::describe_damaged;

use std::sync::Arc;

use iceberg::spec::{ManifestFile, Snapshot};
use iceberg::{Catalog, ErrorKind, TableIdent};
use watershed_supervision::boxed;

use crate::storage::{Files, Guard};
use crate::table::WATERMARK;
use crate::{Lake, LakeError, Pinned, Watermark};

/// Pins the shared table if it exists, without creating or changing anything.
///
/// # Errors
/// When the catalog or the storage fails.
#[boxed]
pub async fn peek(catalog: Arc<dyn Catalog>, files: &Files) -> Result<Option<Pinned>, LakeError> {
    let ident = TableIdent::from_strs(["watershed", "events"])?;
    match catalog.load_table(&ident).await {
        Ok(table) => Pinned::current(table, files).map(Some),
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::TableNotFound | ErrorKind::NamespaceNotFound
            ) =>
        {
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}

/// Pins the table that a metadata file describes, without a catalog.
///
/// # Errors
/// When the file cannot be read.
#[boxed]
pub async fn peek_file(location: &str, files: &Files) -> Result<Pinned, LakeError> {
    let ident = TableIdent::from_strs(["watershed", "events"])?;
    let table =
        iceberg::table::StaticTable::from_metadata_file(location, ident, files.io()).await?;
    Pinned::current(table.into_table(), files)
}

/// The number at the start of the name of a table's metadata file.
#[must_use]
pub fn metadata_version(location: &str) -> Option<u64> {
    let name = location.rsplit('/').next()?;
    let name = name.strip_suffix(".metadata.json")?;
    name.split('-').next()?.parse().ok()
}

impl Lake {
    /// Fails if the lake has a folder that was not in place at the last check.
    ///
    /// # Errors
    /// The reason why the lake must not be used now.
    pub fn check_folder(&self) -> std::io::Result<()> {
        self.shared.files.guard().map_or(Ok(()), Guard::status)
    }

    /// The highest watermark of any table. It exceeds [`Lake::watermark`] while a commit has reached
    /// a tenant's table but not the shared one.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn highest_watermark(&self) -> Result<Watermark, LakeError> {
        let mut highest = Watermark::new();
        for table in self.tables().await? {
            for (shard, seq) in table.watermark().await? {
                highest.insert(shard, seq.max(archived_below(&highest, shard)));
            }
        }
        Ok(highest)
    }
}

/// The watermark in a snapshot's summary; snapshots of other engines have none.
pub(crate) fn watermark_at(snapshot: &Snapshot) -> Option<Watermark> {
    serde_json::from_str(snapshot.summary().additional_properties.get(WATERMARK)?).ok()
}

pub(crate) fn has_live_files(manifest: &ManifestFile) -> bool {
    manifest.has_added_files() || manifest.has_existing_files()
}
