//! Scan planning: the files of a snapshot that may match a filter.
//!
//! Manifests never change, so each is decoded once and cached in a compact form. iceberg-rust's
//! planner is not used: it decodes them for every query and trusts every bound.

use std::sync::Arc;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::{ManifestFile, PartitionSpec, PartitionSpecRef};
use iceberg::table::Table;
use watershed_schema::Column;

use super::{FileFilter, Pinned};
use crate::cache::counted;
use crate::manifest_entry::{Entries, Entry};
use crate::{FileStatistics, LakeError, Partitioning};

const CONCURRENT_READS: usize = 32;
/// Between a node that takes an event and the one that commits it.
const CLOCK_DIFFERENCE_MS_MAX: i64 = 3_600_000;

/// The partition spec of a manifest's entries.
pub(crate) fn spec_of<'a>(
    table: &'a Table,
    manifest: &ManifestFile,
) -> Result<&'a PartitionSpecRef, LakeError> {
    let id = manifest.partition_spec_id;
    let spec = table.metadata().partition_spec_by_id(id);
    spec.ok_or_else(|| LakeError::Foreign(format!("it has no partition spec {id}")))
}

/// Inclusive bounds of the timestamps in a manifest's files, by its partition summary.
pub(crate) fn times_of(table: &Table, manifest: &ManifestFile) -> (i64, i64) {
    let known = || {
        let by = Partitioning::of_spec(spec_of(table, manifest).ok()?)?;
        let time = manifest.partitions.as_deref()?.first()?;
        let [first, last] = [&time.lower_bound, &time.upper_bound].map(|bound| {
            Some(i32::from_le_bytes(
                bound.as_ref()?.as_slice().try_into().ok()?,
            ))
        });
        Some((
            by.start_us(first?)?,
            by.start_us(last?.checked_add(1)?)? - 1,
        ))
    };
    known().unwrap_or((i64::MIN, i64::MAX))
}

/// The number of live entries, if the list has it.
pub(crate) fn files_of(manifest: &ManifestFile) -> usize {
    let counts = manifest
        .added_files_count
        .zip(manifest.existing_files_count);
    counts.map_or(usize::from(u16::MAX), |(added, existing)| {
        added as usize + existing as usize
    })
}

impl Pinned {
    /// Applies `select` to the entries that may match the filter.
    pub(crate) async fn select<T: Send>(
        &self,
        filter: &FileFilter,
        select: impl Fn(&Entry) -> Option<T> + Send + Sync,
    ) -> Result<Vec<T>, LakeError> {
        self.select_after(None, filter, select).await
    }

    /// The same for the files that were added after the snapshot with this sequence number.
    pub(crate) async fn select_after<T: Send>(
        &self,
        sequence: Option<i64>,
        filter: &FileFilter,
        select: impl Fn(&Entry) -> Option<T> + Send + Sync,
    ) -> Result<Vec<T>, LakeError> {
        let manifests = self.manifests().await?;
        let (mut reads, arrived) = (Vec::new(), self.arrived_before(filter.seen_from_us));
        for manifest in manifests.iter() {
            let times = times_of(&self.table, manifest);
            if Some(manifest.sequence_number) > sequence
                && filter.overlaps(times)
                && (Some(manifest.sequence_number) > arrived || filter.may_be_seen(times.1))
                && filter.may_match_types(manifest, spec_of(&self.table, manifest)?)
            {
                reads.push(self.entries(manifest).boxed());
            }
        }
        let (mut reads, mut selected) =
            (stream::iter(reads).buffered(CONCURRENT_READS), Vec::new());
        while let Some(entries) = reads.try_next().await? {
            let matching = entries.live.iter().filter(|entry| {
                Some(entry.sequence) > sequence && filter.may_match(&entry.file.statistics)
            });
            selected.extend(matching.filter_map(&select));
        }
        Ok(selected)
    }

    /// The sequence number of the newest snapshot whose rows all arrived before a time.
    fn arrived_before(&self, at_us: Option<i64>) -> Option<i64> {
        let before_ms = at_us? / 1000 - CLOCK_DIFFERENCE_MS_MAX;
        let snapshots = self.table.metadata().snapshots();
        let older = snapshots.filter(|snapshot| snapshot.timestamp_ms() < before_ms);
        older.map(|snapshot| snapshot.sequence_number()).max()
    }

    /// The snapshot's manifests that have live entries.
    pub(crate) async fn manifests(&self) -> Result<Arc<[ManifestFile]>, LakeError> {
        let Some(id) = self.snapshot_id else {
            return Ok(Arc::default());
        };
        let snapshot = self.table.metadata().snapshot_by_id(id);
        let snapshot =
            snapshot.ok_or_else(|| LakeError::Foreign(format!("it has no snapshot {id}")))?;
        let (cache, path) = (&self.files.cache().manifest_lists, snapshot.manifest_list());
        if let Some(manifests) = cache.get(&path.to_owned()).await {
            return Ok(manifests);
        }
        let list = self.table.manifest_list_reader(snapshot).load().await;
        let list = list.map_err(|error| LakeError::in_file(path, error))?;
        let manifests: Arc<[_]> = (list.consume_entries().into_iter())
            .filter(|manifest| manifest.has_added_files() || manifest.has_existing_files())
            .collect();
        cache.insert(path.to_owned(), Arc::clone(&manifests)).await;
        Ok(manifests)
    }

    pub(crate) async fn entries(&self, manifest: &ManifestFile) -> Result<Arc<Entries>, LakeError> {
        let (cache, path) = (&self.files.cache().manifests, &manifest.manifest_path);
        if let Some(entries) = counted("manifests", cache.get(path).await) {
            return Ok(entries);
        }
        let spec = spec_of(&self.table, manifest)?;
        let entries = Arc::new(Entries::read(&self.table, manifest, spec).await?);
        cache.insert(path.clone(), Arc::clone(&entries)).await;
        Ok(entries)
    }
}

impl FileFilter {
    fn overlaps(&self, (first, last): (i64, i64)) -> bool {
        self.from_us.is_none_or(|from| from <= last) && self.to_us.is_none_or(|to| first < to)
    }

    pub(super) fn may_be_seen(&self, max_seen_us: i64) -> bool {
        Some(max_seen_us) >= self.seen_from_us
    }

    fn may_match(&self, file: &FileStatistics) -> bool {
        let any_of =
            |column, values: &[String]| values.iter().any(|value| file.may_contain(column, value));
        let is_in_range = file
            .range(Column::Timestamp)
            .is_none_or(|times| self.overlaps(times));
        is_in_range
            && self.may_be_seen(file.max_seen_us())
            && !self.not_null.iter().any(|column| file.is_all_null(*column))
            && (self.event_types.is_empty() || any_of(Column::EventType, &self.event_types))
            && self
                .tenant
                .iter()
                .all(|ns| file.may_contain(Column::Ns, ns))
            && self
                .ids
                .iter()
                .all(|(column, values)| any_of(*column, values))
    }

    /// Compares the filter with the partition summaries of the manifest list.
    fn may_match_types(&self, manifest: &ManifestFile, spec: &PartitionSpec) -> bool {
        let (Some(_), Some([_, kind])) =
            (Partitioning::of_spec(spec), manifest.partitions.as_deref())
        else {
            return true;
        };
        let may_contain = |name: &String| {
            kind.lower_bound
                .iter()
                .all(|lower| lower.as_slice() <= name.as_bytes())
                && kind
                    .upper_bound
                    .iter()
                    .all(|upper| name.as_bytes() <= upper.as_slice())
        };
        self.event_types.is_empty() || self.event_types.iter().any(may_contain)
    }
}
