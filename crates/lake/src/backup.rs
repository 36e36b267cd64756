//! The lake's part of a backup: one snapshot of every table at a common watermark.
//!
//! A backup holds the manifests and data files unchanged. A restore copies the data files into new
//! tables and appends them with their recorded statistics, so it works with every kind of catalog
//! and storage. Older snapshots are not backed up.

use std::collections::{BTreeMap, HashMap};

use iceberg::spec::{
    FormatVersion, Manifest, ManifestContentType, ManifestFile, SnapshotRef,
    serialize_data_file_to_json,
};
use watershed_schema::TenantId;
use watershed_schema::proto::DeadLetter;

use crate::commit::dead_letters;
use crate::integrity::{archived_below, has_live_files, watermark_at};
use crate::table::WATERMARK;
use crate::{EventTable, Lake, LakeError, Partitioning, Pinned, StagedFile, Watermark};

/// Bytes of file descriptions that a restore collects for one commit.
const COMMIT_BYTES_MAX: usize = 32 << 20;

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
    /// Identifies its content, also after the table was moved.
    pub identity: String,
}

impl Lake {
    /// Pins all tables at the watermark of the shared one, which comes first.
    ///
    /// # Errors
    /// When the catalog or the storage fails, or a table has delete files.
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

    /// Starts restoring the table of `tenant`, or the shared one, creating it if necessary.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    pub async fn import(
        &self,
        tenant: Option<TenantId>,
        watermark: &Watermark,
    ) -> Result<Import, LakeError> {
        self.clone().with_own_tables(tenant.clone()).await?;
        let table = match tenant {
            Some(tenant) => self.shared.beside(&crate::table_name(&tenant)?, tenant),
            None => self.shared.clone(),
        };
        Ok(Import {
            table,
            watermark: serde_json::to_string(watermark)?,
            pending: BTreeMap::new(),
            pending_bytes: 0,
        })
    }
}

impl Export {
    async fn of(
        tenant: Option<TenantId>,
        pinned: Pinned,
        watermark: &Watermark,
    ) -> Result<Self, LakeError> {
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

    /// Lists the live data files of a manifest, in the manifest's order.
    ///
    /// # Errors
    /// When the storage fails.
    pub async fn files(&self, manifest: &ManifestFile) -> Result<Vec<ExportedFile>, LakeError> {
        let loaded = manifest.load_manifest(self.pinned.table.file_io()).await?;
        let live = loaded.entries().iter().filter(|entry| entry.is_alive());
        let files = live.map(|entry| {
            let (path, bytes) = (entry.file_path(), entry.file_size_in_bytes());
            let added_by = entry.snapshot_id().unwrap_or(manifest.added_snapshot_id);
            ExportedFile {
                identity: format!("{added_by}/{bytes}/{}", inside_data(path)),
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
    /// The location of a dead letter of the shared table.
    #[must_use]
    pub fn dead_letter_path(&self, dead_letter: &DeadLetter) -> String {
        dead_letters::path(self.table.metadata().location(), dead_letter)
    }
}

/// A table that is being restored.
#[derive(Debug)]
pub struct Import {
    table: EventTable,
    watermark: String,
    pending: BTreeMap<Partitioning, Vec<StagedFile>>,
    pending_bytes: usize,
}

impl Import {
    /// The table.
    #[must_use]
    pub fn table(&self) -> &EventTable {
        &self.table
    }

    /// Adds the live files of a manifest and returns their new locations, in the manifest's order.
    /// The caller copies the files there before the next call.
    ///
    /// # Errors
    /// When the manifest is unreadable, or the catalog or the storage fails.
    pub async fn add(&mut self, manifest: &[u8]) -> Result<Vec<String>, LakeError> {
        if self.pending_bytes > COMMIT_BYTES_MAX {
            self.commit().await?;
        }
        let table = self.table.load().await?;
        let location = table.metadata().location().trim_end_matches('/');
        let manifest = Manifest::parse_avro(manifest)?;
        let spec = manifest.metadata().partition_spec();
        let by = Partitioning::of_spec(spec).ok_or_else(|| {
            LakeError::Foreign("a manifest has an unknown partitioning".to_owned())
        })?;
        let partition_type = spec.partition_type(manifest.metadata().schema())?;
        let mut paths = Vec::new();
        for entry in manifest.entries().iter().filter(|entry| entry.is_alive()) {
            let path = format!("{location}/data/{}", inside_data(entry.file_path()));
            let json = serialize_data_file_to_json(
                entry.data_file().clone(),
                &partition_type,
                FormatVersion::V2,
            )?;
            let json = json.replacen(
                &serde_json::to_string(entry.file_path())?,
                &serde_json::to_string(&path)?,
                1,
            );
            self.pending_bytes += json.len();
            self.pending.entry(by).or_default().push(StagedFile(json));
            paths.push(path);
        }
        Ok(paths)
    }

    /// Commits the remaining files and the watermark.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    pub async fn finish(mut self) -> Result<(), LakeError> {
        self.commit().await?;
        let table = self.table.load().await?;
        self.table.set(table, &[(WATERMARK, &self.watermark)]).await
    }

    async fn commit(&mut self) -> Result<(), LakeError> {
        self.pending_bytes = 0;
        for (by, files) in std::mem::take(&mut self.pending) {
            self.table.partition_by(by).await?;
            let marks = HashMap::from([(WATERMARK.to_owned(), self.watermark.clone())]);
            self.table
                .append(self.table.load().await?, files.iter(), marks)
                .await?;
        }
        Ok(())
    }
}
