//! The search for the files that have rows to delete.
//!
//! Marks and statistics decide first, then Bloom filters, then the few columns of the filter. Files are
//! examined in the order of their commits, so that a mark can record how far the search has come.

use std::collections::{BTreeMap, HashMap};
use std::time::Instant;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::ManifestFile;
use tokio::sync::Semaphore;
use watershed_schema::Column;

use super::delete_filter::Verdict;
use super::{DeleteFilter, matching_rows};
use crate::maintenance::compact::live::{self, LiveFile};
use crate::maintenance::marks::Mark;
use crate::manifest_entry::Entry;
use crate::read::manifests::times_of;
use crate::{FileFilter, LakeError, Pinned};

/// The files that are examined at a time, and their rows.
const CONCURRENT_FILES: usize = 64;
const CONCURRENT_ROWS: u32 = 4 << 20;
/// With more values, a Bloom filter admits most files by chance.
const BLOOM_VALUES_MAX: usize = 256;
/// A few unreadable files do not hold up the others; more are taken for an outage.
const FAILURES_MAX: usize = 8;

/// The state of the search in one table.
#[derive(Default)]
pub(crate) struct Sweep {
    /// By path.
    pub(super) manifests: BTreeMap<String, Candidates>,
    /// The rows to delete in the files that were read or written, by path; none if a file stays as it is.
    pub(super) examined: HashMap<String, Option<u64>>,
    /// Whether files were read since the last mark.
    pub(super) is_unrecorded: bool,
    pub(crate) files_left: usize,
}

/// A manifest with its files that may have rows to delete.
pub(super) struct Candidates {
    pub(super) manifest: ManifestFile,
    pub(super) has_stale_bounds: bool,
    pub(super) files: Vec<Entry>,
}

/// A file with rows to delete.
pub(super) struct Hit {
    pub(super) entry: Entry,
    pub(super) manifest: ManifestFile,
    pub(super) rows: u64,
}

/// The limits of a search. It examines one file in any case.
pub(super) struct Budget {
    pub(super) hits: usize,
    /// Of the files that must be rewritten.
    pub(super) bytes: u64,
    pub(super) end: Instant,
}

pub(super) fn newest_us(entry: &Entry) -> Option<i64> {
    entry
        .file
        .statistics
        .range(Column::Timestamp)
        .map(|(_, newest)| newest)
}

fn verdict(filter: &DeleteFilter, entry: &Entry) -> Verdict {
    filter
        .for_file(newest_us(entry))
        .verdict(&entry.file.statistics)
}

impl Sweep {
    /// Follows the table to this snapshot, reading only its new manifests.
    pub(super) async fn list(
        &mut self,
        pinned: &Pinned,
        filter: &DeleteFilter,
        marks: &[Mark],
    ) -> Result<(), LakeError> {
        let mut unread = live::rewritable(pinned).await?;
        let mut known = std::mem::take(&mut self.manifests);
        unread.retain(|manifest| {
            self.manifests
                .extend(known.remove_entry(&manifest.manifest_path));
            !self.manifests.contains_key(&manifest.manifest_path)
                && filter.concerns(
                    times_of(&pinned.table, manifest),
                    manifest.sequence_number,
                    marks,
                )
        });
        let is_candidate = |entry: &&Entry| {
            let times = entry
                .file
                .statistics
                .range(Column::Timestamp)
                .unwrap_or((i64::MIN, i64::MAX));
            let is_clean =
                |mark: &Mark| entry.sequence <= mark.sequence && !filter.has_passed(times, mark);
            !marks.iter().any(is_clean) && verdict(filter, entry) != Verdict::None
        };
        let mut listed = live::read(pinned, unread);
        while let Some((manifest, entries)) = listed.try_next().await? {
            let files = entries.live.iter().filter(is_candidate).cloned().collect();
            let (path, has_stale_bounds) =
                (manifest.manifest_path.clone(), entries.has_stale_bounds);
            self.manifests.insert(
                path,
                Candidates {
                    manifest,
                    has_stale_bounds,
                    files,
                },
            );
        }
        Ok(())
    }

    /// The files that are not known to be clean.
    pub(super) fn open(&self) -> impl Iterator<Item = (&ManifestFile, &Entry)> {
        let all = self
            .manifests
            .values()
            .flat_map(|of| of.files.iter().map(|entry| (&of.manifest, entry)));
        all.filter(|(_, entry)| self.examined.get(&entry.file.path) != Some(&None))
    }

    /// The next files with rows to delete. A file that cannot be read is an error once nothing else advances.
    pub(super) async fn search(
        &mut self,
        pinned: &Pinned,
        filter: &DeleteFilter,
        mut budget: Budget,
    ) -> Result<Vec<Hit>, LakeError> {
        let mut open = Vec::from_iter(self.open());
        open.sort_by_key(|(_, entry)| entry.sequence);
        let (space, known) = (&Semaphore::new(CONCURRENT_ROWS as usize), &self.examined);
        let one = |at: usize| {
            let entry = open[at].1;
            async move {
                let rows = match known.get(&entry.file.path) {
                    Some(rows) => Ok(*rows),
                    None => examine(pinned, entry, filter, space).await,
                };
                (at, rows)
            }
            .boxed()
        };
        let mut results = stream::iter(0..open.len())
            .map(one)
            .buffer_unordered(CONCURRENT_FILES);
        let (mut hits, mut examined, mut failures) = (Vec::new(), Vec::new(), Vec::new());
        while let Some((at, result)) = results.next().await {
            let (manifest, entry) = open[at];
            match result {
                Ok(rows) => {
                    examined.push((entry.file.path.clone(), rows));
                    let bytes = if rows.is_some_and(|rows| rows < entry.file.rows) {
                        entry.file.size
                    } else {
                        0
                    };
                    if bytes > budget.bytes && !hits.is_empty() {
                        break;
                    }
                    budget.bytes = budget.bytes.saturating_sub(bytes);
                    hits.extend(rows.map(|rows| Hit {
                        entry: entry.clone(),
                        manifest: manifest.clone(),
                        rows,
                    }));
                }
                Err(error) => failures.push(LakeError::NotCompactable(format!(
                    "cannot read {}: {error}",
                    entry.file.path
                ))),
            }
            if hits.len() >= budget.hits
                || failures.len() >= FAILURES_MAX
                || Instant::now() >= budget.end
            {
                break;
            }
        }
        drop(results);
        if examined.is_empty() {
            return failures.pop().map_or(Ok(hits), Err);
        }
        self.is_unrecorded = true;
        self.examined.extend(examined);
        Ok(hits)
    }
}

/// The number of a file's rows to delete; none if it stays as it is.
async fn examine(
    pinned: &Pinned,
    entry: &Entry,
    filter: &DeleteFilter,
    space: &Semaphore,
) -> Result<Option<u64>, LakeError> {
    if verdict(filter, entry) == Verdict::All {
        return Ok(Some(entry.file.rows).filter(|rows| *rows > 0));
    }
    if is_ruled_out(pinned, entry, filter).await? {
        return Ok(None);
    }
    let rows = u32::try_from(entry.file.rows).unwrap_or(u32::MAX);
    let _space = space.acquire_many(rows.min(CONCURRENT_ROWS)).await;
    let (file, filter) = (LiveFile::of(entry), filter.for_file(newest_us(entry)));
    let found = matching_rows(&pinned.table, &pinned.files, &file, &filter).await?;
    let rows = found.gone.count_set_bits() as u64;
    Ok((rows > 0 || !found.cleared.is_empty()).then_some(rows))
}

/// Whether the file's Bloom filters show that no row matches.
async fn is_ruled_out(
    pinned: &Pinned,
    entry: &Entry,
    filter: &DeleteFilter,
) -> Result<bool, LakeError> {
    let keys = filter.keys(&entry.file.statistics);
    let has_filters = keys.iter().all(|(column, values)| {
        FileFilter::IDS.contains(column) && values.len() <= BLOOM_VALUES_MAX
    });
    if keys.is_empty() || !has_filters {
        return Ok(false);
    }
    for (column, values) in keys {
        let ids = [(column, values.iter().cloned().collect())];
        if !pinned
            .by_bloom_filters(vec![entry.file.clone()], &ids)
            .await?
            .is_empty()
        {
            return Ok(false);
        }
    }
    Ok(true)
}
