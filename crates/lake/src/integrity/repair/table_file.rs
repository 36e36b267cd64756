//! Writes a table's current metadata file again, from the newest one that can be read.
//!
//! Going back to that one would undo the lost commit, which may be a deletion. Its manifest list
//! names its parent, though, so the snapshot is made again. The new file takes the place of the lost
//! one in a single step, and the catalog stays as it is.

use std::collections::HashMap;

use iceberg::io::FileIO;
use iceberg::spec::{
    MAIN_BRANCH, ManifestFile, ManifestList, Operation, Snapshot, Summary, TableMetadata,
};
use object_store::ObjectMeta;
use uuid::Uuid;
use uuid::fmt::Hyphenated;
use watershed_schema::Seq;
use watershed_supervision::boxed;

use super::history::{is_list, list_folder};
use super::row_set::ranges_of;
use crate::catalog::pinned::with_metadata;
use crate::format::avro::Container;
use crate::integrity::{metadata_version, peek_file};
use crate::manifest_entry::Entries;
use crate::read::manifests::spec_of;
use crate::table::{WATERMARK, erasure};
use crate::{EventTable, Lake, LakeError, Pinned};

impl Lake {
    /// Rebuilds the current metadata file of each table if it is missing or damaged.
    ///
    /// # Errors
    /// When the catalog or the storage fails, or no earlier metadata file can be read.
    #[boxed]
    pub async fn repair_table_files(&self) -> Result<(), LakeError> {
        if self.shared.repair_table_file().await? {
            for own in self.shared.own_tables(&self.shared.load().await?)? {
                own.repair_table_file().await?;
            }
        }
        Ok(())
    }
}

impl EventTable {
    /// Returns whether the table exists.
    async fn repair_table_file(&self) -> Result<bool, LakeError> {
        let error = match self.catalog.load_table(&self.ident).await {
            Ok(_) => return Ok(true),
            Err(_) if !self.catalog.table_exists(&self.ident).await? => return Ok(false),
            Err(error) => LakeError::from(error),
        };
        let Some(lost) = error.bad_file() else {
            return Err(error);
        };
        let (folder, _) = lost.file.rsplit_once('/').unwrap_or_default();
        let (io, version) = (self.files.io(), metadata_version(&lost.file));
        let mut stored = list_folder(&self.files, &io, folder).await?;
        stored.sort_by_key(|(path, file)| (metadata_version(path), file.last_modified));
        for (path, _) in stored.iter().rev() {
            let Some(earlier) = metadata_version(path).filter(|it| Some(*it) < version) else {
                continue;
            };
            let mut table = match peek_file(path, &self.files).await {
                Err(error) if error.bad_file().is_some() => continue,
                table => table?,
            };
            let mut commits = 0;
            while Some(earlier + commits) < version
                && let Some(next) = Box::pin(with_next_snapshot(&table, &stored)).await?
            {
                table = Pinned::current(with_metadata(&table.table, next)?, &self.files)?;
                commits += 1;
            }
            tracing::error!(
                "{}: {}; the repair rebuilds it from {path} and {commits} later manifest lists, \
                 and gives up later changes of the table's properties and columns",
                lost.file,
                lost.reason
            );
            let json = serde_json::to_vec(table.table.metadata())?;
            io.new_output(&lost.file)?.write(json.into()).await?;
            self.files.damaged().forget(&lost.file);
            return Ok(true);
        }
        Err(error)
    }
}

/// The table with the child of its current snapshot whose list was written last.
async fn with_next_snapshot(
    table: &Pinned,
    stored: &[(String, ObjectMeta)],
) -> Result<Option<TableMetadata>, LakeError> {
    let metadata = table.table.metadata();
    for (path, file) in stored.iter().rev().filter(|(path, _)| is_list(path)) {
        if metadata.snapshots().any(|one| one.manifest_list() == path) {
            continue;
        }
        let next = async {
            match child(metadata, table.table.file_io(), path).await? {
                Some((id, list)) => with_snapshot(table, id, (path, file), &list)
                    .await
                    .map(Some),
                None => Ok(None),
            }
        };
        match Box::pin(next).await {
            Ok(None) => {}
            Err(error) if error.bad_file().is_some() => {}
            other => return other,
        }
    }
    Ok(None)
}

/// The snapshot id and the manifests of a list, if it continues the table.
async fn child(
    table: &TableMetadata,
    io: &FileIO,
    path: &str,
) -> Result<Option<(i64, Vec<ManifestFile>)>, LakeError> {
    let content = io.new_input(path)?.read().await?;
    let header = Container::parse(&content);
    let number = |key| header.as_ref()?.text(key)?.parse::<i64>().ok();
    let is_next = number("parent-snapshot-id") == table.current_snapshot_id()
        && number("sequence-number") == Some(table.next_sequence_number());
    let Some(id) = number("snapshot-id").filter(|_| is_next) else {
        return Ok(None);
    };
    let list = ManifestList::parse_with_version(&content, table.format_version());
    let list = list.map_err(|error| LakeError::in_file(path, error))?;
    Ok(Some((id, list.consume_entries().into_iter().collect())))
}

async fn with_snapshot(
    table: &Pinned,
    id: i64,
    (path, file): (&str, &ObjectMeta),
    list: &[ManifestFile],
) -> Result<TableMetadata, LakeError> {
    let (metadata, mut watermark) = (table.table.metadata(), table.watermark.clone());
    let new = || list.iter().filter(|one| one.added_snapshot_id == id);
    let removes = new().any(|one| one.deleted_files_count.is_some_and(|count| count > 0));
    if !removes && is_ours(path) {
        for manifest in Vec::from_iter(new()) {
            let spec = spec_of(&table.table, manifest)?;
            let entries = Entries::read(&table.table, manifest, spec).await?;
            for (shard, range) in entries.live.iter().flat_map(ranges_of) {
                let end = watermark.entry(shard).or_insert(Seq::FIRST);
                *end = range.end.max(*end);
            }
        }
    }
    let sequence = metadata.next_sequence_number();
    let mut properties =
        HashMap::from([(WATERMARK.to_owned(), serde_json::to_string(&watermark)?)]);
    let (mut builder, mut operation) = (metadata.clone().into_builder(None), Operation::Append);
    let mut earlier = Vec::new();
    if removes {
        // It may have been a deletion, whose tenant is unknown. Time travel must not show its rows.
        earlier.extend(metadata.snapshots().map(|one| one.snapshot_id()));
        properties.insert(erasure::key(""), sequence.to_string());
        operation = Operation::Overwrite;
    }
    let written_ms = file.last_modified.timestamp_millis();
    let snapshot = Snapshot::builder()
        .with_manifest_list(path)
        .with_snapshot_id(id)
        .with_parent_snapshot_id(metadata.current_snapshot_id())
        .with_sequence_number(sequence)
        .with_summary(Summary {
            operation,
            additional_properties: properties.clone(),
        })
        .with_schema_id(metadata.current_schema_id())
        .with_timestamp_ms(written_ms.max(metadata.last_updated_ms()))
        .build();
    builder = builder.set_branch_snapshot(snapshot, MAIN_BRANCH)?;
    builder = builder.remove_snapshots(&earlier);
    Ok(builder.set_properties(properties)?.build()?.metadata)
}

/// Our lists end with a UUID of version 7. The positions in the rows of another engine mean nothing.
fn is_ours(list: &str) -> bool {
    let stem = list.trim_end_matches(".avro");
    let id = stem.get(stem.len().saturating_sub(Hyphenated::LENGTH)..);
    matches!(id.map(Uuid::try_parse), Some(Ok(id)) if id.get_version_num() == 7)
}
