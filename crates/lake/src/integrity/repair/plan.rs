//! Finds out, without changing anything, which files a repair keeps, lists again and gives up.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{FutureExt as _, StreamExt as _, stream};
use iceberg::spec::{DataFile, ManifestFile, Operation, PartitionSpecRef, SnapshotRef};
use watershed_supervision::boxed;

use super::history::History;
use super::unlisted::{Search, Wanted};
use crate::manifest_entry::{Entries, Entry};
use crate::read::manifests::files_of;
use crate::table::{erasure, fit};
use crate::{LakeError, Pinned};

/// Files that are checked at a time; each holds 8 MiB.
const CHECKS: usize = 4;
/// The lines of a description for each kind of file.
const LINES_MAX: usize = 100;

/// The repair of a table.
#[derive(Debug)]
pub struct Plan {
    pub(super) pinned: Pinned,
    pub(super) history: History,
    /// The manifests that stay, or are rewritten without `removed`.
    pub(super) base: Vec<(ManifestFile, Arc<Entries>)>,
    pub(super) is_list_lost: bool,
    pub(super) removed: BTreeSet<String>,
    pub(super) added: Vec<(PartitionSpecRef, DataFile)>,
    /// All files of the repaired table.
    pub(super) kept: Vec<Entry>,
    /// The data files that are given up, with the reason.
    pub(super) lost: Vec<(Entry, String)>,
    /// The rows of lost metadata whose files were not found, or may be deleted ones.
    /// `None` if their number is lost too.
    pub(super) unfound_rows: Option<u64>,
    found_files: usize,
    /// The rows that were written again from the hot tier; `None` before that was tried.
    pub(super) refilled_rows: Option<u64>,
    /// The data files whose contents were not read in time.
    pub unchecked_files: usize,
}

impl Pinned {
    /// Plans a repair. It checks all metadata and the length of all data files, and reads the files
    /// that are known to be damaged. For `search_time` it reads the others too, newest first.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn plan_repair(&self, search_time: Duration) -> Result<Plan, LakeError> {
        let deadline = Instant::now() + search_time;
        let mut plan = Plan {
            pinned: self.clone(),
            history: History::read(self).await?,
            base: Vec::new(),
            is_list_lost: false,
            removed: BTreeSet::new(),
            added: Vec::new(),
            kept: Vec::new(),
            lost: Vec::new(),
            unfound_rows: Some(0),
            found_files: 0,
            refilled_rows: None,
            unchecked_files: 0,
        };
        let Some(current) = self.table.metadata().current_snapshot() else {
            return Ok(plan);
        };
        let mut wanted = Box::pin(plan.choose_base(current)).await?;
        let listed = plan.base.iter().flat_map(|(_, entries)| &entries.live);
        let listed = listed.filter(|entry| !plan.removed.contains(&entry.file.path));
        let listed = Vec::from_iter(listed.cloned());
        if let Some(wanted) = &mut wanted {
            let rows: u64 = listed.iter().map(|entry| entry.file.rows).sum();
            let bytes: u64 = listed.iter().map(|entry| entry.file.size).sum();
            let all_rows = count(current, "total-records");
            wanted.rows = wanted.rows.or_else(|| all_rows?.checked_sub(rows));
            if all_rows.is_some() && all_rows == wanted.rows.map(|more| rows + more) {
                let all_bytes = count(current, "total-files-size");
                wanted.bytes = all_bytes.and_then(|all| all.checked_sub(bytes));
            }
        }
        Box::pin(plan.check(listed, deadline)).await?;
        if let Some(wanted) = wanted.filter(|wanted| wanted.rows != Some(0)) {
            let found = Box::pin(Search::new(&plan, &wanted).run()).await?;
            let rows: u64 = found.iter().map(|(_, file)| file.record_count()).sum();
            plan.unfound_rows = wanted.rows.map(|wanted| wanted.saturating_sub(rows));
            plan.found_files = found.len();
            found
                .into_iter()
                .for_each(|(spec, file)| plan.add(spec, file));
        }
        Ok(plan)
    }
}

/// A number in a snapshot's summary.
fn count(snapshot: &SnapshotRef, name: &str) -> Option<u64> {
    let properties = &snapshot.summary().additional_properties;
    properties.get(name)?.parse().ok()
}

impl Plan {
    pub(super) fn add(&mut self, spec: PartitionSpecRef, file: DataFile) {
        self.kept.push(Entry::of(&file, &spec));
        self.added.push((spec, file));
    }

    /// Takes the newest list that can be read, and returns what its readable manifests lack of the current snapshot.
    async fn choose_base(&mut self, current: &SnapshotRef) -> Result<Option<Wanted>, LakeError> {
        let metadata = self.pinned.table.metadata_ref();
        let parent = |child: &&SnapshotRef| metadata.snapshot_by_id(child.parent_snapshot_id()?);
        let line = std::iter::successors(Some(current), parent).take(metadata.snapshots().len());
        let mut unread = Vec::from_iter(line);
        let is_read = |one: &&SnapshotRef| self.history.list(one.snapshot_id()).is_some();
        let base = unread
            .iter()
            .position(is_read)
            .map(|at| unread.split_off(at)[0]);
        self.is_list_lost = !unread.is_empty();
        // Then any file may be one of the snapshot, or one that it has removed.
        let anything = Wanted {
            known: self
                .history
                .files()
                .into_iter()
                .map(str::to_owned)
                .collect(),
            doubts_known: metadata.snapshots().any(|one| erasure::removes_rows(one)),
            ..Wanted::default()
        };
        let Some(base) = base else {
            return Ok(Some(anything));
        };
        let (mut wanted, mut rows) = (Wanted::default(), Some(0));
        for snapshot in &unread {
            match snapshot.summary().operation {
                // Its parent has the same rows, and still has its files.
                Operation::Replace if unread.len() == 1 => continue,
                Operation::Append => {}
                _ if unread.len() == 1 => {
                    let mut commits = self.history.unlisted(&self.pinned).await?;
                    let commit = commits.remove(&snapshot.snapshot_id());
                    let removed = commit.unwrap_or_default().removed;
                    if removed.len() as u64 != count(snapshot, "deleted-data-files").unwrap_or(0) {
                        return Ok(Some(anything));
                    }
                    self.removed = removed;
                }
                _ => return Ok(Some(anything)),
            }
            rows = rows.map(|sum| sum + count(snapshot, "added-records").unwrap_or(0));
        }
        let mut is_whole = unread.is_empty();
        for (manifest, entries) in self.history.list(base.snapshot_id()).into_iter().flatten() {
            if let Some(entries) = entries {
                self.base.push((manifest.clone(), Arc::clone(entries)));
            } else if files_of(manifest) > 0 {
                // The rows of lost delete files would come back.
                fit::check_deletes(manifest)?;
                let counts = manifest.added_rows_count.zip(manifest.existing_rows_count);
                rows = rows
                    .zip(counts)
                    .map(|(sum, (added, old))| sum + added + old);
                self.allow_known(manifest, &mut wanted);
                is_whole = false;
            }
        }
        let listed = self.history.files_of(base.snapshot_id());
        if self
            .removed
            .iter()
            .any(|path| !listed.contains(path.as_str()))
        {
            // A lost manifest has listed it, and counts its rows.
            rows = None;
        }
        wanted.excluded = self.removed.clone();
        self.removed.retain(|path| listed.contains(path.as_str()));
        wanted.rows = rows;
        Ok((!is_whole).then_some(wanted))
    }

    /// A lost manifest has new files, and those of the manifests that its snapshot has rewritten.
    fn allow_known(&self, manifest: &ManifestFile, wanted: &mut Wanted) {
        let metadata = self.pinned.table.metadata();
        let writer = metadata.snapshot_by_id(manifest.added_snapshot_id);
        if let Some(writer) = writer.filter(|_| manifest.has_existing_files())
            && let Some(parent) = writer.parent_snapshot_id()
        {
            let (before, after) = (
                self.history.files_of(parent),
                self.history.files_of(writer.snapshot_id()),
            );
            (wanted.known).extend(before.difference(&after).map(|path| (*path).to_owned()));
            wanted.doubts_known |= erasure::removes_rows(writer);
        }
    }

    /// Divides the listed files into kept and lost ones.
    async fn check(&mut self, mut listed: Vec<Entry>, deadline: Instant) -> Result<(), LakeError> {
        let pinned = self.pinned.clone();
        let lengths = listed.iter().map(|it| (it.file.path.clone(), it.file.size));
        let missing = pinned.missing_among(lengths.collect(), true).await?;
        listed.sort_by_key(|entry| Reverse(entry.sequence));
        let (pinned, missing) = (&pinned, &missing);
        let check = |entry: Entry| {
            async move {
                let (path, is_late) = (&entry.file.path, Instant::now() > deadline);
                let result = if missing.contains(path) {
                    Some(Err(crate::Damage::of_table(
                        path,
                        "it is missing or truncated",
                    )
                    .into()))
                } else if !entry.is_parquet || is_late && !pinned.files.damaged().has(path) {
                    None
                } else {
                    Some(pinned.verify(path, entry.file.size).await)
                };
                (entry, result)
            }
            .boxed()
        };
        let mut checks = stream::iter(listed).map(check).buffered(CHECKS).boxed();
        while let Some((entry, result)) = checks.next().await {
            match result {
                Some(Err(LakeError::Damaged(damage))) => {
                    self.removed.insert(entry.file.path.clone());
                    self.lost.push((entry, damage.reason));
                }
                other => {
                    self.unchecked_files += usize::from(other.transpose()?.is_none());
                    self.kept.push(entry);
                }
            }
        }
        Ok(())
    }

    /// Whether the current snapshot is affected, and not only earlier ones.
    #[must_use]
    pub fn changes_snapshot(&self) -> bool {
        let is_broken = |id| self.history.broken.contains(&id);
        !self.lost.is_empty() || self.pinned.snapshot_id.is_some_and(is_broken)
    }

    /// The locations of the data files that are missing or damaged.
    pub fn lost_files(&self) -> impl Iterator<Item = &str> {
        self.lost.iter().map(|(entry, _)| entry.file.path.as_str())
    }

    /// The findings and their consequences, for operators; nothing for an intact table.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        let bad = self.history.bad.iter().take(LINES_MAX);
        let mut lines = Vec::from_iter(bad.map(|(file, reason)| format!("{file}: {reason}")));
        for (entry, reason) in self.lost.iter().take(LINES_MAX) {
            let time = |us| chrono::DateTime::from_timestamp_micros(us).unwrap_or_default();
            let times = (entry.file.statistics.times_us())
                .map(|(first, last)| format!(" from {} to {}", time(first), time(last)));
            let (file, times) = (&entry.file, times.unwrap_or_default());
            lines.push(format!(
                "{}: {reason}; it had {} events{times}",
                file.path, file.rows
            ));
        }
        if lines.is_empty() {
            return lines;
        }
        let lost: u64 = self.lost.iter().map(|(entry, _)| entry.file.rows).sum();
        let lost = lost + self.unfound_rows.unwrap_or(0);
        let mut loss = match self.refilled_rows {
            _ if lost == 0 => "gives up no event".to_owned(),
            None => format!("gives up {lost} events, less those that the hot tier still has"),
            Some(rows) => format!(
                "takes {rows} events from the hot tier, and gives up {}",
                lost.saturating_sub(rows)
            ),
        };
        if self.unfound_rows.is_none() {
            loss.push_str(" that it can count; more may be lost, because their number is");
        }
        lines.push(format!(
            "the repair of {} lists {} data files again, removes {} data files and {} snapshots, and {loss}",
            self.pinned.location(),
            self.found_files,
            self.lost.len(),
            self.history.broken.len()
        ));
        lines
    }
}
