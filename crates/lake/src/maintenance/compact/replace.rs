//! A snapshot that replaces files, for which iceberg-rust has no transaction.
//!
//! Manifests that list a replaced file are rewritten: that entry as deleted, the others as
//! existing, with their sequence numbers. Only the manifest list depends on the parent snapshot, so
//! the replacement can be committed after later appends.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::{
    DataFile, MAIN_BRANCH, Manifest, ManifestFile, ManifestListWriter, Operation, PartitionSpecRef,
    Snapshot, SnapshotReference, SnapshotRetention, Summary,
};
use iceberg::table::Table;
use iceberg::{TableRequirement, TableUpdate};
use uuid::Uuid;

use super::files::Written;
use super::manifests::Manifests;
use super::summary::Changes;
use crate::catalog::refs::{main_retention, unchanged};
use crate::read::manifests::{files_of, spec_of, times_of};
use crate::table::{erasure, fence, fit};
use crate::{EventTable, LakeError, Round};

/// Manifests that are read ahead; a decoded one takes up to 10 MB.
const DECODED_MANIFESTS_MAX: usize = 8;

/// Files that take the place of others.
pub(crate) struct Replacement<'a> {
    /// The table that it was planned on.
    pub(crate) table: &'a Table,
    pub(crate) written: &'a Written,
    pub(crate) operation: Operation,
    /// The manifests to rewrite. They list all of `replaced`.
    pub(crate) manifests: Vec<ManifestFile>,
    pub(crate) replaced: BTreeSet<String>,
    pub(crate) added: Vec<(PartitionSpecRef, DataFile)>,
    /// The tenant whose last deletion this is.
    pub(crate) erased: Option<&'a str>,
    /// The table property with the job's progress.
    pub(crate) mark: Option<(String, String)>,
}

/// The corrections for a parent snapshot that cannot be read whole.
pub(crate) struct Rebuilt {
    /// Its manifests, if its list is lost.
    pub(crate) list: Option<Arc<[ManifestFile]>>,
    /// Manifests that are left out.
    pub(crate) unreadable: BTreeSet<String>,
    /// The files, rows and bytes after the commit.
    pub(crate) totals: [u64; 3],
}

/// A snapshot whose files are written, and which no table has yet.
pub(crate) struct Next {
    pub(crate) snapshot: Snapshot,
    /// The table that it continues.
    pub(crate) parent: Table,
    properties: HashMap<String, String>,
    retention: SnapshotRetention,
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
                additional_properties: changes.summary(table),
            })
            .with_schema_id(metadata.current_schema_id())
            // The commit dates it.
            .with_timestamp_ms(0)
            .build();
        Self::new(table, snapshot, changes.properties.clone())
    }

    /// The commit of a snapshot, and of these properties of the table.
    pub(crate) fn new(
        parent: &Table,
        snapshot: Snapshot,
        properties: HashMap<String, String>,
    ) -> Result<Self, LakeError> {
        Ok(Self {
            snapshot,
            parent: parent.clone(),
            properties,
            retention: main_retention(parent.metadata())?
                .unwrap_or(SnapshotRetention::branch(None, None, None)),
        })
    }

    /// The requirements and updates for the catalog.
    pub(crate) fn commit(&self) -> (Vec<TableRequirement>, Vec<TableUpdate>) {
        let retention = self.retention.clone();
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
        (unchanged(&self.parent), updates)
    }
}

impl<'a> Replacement<'a> {
    /// Writes the manifests, and then commits them in the round's turn.
    pub(crate) async fn commit(self, to: &EventTable, round: &Round<'_>) -> Result<(), LakeError> {
        Box::pin(self.commit_over(to, round, None)).await
    }

    /// The same for a repair.
    pub(crate) async fn commit_over(
        mut self,
        to: &EventTable,
        round: &Round<'_>,
        rebuilt: Option<&Rebuilt>,
    ) -> Result<(), LakeError> {
        let (id, mut changes) = (new_snapshot_id(self.table), Changes::new(self.table));
        let (updates, written) = (to.updates()?, self.written);
        let manifests = match self.rewrite_manifests(id, &mut changes).await {
            Ok(manifests) => manifests,
            Err(error) => return Err(written.remove_after(error).await),
        };
        watershed_supervision::fail_point!("lake::before_turn");
        let commit = Box::pin(async {
            match self
                .on_current(to, round, id, manifests, changes, rebuilt)
                .await
            {
                Ok(next) => to
                    .publish(updates, &next, Some(round.epoch), written)
                    .await
                    .map(Ok),
                Err(unsent) => Ok(Err(unsent)),
            }
        });
        match round.in_turn(commit).await? {
            Ok(()) => Ok(()),
            Err(unsent) => Err(written.remove_after(unsent).await),
        }
    }

    /// The snapshot as a child of the one that is current now.
    async fn on_current(
        self,
        to: &EventTable,
        round: &Round<'_>,
        id: i64,
        mut manifests: Vec<ManifestFile>,
        mut changes: Changes<'_>,
        rebuilt: Option<&Rebuilt>,
    ) -> Result<Next, LakeError> {
        let now = to.pin().await?;
        fence(&now.table, round.epoch)?;
        let (before, metadata) = (self.table.metadata(), now.table.metadata());
        let mut rewritten =
            BTreeSet::from_iter(self.manifests.iter().map(|one| &one.manifest_path));
        let exact = rebuilt.filter(|_| now.snapshot_id == before.current_snapshot_id());
        changes.totals = exact.map(|rebuilt| rebuilt.totals);
        let listed = match exact.and_then(|rebuilt| rebuilt.list.clone()) {
            Some(list) => list,
            None => now.manifests().await?,
        };
        let is_unreadable = |path| rebuilt.is_some_and(|it| it.unreadable.contains(path));
        for manifest in listed.iter().filter(|it| !is_unreadable(&it.manifest_path)) {
            if !self.added.is_empty() {
                // Delete files would not apply to the new data files.
                fit::check_deletes(manifest)?;
            }
            if !rewritten.remove(&manifest.manifest_path) {
                manifests.push(manifest.clone());
            }
        }
        // Once the planned snapshot has expired, the new files may have been removed as orphans.
        let has_expired =
            (before.current_snapshot_id()).is_some_and(|id| metadata.snapshot_by_id(id).is_none());
        if has_expired
            || !rewritten.is_empty()
            || metadata.format_version() != before.format_version()
        {
            return Err(LakeError::Overtaken);
        }
        let number = metadata.next_sequence_number().to_string();
        (changes.properties).extend(self.erased.map(|tenant| (erasure::key(tenant), number)));
        let mut next = Next::write(
            &now.table,
            id,
            manifests,
            self.operation,
            &changes,
            self.written,
        )
        .await?;
        next.properties.extend(self.mark);
        Ok(next)
    }

    async fn rewrite_manifests(
        &mut self,
        id: i64,
        changes: &mut Changes<'a>,
    ) -> Result<Vec<ManifestFile>, LakeError> {
        let table = self.table;
        (self.manifests)
            .sort_by_cached_key(|one| (times_of(table, one), one.manifest_path.clone()));
        self.manifests
            .dedup_by(|a, b| a.manifest_path == b.manifest_path);
        let reads = Vec::from_iter(
            self.manifests
                .iter()
                .map(|one| read(table, one.clone()).boxed()),
        );
        let mut reads = stream::iter(reads).buffered(DECODED_MANIFESTS_MAX);
        let mut rewritten = Manifests::new(table, self.written, id);
        let mut added = Vec::from_iter(&self.added);
        while let Some((manifest, entries)) = reads.try_next().await? {
            let spec = spec_of(table, &manifest)?;
            rewritten.reserve(files_of(&manifest)).await?;
            for entry in entries.entries().iter().filter(|entry| entry.is_alive()) {
                if !self.replaced.remove(entry.file_path()) {
                    rewritten.existing(entry, spec).await?;
                    continue;
                }
                changes.removed(entry.data_file(), spec);
                rewritten.deleted(entry, spec).await?;
                // A new file is listed where its partition was, so manifests keep their range of time.
                let partition = entry.data_file().partition();
                if let Some(at) = (added.iter())
                    .position(|(of, file)| of == spec && file.partition() == partition)
                {
                    rewritten.added(added.remove(at).1.clone(), spec).await?;
                }
            }
        }
        if let Some(missing) = self.replaced.first() {
            return Err(LakeError::NotCompactable(format!(
                "the snapshot that was read does not list {missing}"
            )));
        }
        for (spec, file) in added {
            rewritten.added(file.clone(), spec).await?;
        }
        for (spec, file) in &self.added {
            changes.added(file, spec);
        }
        rewritten.finish().await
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
