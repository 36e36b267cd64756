//! A pinned snapshot: its watermark and its files.

pub(crate) mod by_seq;
pub(crate) mod columns;
pub(crate) mod contents;
pub(crate) mod file_reader;
mod filters;
pub(crate) mod manifests;
mod parquet;
pub(crate) mod recent;
mod scan_footer;
pub(crate) mod series;
mod side_file;
pub(crate) mod slices;
mod stored_file;
pub(crate) mod time_travel;
pub(crate) mod version;
pub(crate) mod view;
mod words;

use iceberg::spec::DataContentType;
use iceberg::table::Table;
use tokio::sync::watch;
use watershed_schema::Column;
use watershed_supervision::boxed;

use crate::cache::shared;
use crate::format::encoding;
use crate::manifest_entry::Entry;
use crate::storage::{Files, ObjectLocation};
use crate::table::watermark_of;
use crate::{EventTable, FileToRead, FoundRows, Lake, LakeError, RowLookup, States, Watermark};

pub use by_seq::{FileOfShard, ShardRows};
pub use scan_footer::{ONLY_VALUE_KEY, time_bounds};

/// Which files are wanted; what is empty means all.
#[derive(Clone, Debug, Default)]
pub struct FileFilter {
    /// First microsecond since the epoch, inclusive.
    pub from_us: Option<i64>,
    /// End in microseconds since the epoch, exclusive.
    pub to_us: Option<i64>,
    /// First microsecond at which rules see an event, inclusive.
    pub seen_from_us: Option<i64>,
    /// Event types.
    pub event_types: Vec<String>,
    /// Columns that must have a value.
    pub not_null: Vec<Column>,
    /// Value of `ns`.
    pub tenant: Option<String>,
    /// For each of these columns, one of the values: [`FileFilter::IDS`] are looked for in bloom filters, too.
    pub ids: Vec<(Column, Vec<String>)>,
}

impl FileFilter {
    /// Columns of which files have bloom filters.
    pub const IDS: [Column; 4] = encoding::FILTERED;
}

/// A snapshot of the table; later commits do not change it.
#[derive(Clone, Debug)]
pub struct Pinned {
    /// Its id; none while the table is empty.
    pub snapshot_id: Option<i64>,
    /// Rows below are in it.
    pub watermark: Watermark,
    /// The table as it was.
    pub table: Table,
    pub(crate) files: Files,
    pub(crate) has_missed: watch::Sender<bool>,
}

impl EventTable {
    /// Pins the newest snapshot.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn pin(&self) -> Result<Pinned, LakeError> {
        Pinned::current(self.load().await?, &self.files)
    }
}

impl Lake {
    /// Pins the newest snapshot of the shared table.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn pin(&self) -> Result<Pinned, LakeError> {
        self.shared.pin().await
    }

    /// Pins the newest snapshots of all tables that the catalog has, the shared one first.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn pin_all(&self) -> Result<Vec<Pinned>, LakeError> {
        let mut tables = vec![self.pin().await?];
        for own in self.shared.own_tables(&tables[0].table)? {
            match own.pin().await {
                Err(dropped) if dropped.is_no_table() => {}
                pinned => tables.push(pinned?),
            }
        }
        Ok(tables)
    }
}

impl Pinned {
    /// The current snapshot of a loaded table.
    pub(crate) fn current(table: Table, files: &Files) -> Result<Self, LakeError> {
        Ok(Self {
            snapshot_id: table.metadata().current_snapshot_id(),
            watermark: watermark_of(&table)?,
            table,
            files: files.clone(),
            has_missed: watch::Sender::default(),
        })
    }

    /// The sequence number of the snapshot; 0 without one.
    pub(crate) fn sequence(&self) -> i64 {
        let snapshot = self
            .snapshot_id
            .and_then(|id| self.table.metadata().snapshot_by_id(id));
        snapshot.map_or(0, |snapshot| snapshot.sequence_number())
    }

    /// The size of all its files, if the snapshot records it.
    #[must_use]
    pub fn bytes(&self) -> Option<u64> {
        let snapshot = self.table.metadata().snapshot_by_id(self.snapshot_id?)?;
        let totals = &snapshot.summary().additional_properties;
        totals.get("total-files-size")?.parse().ok()
    }

    /// The time of the table's last commit, or a later one.
    #[must_use]
    pub fn written_us(&self) -> i64 {
        let written_ms = self.table.metadata().last_updated_ms();
        written_ms.saturating_mul(1_000)
    }

    /// The table's location, without a slash at its end.
    pub(crate) fn location(&self) -> &str {
        self.table.metadata().location().trim_end_matches('/')
    }

    /// Resolves a file's location for direct reading.
    ///
    /// # Errors
    /// When the location is of an unknown kind, or the settings of its bucket cannot be used.
    pub fn place(&self, path: &str) -> Result<ObjectLocation, LakeError> {
        Ok(self.files.find(self.table.file_io(), path)?)
    }

    /// Files that may hold matching rows, by path.
    ///
    /// # Errors
    /// When manifests cannot be read.
    #[boxed]
    pub async fn files(&self, filter: &FileFilter) -> Result<Vec<FileToRead>, LakeError> {
        let data =
            |entry: &Entry| (entry.content == DataContentType::Data).then(|| entry.file.clone());
        let files = self.select(filter, data).await?;
        let mut files = self.by_bloom_filters(files, &filter.ids).await?;
        files.sort_by(|a, b| a.path.cmp(&b.path));
        Ok(files)
    }

    /// The cached result of a lookup, or that of `find`, which is then cached.
    ///
    /// # Errors
    /// Those of `find`.
    pub async fn rows_of<E: Send>(
        &self,
        lookup: RowLookup,
        find: impl Future<Output = Result<FoundRows, E>> + Send,
    ) -> Result<FoundRows, E> {
        shared(&self.files.cache().lookups, lookup, find).await
    }

    /// A part of each state's key, because a recreated table may reuse the name of a file.
    #[must_use]
    pub fn table_id(&self) -> u128 {
        self.table.metadata().uuid().as_u128()
    }

    /// The cached states of aggregates.
    #[must_use]
    pub fn states(&self) -> &States {
        &self.files.cache().states
    }
}
