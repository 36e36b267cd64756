//! Removes unreferenced files that failed or cancelled attempts left in a table's location.
//!
//! The order of reading leaves no gap: the logs' staged files, then the table's files, then the
//! listing. A file staged before the first read is in one of the first two; a later one is too
//! young to be removed. A listing that lacks a file of the table is not trusted. Ages
//! are measured on the store's clock.
//!
//! After a deletion, our own abandoned files are removed early, because they may have the rows.

mod abandoned;
mod listing;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use iceberg::table::Table;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use watershed_schema::Epoch;
use watershed_schema::proto::DeadLetter;

use crate::format::side_files::dead_letter_path;
use crate::maintenance::expire::collectable;
use crate::storage::{ObjectLocation, clock};
use crate::table::erasure;
use crate::table::{epoch_of, fence};
use crate::{EventTable, LakeError, StagedFile, maintenance::referenced};

use abandoned::Abandoned;
use listing::Listing;

/// The maximum number of file names reported.
const LISTED_MAX: usize = 100;
const CONCURRENT_DELETES: usize = 32;

/// The definition of an orphan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OrphanRule {
    /// Younger files stay: they may be on their way into a snapshot.
    pub age: Duration,
    /// Whether the table's metadata files are ours to remove: those of a catalog server are its own.
    pub with_metadata: bool,
    /// Only look.
    pub dry_run: bool,
}

/// The files that the shards' logs referenced when the search began, or later.
#[derive(Clone, Debug, Default)]
pub struct Logged {
    /// Files that wait for a snapshot.
    pub files: Vec<StagedFile>,
    /// Rows that the lake refused.
    pub dead_letters: Vec<DeadLetter>,
}

/// The orphans found, and removed unless it was a dry run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Orphans {
    /// Files.
    pub files: usize,
    /// Their bytes.
    pub bytes: u64,
    /// Files among them that could not be removed.
    pub files_left: usize,
    /// The first of their names, under the table's location; of a tenant's table after its name.
    pub names: Vec<String>,
}

impl Orphans {
    pub(crate) fn add(&mut self, other: Self) {
        self.files += other.files;
        self.bytes += other.bytes;
        self.files_left += other.files_left;
        self.names.extend(other.names);
        self.names.truncate(LISTED_MAX);
    }
}

impl EventTable {
    /// Removes files of the table that no snapshot names, no metadata, nothing in the shards' logs, and none of the other
    /// `tables`, should a catalog lay one into another.
    ///
    /// # Errors
    /// [`LakeError::Fenced`], [`LakeError::NotCompactable`] for a listing that lacks what the table names or a table whose
    /// `gc.enabled` is off, and [`LakeError::Iceberg`]: then nothing is removed.
    pub(crate) async fn remove_orphans(
        &self,
        rule: &OrphanRule,
        logged: &Logged,
        tables: &[Self],
        epoch: Epoch,
    ) -> Result<Orphans, LakeError> {
        let mut table = self.load().await?;
        fence(&table, epoch)?;
        let is_erasing = erasure::recorded(table.metadata()).next().is_some();
        if is_erasing && !rule.dry_run && epoch_of(&table)? < epoch {
            // An earlier committer must not commit files that are removed as abandoned.
            Box::pin(self.hold(epoch)).await?;
            table = self.load().await?;
        }
        collectable(&table)?;
        let mut names = Names::new(self, &table)?;
        let now = clock::time_at(&names.root).await?;
        for file in &logged.files {
            names.may_be(&path_of(file)?)?;
        }
        for dead_letter in logged.dead_letters.iter().filter(|_| self.tenant.is_none()) {
            names.may_be(&dead_letter_path(table.metadata(), dead_letter))?;
        }
        names.of_table(&table).await?;
        for other in tables.iter().filter(|other| other.ident != self.ident) {
            names.of_other(&other.load().await?).await?;
        }
        let abandoned = if is_erasing {
            Abandoned::of(&table, &self.files, now).await?
        } else {
            None
        };
        let listing = Listing {
            root: &names.root,
            rule,
            now,
            abandoned,
        };
        let found = listing.orphans(&mut names.known).await?;
        names.check_seen()?;
        let shown = |key: &Path| {
            let name = key
                .as_ref()
                .trim_start_matches(names.root.key.as_ref())
                .trim_start_matches('/');
            if self.tenant.is_none() {
                name.to_owned()
            } else {
                format!("{}: {name}", self.name())
            }
        };
        let mut orphans = Orphans {
            files: found.len(),
            bytes: found.iter().map(|(_, bytes)| bytes).sum(),
            files_left: 0,
            names: found
                .iter()
                .take(LISTED_MAX)
                .map(|(key, _)| shown(key))
                .collect(),
        };
        if !rule.dry_run {
            orphans.files_left = remove(&names.root, found).await;
            listing.remove_partial_files();
            if orphans.files_left == 0 {
                self.finish_erasures(&table).await;
            }
        }
        Ok(orphans)
    }
}

async fn remove(root: &ObjectLocation, found: Vec<(Path, u64)>) -> usize {
    let one = |(key, _): (Path, u64)| async move { (root.store.delete(&key).await, key) };
    let (mut left, mut failures) = (found.len(), 0);
    let mut deletions = stream::iter(found)
        .map(one)
        .buffer_unordered(CONCURRENT_DELETES);
    while failures < CONCURRENT_DELETES
        && let Some((done, key)) = deletions.next().await
    {
        match done {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => left -= 1,
            Err(error) => {
                if failures == 0 {
                    tracing::warn!(%key, %error, "cannot delete an orphan");
                }
                failures += 1;
            }
        }
    }
    left
}

/// The location of a staged file, which travels as Iceberg's JSON.
fn path_of(file: &StagedFile) -> Result<String, LakeError> {
    let value: serde_json::Value = serde_json::from_str(&file.0)?;
    let path = value.get("file_path").and_then(serde_json::Value::as_str);
    Ok(path
        .ok_or_else(|| LakeError::NotCompactable("a staged file has no path".to_owned()))?
        .to_owned())
}

/// Hashes of names: of two with the same hash, both stay.
type Known = BTreeMap<u64, Seen>;

fn hash(key: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish()
}

/// Whether a file that is named was listed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Seen {
    /// It need not be.
    Whatever,
    NotYet,
    Yes,
}

struct Names<'a> {
    owner: &'a EventTable,
    table: &'a Table,
    root: ObjectLocation,
    known: Known,
}

impl<'a> Names<'a> {
    fn new(owner: &'a EventTable, table: &'a Table) -> Result<Self, LakeError> {
        let root = owner
            .files
            .find(table.file_io(), table.metadata().location())?;
        Ok(Self {
            owner,
            table,
            root,
            known: Known::new(),
        })
    }

    fn add(&mut self, path: &str, seen: Seen) -> Result<(), LakeError> {
        let place = self.owner.files.find(self.table.file_io(), path)?;
        // Files outside the location are not listed.
        if place.bucket == self.root.bucket && place.key.prefix_matches(&self.root.key) {
            self.known.entry(hash(place.key.as_ref())).or_insert(seen);
        }
        Ok(())
    }

    fn may_be(&mut self, path: &str) -> Result<(), LakeError> {
        self.add(path, Seen::Whatever)
    }

    /// All that the table names, in whatever snapshot.
    async fn of_table(&mut self, table: &Table) -> Result<(), LakeError> {
        let metadata = table.metadata();
        for path in table.metadata_location().into_iter().chain(
            metadata
                .metadata_log()
                .iter()
                .map(|log| log.metadata_file.as_str()),
        ) {
            self.may_be(path)?;
        }
        let statistics = metadata.statistics_iter().map(|file| &file.statistics_path);
        for path in statistics.chain(
            metadata
                .partition_statistics_iter()
                .map(|file| &file.statistics_path),
        ) {
            self.may_be(path)?;
        }
        let manifests = referenced::manifests(table, metadata.snapshots()).await?;
        for path in metadata
            .snapshots()
            .map(|snapshot| snapshot.manifest_list())
            .chain(manifests.keys().map(String::as_str))
        {
            self.add(path, Seen::NotYet)?;
        }
        // Earlier snapshots may name a lost file that a compaction had replaced, or a repair has given up.
        let current = referenced::manifests(table, metadata.current_snapshot()).await?;
        let mut earlier = manifests;
        earlier.retain(|path, _| !current.contains_key(path));
        let mut failed = Ok(());
        for (manifests, seen) in [(current, Seen::NotYet), (earlier, Seen::Whatever)] {
            referenced::files(table, manifests.values(), |path| {
                if failed.is_ok() {
                    failed = self.add(path, seen);
                }
            })
            .await?;
        }
        failed
    }

    /// The files of other tables that are inside this table's location.
    async fn of_other(&mut self, other: &Table) -> Result<(), LakeError> {
        let place = self
            .owner
            .files
            .find(other.file_io(), other.metadata().location())?;
        let is_inside =
            place.bucket == self.root.bucket && place.key.prefix_matches(&self.root.key);
        if is_inside {
            self.of_table(other).await
        } else {
            Ok(())
        }
    }

    /// A listing that lacks a file which is named spells names otherwise, or is not the table's: not to be trusted.
    fn check_seen(&self) -> Result<(), LakeError> {
        let missing = self
            .known
            .values()
            .filter(|seen| **seen == Seen::NotYet)
            .count();
        if missing == 0 {
            return Ok(());
        }
        Err(LakeError::NotCompactable(format!(
            "{missing} files that the table names are not in its folder: no orphan is removed"
        )))
    }
}
