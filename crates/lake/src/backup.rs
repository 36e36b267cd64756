//! The lake's part of a backup: one snapshot of every table at a common watermark.
//!
//! A backup holds the manifests and data files unchanged. A restore copies the data files into new
//! tables and appends them with their recorded statistics, so it works with every kind of catalog
//! and storage. Older snapshots are not backed up.

mod control_file;
mod import;
mod inventory;

use iceberg::spec::{DataFileFormat, ManifestContentType, ManifestFile, Schema, SnapshotRef};
use serde::{Deserialize, Serialize};
use watershed_schema::TenantId;
use watershed_schema::proto::DeadLetter;
use watershed_supervision::boxed;

pub use crate::integrity::checked_file::CheckedFile;
pub use import::Import;

use crate::format::side_files::dead_letter_path;
use crate::integrity::{archived_below, has_live_files, watermark_at};
use crate::{Lake, LakeError, Pinned, Watermark};

const NAME_MAPPING: &str = "schema.name-mapping.default";

/// The columns of a table that is not as it was created.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Columns {
    schema: Schema,
    /// Files may still have the values of dropped columns up to this id.
    last_column_id: i32,
    /// For files without field ids.
    name_mapping: Option<String>,
}

/// One table of a backup.
#[derive(Debug)]
pub struct Export {
    /// The table's tenant; none for the shared table.
    pub tenant: Option<TenantId>,
    /// The table.
    pub pinned: Pinned,
    /// The manifests of the snapshot that is backed up.
    pub manifests: Vec<ManifestFile>,
}

/// A data file of a manifest.
#[derive(Clone, Debug)]
pub struct ExportedFile {
    /// Its location.
    pub path: String,
    /// Its length.
    pub bytes: u64,
    /// Its rows.
    pub rows: u64,
    /// Other engines can also write Avro and ORC.
    pub is_parquet: bool,
    /// Identifies its content, also after the table was moved.
    pub identity: String,
}

impl Lake {
    /// Pins all tables at the watermark of the shared one, which comes first.
    ///
    /// # Errors
    /// When the catalog or the storage fails, or a table has delete files.
    #[boxed]
    pub async fn export(&self) -> Result<Vec<Export>, LakeError> {
        let shared = self.pin().await?;
        let (own, watermark) = (
            self.shared.own_tables(&shared.table)?,
            shared.watermark.clone(),
        );
        let mut tables = vec![Export::of(None, shared, &watermark).await?];
        for table in own {
            match table.pin().await {
                Err(dropped) if dropped.is_no_table() => {
                    tracing::warn!(
                        table = table.name(),
                        "the backup omits a table that was dropped from the catalog"
                    );
                }
                pinned => tables.push(Export::of(table.tenant, pinned?, &watermark).await?),
            }
        }
        Ok(tables)
    }
}

impl Export {
    async fn of(
        tenant: Option<TenantId>,
        pinned: Pinned,
        watermark: &Watermark,
    ) -> Result<Self, LakeError> {
        // A node would refuse the restored table.
        crate::table::fit::check_identity(pinned.table.metadata())?;
        let mut manifests = Vec::new();
        if let Some(snapshot) = snapshot_at(&pinned, watermark)? {
            let list = pinned.table.manifest_list_reader(snapshot).load().await?;
            manifests.extend(list.consume_entries().into_iter().filter(has_live_files));
        }
        if manifests
            .iter()
            .any(|manifest| manifest.content != ManifestContentType::Data)
        {
            return Err(LakeError::Foreign(
                "it has delete files of another engine: compact it with that engine first"
                    .to_owned(),
            ));
        }
        Ok(Self {
            tenant,
            pinned,
            manifests,
        })
    }

    /// The table's columns, if they have changed since it was created.
    #[must_use]
    pub fn columns(&self) -> Option<Columns> {
        let metadata = self.pinned.table.metadata();
        let columns = Columns {
            schema: Schema::clone(metadata.current_schema()),
            last_column_id: metadata.last_column_id(),
            name_mapping: metadata.properties().get(NAME_MAPPING).cloned(),
        };
        let is_original = metadata
            .schemas_iter()
            .all(|schema| schema.schema_id() == 0);
        (!is_original || columns.name_mapping.is_some()).then_some(columns)
    }

    /// Lists the live data files of a manifest, in the manifest's order.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn files(&self, manifest: &ManifestFile) -> Result<Vec<ExportedFile>, LakeError> {
        let loaded = self.pinned.table.manifest_reader().read(manifest).await?;
        let live = loaded.entries().iter().filter(|entry| entry.is_alive());
        let location = self.pinned.table.metadata().location();
        let files = live.map(|entry| {
            let (path, bytes) = (entry.file_path(), entry.file_size_in_bytes());
            let added_by = entry.snapshot_id().unwrap_or(manifest.added_snapshot_id);
            // Files that were added from other folders may have equal names.
            let name = if path.starts_with(location) {
                inside_data(path)
            } else {
                path
            };
            ExportedFile {
                identity: format!("{added_by}/{bytes}/{name}"),
                is_parquet: entry.file_format() == DataFileFormat::Parquet,
                path: path.to_owned(),
                bytes,
                rows: entry.record_count(),
            }
        });
        Ok(files.collect())
    }
}

/// The newest snapshot without rows from `watermark` on: a tenant's table is committed first and
/// pinned later than the shared one, so it may be ahead.
fn snapshot_at<'a>(
    pinned: &'a Pinned,
    watermark: &Watermark,
) -> Result<Option<&'a SnapshotRef>, LakeError> {
    let fits = |at: &Watermark| {
        at.iter()
            .all(|(shard, seq)| *seq <= archived_below(watermark, *shard))
    };
    let metadata = pinned.table.metadata();
    if fits(&pinned.watermark) {
        return Ok(metadata.current_snapshot());
    }
    let mut next = metadata.current_snapshot_id();
    while let Some(id) = next {
        let snapshot = metadata.snapshot_by_id(id).ok_or(LakeError::Overtaken)?;
        if watermark_at(snapshot).is_some_and(|at| fits(&at)) {
            return Ok(Some(snapshot));
        }
        next = snapshot.parent_snapshot_id();
    }
    Ok(None)
}

/// The part of a path below the table's `data` folder.
fn inside_data(path: &str) -> &str {
    let parts = path
        .rsplit_once("/data/")
        .or_else(|| path.split_once("://"));
    parts
        .map_or(path, |(_, inside)| inside)
        .trim_start_matches('/')
}

impl Pinned {
    /// The data files of the current snapshot, without those of manifests that cannot be read.
    ///
    /// # Errors
    /// When the storage fails, or the manifest list cannot be read.
    #[boxed]
    pub async fn exported_files(&self) -> Result<Vec<ExportedFile>, LakeError> {
        let export = Export {
            tenant: None,
            pinned: self.clone(),
            manifests: self.manifests().await?.to_vec(),
        };
        let mut files = Vec::new();
        for manifest in &export.manifests {
            match export.files(manifest).await {
                Err(error) if error.bad_file().is_some() => {}
                listed => files.extend(listed?),
            }
        }
        Ok(files)
    }

    /// The location of a dead letter of the shared table.
    #[must_use]
    pub fn dead_letter_path(&self, dead_letter: &DeadLetter) -> String {
        dead_letter_path(self.table.metadata(), dead_letter)
    }
}
