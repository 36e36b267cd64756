//! A snapshot that replaces files, for which iceberg-rust has no transaction.
//!
//! Manifests that list a replaced file are rewritten: that entry as deleted, the others as
//! existing, with their sequence numbers. Nothing is visible before [`super::publish`].

use std::collections::{BTreeSet, HashMap};

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::{
    DataFile, MAIN_BRANCH, Manifest, ManifestContentType, ManifestEntryRef, ManifestFile,
    ManifestListWriter, Operation, PartitionSpecRef, Snapshot, SnapshotReference,
    SnapshotRetention, Summary,
};
use iceberg::table::Table;
use iceberg::{TableRequirement, TableUpdate};
use uuid::Uuid;

use super::files::Written;
use super::live::{self, Listed};
use super::manifests::Manifests;
use super::summary::Changes;
use crate::LakeError;
use crate::catalog::pinned::unchanged;
use crate::read::manifests::spec_of;
use crate::table::erasure;

/// Manifests that are read ahead; a decoded one takes up to 10 MB.
const DECODED_MANIFESTS_MAX: usize = 8;

/// Files that take the place of others.
pub(crate) struct Replacement<'a> {
    table: &'a Table,
    listed: Vec<Listed>,
    replaced: BTreeSet<String>,
    added: Vec<(PartitionSpecRef, DataFile)>,
    written: &'a Written,
    /// The tenant whose rows are deleted.
    erased: Option<&'a str>,
}

/// A snapshot whose files are written, and which no table has yet.
pub(crate) struct Next {
    pub(crate) snapshot: Snapshot,
    requirements: Vec<TableRequirement>,
    properties: HashMap<String, String>,
}

impl Next {
    /// Writes the manifest list of a child of the table's current snapshot.
    pub(crate) async fn write(
        table: &Table,
        id: i64,
        manifests: Vec<ManifestFile>,
        operation: Operation,
        changes: &Changes<'_>,
        written: &Written,
    ) -> Result<Self, LakeError> {
        let metadata = table.metadata();
        let (parent, sequence_number) = (
            metadata.current_snapshot_id(),
            metadata.next_sequence_number(),
        );
        let list = written.list(id)?;
        let location = list.location().to_owned();
        let mut writer = ManifestListWriter::v2(list.writer().await?, id, parent, sequence_number);
        writer.add_manifests(manifests.into_iter())?;
        writer.close().await?;
        let snapshot = Snapshot::builder()
            .with_manifest_list(location)
            .with_snapshot_id(id)
            .with_parent_snapshot_id(parent)
            .with_sequence_number(sequence_number)
            .with_summary(Summary {
                operation,
                additional_properties: changes.summary(),
            })
            .with_schema_id(metadata.current_schema_id())
            // A clock that goes back must not make the history do so.
            .with_timestamp_ms(
                chrono::Utc::now()
                    .timestamp_millis()
                    .max(metadata.last_updated_ms()),
            )
            .build();
        Ok(Self {
            snapshot,
            requirements: unchanged(table),
            properties: changes.properties.clone(),
        })
    }

    /// The requirements and updates for the catalog.
    pub(crate) fn commit(&self) -> (Vec<TableRequirement>, Vec<TableUpdate>) {
        let retention = SnapshotRetention::branch(None, None, None);
        let mut updates = vec![
            TableUpdate::AddSnapshot {
                snapshot: self.snapshot.clone(),
            },
            TableUpdate::SetSnapshotRef {
                ref_name: MAIN_BRANCH.to_owned(),
                reference: SnapshotReference::new(self.snapshot.snapshot_id(), retention),
            },
        ];
        if !self.properties.is_empty() {
            updates.push(TableUpdate::SetProperties {
                updates: self.properties.clone(),
            });
        }
        (self.requirements.clone(), updates)
    }
}

impl<'a> Replacement<'a> {
    /// `listed` are the manifests of the table's current snapshot, and `replaced` some of their
    /// files; `added` come in their place.
    pub(crate) fn new(
        table: &'a Table,
        listed: Vec<Listed>,
        replaced: BTreeSet<String>,
        added: Vec<(PartitionSpecRef, DataFile)>,
        written: &'a Written,
    ) -> Self {
        Self {
            table,
            listed,
            replaced,
            added,
            written,
            erased: None,
        }
    }

    /// Records the snapshot as the tenant's last deletion.
    pub(crate) fn erasing(self, erased: Option<&'a str>) -> Self {
        Self { erased, ..self }
    }

    /// Writes the manifests and the manifest list.
    pub(crate) async fn snapshot(mut self, operation: Operation) -> Result<Next, LakeError> {
        let id = new_snapshot_id(self.table);
        let mut changes = Changes::new(self.table);
        if let Some(tenant) = self.erased {
            let number = self.table.metadata().next_sequence_number();
            changes
                .properties
                .insert(erasure::key(tenant), number.to_string());
        }
        let manifests = self
            .manifests(id, operation != Operation::Replace, &mut changes)
            .await?;
        if let Some(missing) = self.replaced.first() {
            return Err(LakeError::NotCompactable(format!(
                "the snapshot that was read does not list {missing}"
            )));
        }
        Next::write(self.table, id, manifests, operation, &changes, self.written).await
    }

    /// The new snapshot's manifests. Removes the files that they list from `replaced`.
    async fn manifests(
        &mut self,
        id: i64,
        removes_rows: bool,
        changes: &mut Changes<'a>,
    ) -> Result<Vec<ManifestFile>, LakeError> {
        let (table, mut kept, mut reads) = (self.table, Vec::new(), Vec::new());
        for (manifest, entries) in std::mem::take(&mut self.listed) {
            // The cache has no entries of removed files, whose bounds a deletion must clear.
            let may_be_stale = removes_rows
                && manifest.content == ManifestContentType::Data
                && manifest.has_deleted_files();
            if may_be_stale || live::lists_any(&entries, &self.replaced) {
                reads.push(read(table, manifest).boxed());
            } else {
                kept.push(manifest);
            }
        }
        let mut reads = stream::iter(reads).buffered(DECODED_MANIFESTS_MAX);
        let mut rewritten = Manifests::new(table, self.written, id);
        while let Some((manifest, entries)) = reads.try_next().await? {
            let alive = entries.entries().iter().filter(|entry| entry.is_alive());
            let is_stale = (entries.entries().iter()).any(|entry| erasure::has_stale_bounds(entry));
            let is_replaced = |entry: &ManifestEntryRef| self.replaced.contains(entry.file_path());
            if !is_stale && !alive.clone().any(is_replaced) {
                kept.push(manifest);
                continue;
            }
            let spec = spec_of(self.table, &manifest)?;
            for entry in alive {
                if self.replaced.remove(entry.file_path()) {
                    changes.removed(entry.data_file(), spec);
                    rewritten.deleted(entry, spec).await?;
                } else {
                    rewritten.existing(entry, spec).await?;
                }
            }
        }
        for (spec, file) in std::mem::take(&mut self.added) {
            changes.added(&file, &spec);
            rewritten.added(file, &spec).await?;
        }
        let mut manifests = rewritten.finish().await?;
        manifests.append(&mut kept);
        Ok(manifests)
    }
}

async fn read(table: &Table, file: ManifestFile) -> Result<(ManifestFile, Manifest), LakeError> {
    let manifest = table.manifest_reader().read(&file).await?;
    Ok((file, manifest))
}

pub(crate) fn new_snapshot_id(table: &Table) -> i64 {
    loop {
        let (high, low) = Uuid::new_v4().as_u64_pair();
        let id = ((high ^ low) >> 1).cast_signed();
        if table.metadata().snapshot_by_id(id).is_none() {
            return id;
        }
    }
}
