//! Makes the snapshot of a commit again, from the manifest list or the manifests that it has left.
//!
//! Without it the table would go back to an earlier commit, which may undo a deletion.

use std::collections::HashMap;

use iceberg::spec::{ManifestFile, ManifestList, Operation, Snapshot, Summary};
use object_store::ObjectMeta;
use uuid::Uuid;
use uuid::fmt::Hyphenated;
use watershed_schema::Seq;

use super::history::{History, is_list, list_folder};
use super::row_set::ranges_of;
use crate::format::avro::Container;
use crate::format::s3_tables::is_in_s3_tables;
use crate::maintenance::compact::replace::Next;
use crate::manifest_entry::{Entries, Entry};
use crate::read::manifests::spec_of;
use crate::table::{WATERMARK, erasure};
use crate::{EventTable, LakeError, Pinned, Watermark};

/// A manifest list that continues a table, and that no snapshot names.
struct List {
    path: String,
    snapshot_id: i64,
    written_ms: i64,
    /// The manifests that its commit has written.
    new: Vec<ManifestFile>,
    /// The data files that its commit has added.
    added: Vec<Entry>,
}

impl EventTable {
    /// Commits a deletion whose files are all written. Either the catalog has lost it together with
    /// its metadata file, or it was about to be committed.
    pub(super) async fn redo_deletion(&self) -> Result<(), LakeError> {
        let table = self.pin().await?;
        // That bucket lists no file, and no metadata file can be removed or overwritten there.
        if is_in_s3_tables(table.location()) {
            return Ok(());
        }
        let Some(list) = List::last(&table).await?.filter(List::drops_rows) else {
            return Ok(());
        };
        let files = list.added.iter().map(|it| &it.file);
        let lengths = files.map(|file| (file.path.clone(), file.size)).collect();
        if table.missing_among(lengths, true).await?.is_empty() {
            let path = &list.path;
            tracing::error!("{path} has a deletion that the table lacks; the repair commits it");
            let (requirements, updates) = list.snapshot(&table)?.commit();
            (self.updates()?.update(&table.table, requirements, updates)).await?;
        }
        Ok(())
    }
}

/// The child of the current snapshot, for a table that is known to lack a commit.
pub(super) async fn next_snapshot(table: &Pinned) -> Result<Option<Next>, LakeError> {
    match List::last(table).await? {
        Some(list) => list.snapshot(table).map(Some),
        None => deletion_without_list(table).await,
    }
}

/// The snapshot names a list that does not exist, which the plan of a repair then replaces.
async fn deletion_without_list(table: &Pinned) -> Result<Option<Next>, LakeError> {
    let (Some(current), history) = (table.snapshot_id, History::read(table).await?) else {
        return Ok(None);
    };
    let (live, commits) = (history.files_of(current), history.unlisted(table).await?);
    let deletions = commits.into_iter().filter(|(id, commit)| {
        table.table.metadata().snapshot_by_id(*id).is_none()
            && commit.removed_rows > commit.added_rows
            && commit.removed.iter().all(|path| live.contains(&**path))
    });
    let Some((id, commit)) = deletions.max_by_key(|(_, commit)| commit.written_ms) else {
        return Ok(None);
    };
    let counts = [
        ("deleted-data-files", commit.removed.len() as u64),
        ("added-records", commit.added_rows),
    ];
    let parts = Parts {
        id,
        list: &format!("{}/metadata/list-{id}-lost.avro", table.location()),
        written_ms: commit.written_ms,
        removes: true,
        watermark: &table.watermark,
        counts: &counts,
    };
    parts.after(table).map(Some)
}

impl List {
    /// The one that was written last, of those whose new manifests can be read.
    async fn last(table: &Pinned) -> Result<Option<Self>, LakeError> {
        let (metadata, io) = (table.table.metadata(), table.table.file_io());
        let folder = format!("{}/metadata", table.location());
        let mut stored = list_folder(&table.files, io, &folder).await?;
        stored.retain(|(path, _)| {
            is_list(path) && metadata.snapshots().all(|it| it.manifest_list() != path)
        });
        stored.sort_by_key(|(_, file)| file.last_modified);
        for (path, file) in stored.into_iter().rev() {
            match Box::pin(Self::read(table, path, &file)).await {
                Ok(None) => {}
                Err(error) if error.bad_file().is_some() => {}
                other => return other,
            }
        }
        Ok(None)
    }

    async fn read(
        table: &Pinned,
        path: String,
        file: &ObjectMeta,
    ) -> Result<Option<Self>, LakeError> {
        let (metadata, io) = (table.table.metadata(), table.table.file_io());
        let content = io.new_input(&path)?.read().await?;
        let (header, sequence) = (Container::parse(&content), metadata.next_sequence_number());
        let number = |key| header.as_ref()?.text(key)?.parse::<i64>().ok();
        let is_next = number("parent-snapshot-id") == metadata.current_snapshot_id()
            && number("sequence-number") == Some(sequence);
        let Some(snapshot_id) = number("snapshot-id").filter(|_| is_next) else {
            return Ok(None);
        };
        let list = ManifestList::parse_with_version(&content, metadata.format_version());
        let list = list.map_err(|error| LakeError::in_file(&path, error))?;
        let (mut new, mut added) = (Vec::from_iter(list.consume_entries()), Vec::new());
        new.retain(|manifest| manifest.added_snapshot_id == snapshot_id);
        for manifest in &new {
            let spec = spec_of(&table.table, manifest)?;
            let entries = Entries::read(&table.table, manifest, spec).await?;
            let entries = entries.live.iter();
            added.extend(entries.filter(|it| it.sequence == sequence).cloned());
        }
        Ok(Some(Self {
            path,
            snapshot_id,
            written_ms: file.last_modified.timestamp_millis(),
            new,
            added,
        }))
    }

    fn drops_rows(&self) -> bool {
        let removed = self.new.iter().filter_map(|it| it.deleted_rows_count);
        removed.sum::<u64>() > self.added.iter().map(|it| it.file.rows).sum()
    }

    fn snapshot(&self, table: &Pinned) -> Result<Next, LakeError> {
        let removes = (self.new.iter()).any(|it| it.deleted_files_count.is_some_and(|n| n > 0));
        let mut watermark = table.watermark.clone();
        if !removes && is_ours(&self.path) {
            for (shard, range) in self.added.iter().flat_map(ranges_of) {
                let end = watermark.entry(shard).or_insert(Seq::FIRST);
                *end = range.end.max(*end);
            }
        }
        let parts = Parts {
            id: self.snapshot_id,
            list: &self.path,
            written_ms: self.written_ms,
            removes,
            watermark: &watermark,
            counts: &[],
        };
        parts.after(table)
    }
}

/// All that is known of a lost snapshot.
struct Parts<'a> {
    id: i64,
    list: &'a str,
    written_ms: i64,
    removes: bool,
    watermark: &'a Watermark,
    counts: &'a [(&'a str, u64)],
}

impl Parts<'_> {
    fn after(&self, table: &Pinned) -> Result<Next, LakeError> {
        let metadata = table.table.metadata();
        let (sequence, mut operation) = (metadata.next_sequence_number(), Operation::Append);
        let watermark = serde_json::to_string(self.watermark)?;
        let mut properties = HashMap::from([(WATERMARK.to_owned(), watermark)]);
        if self.removes {
            properties.insert(erasure::key(erasure::UNKNOWN), sequence.to_string());
            operation = Operation::Overwrite;
        }
        let counts = (self.counts.iter()).map(|(name, n)| ((*name).to_owned(), n.to_string()));
        let snapshot = Snapshot::builder()
            .with_manifest_list(self.list)
            .with_snapshot_id(self.id)
            .with_parent_snapshot_id(metadata.current_snapshot_id())
            .with_sequence_number(sequence)
            .with_summary(Summary {
                operation,
                additional_properties: counts.chain(properties.clone()).collect(),
            })
            .with_schema_id(metadata.current_schema_id())
            .with_timestamp_ms(self.written_ms.max(metadata.last_updated_ms()))
            .build();
        Next::new(&table.table, snapshot, properties)
    }
}

/// Our lists end with a UUID of version 7. The positions in the rows of another engine mean nothing.
fn is_ours(list: &str) -> bool {
    let stem = list.trim_end_matches(".avro");
    let id = stem.get(stem.len().saturating_sub(Hyphenated::LENGTH)..);
    matches!(id.map(Uuid::try_parse), Some(Ok(id)) if id.get_version_num() == 7)
}
