//! A file as its manifest describes it, in the compact form that is cached.

mod decode;

use std::ops::Range;
use std::sync::Arc;

use iceberg::spec::{
    DataContentType, DataFile, DataFileFormat, ManifestEntry, PartitionSpec, Struct,
};
use watershed_schema::{Column, Seq, ShardId};

use crate::FileStatistics;
use crate::format::paths::folder;
use crate::statistics::{has_several_shards, needs_repair, positions};

/// A Parquet file of the snapshot.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct FileToRead {
    /// Its location.
    pub path: String,
    /// Bytes.
    pub size: u64,
    /// Rows.
    pub rows: u64,
    /// The tenant of all rows, if the statistics prove that there is only one.
    pub owner: Option<Arc<str>>,
    /// Its statistics.
    pub statistics: Arc<FileStatistics>,
}

/// The content of a manifest.
#[derive(Debug)]
pub(crate) struct Entries {
    pub(crate) live: Vec<Entry>,
    /// Whether the entry of a removed file still has values of that file.
    pub(crate) has_stale_bounds: bool,
}

/// A live manifest entry.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) file: FileToRead,
    /// The sequence number of the snapshot that added the file.
    pub(crate) sequence: i64,
    pub(crate) partition: String,
    pub(crate) partition_values: Struct,
    pub(crate) is_parquet: bool,
    pub(crate) content: DataContentType,
    pub(crate) needs_repair: bool,
    pub(crate) positions: Box<[(ShardId, Range<Seq>)]>,
}

impl Entry {
    pub(crate) fn of(file: &DataFile, spec: &PartitionSpec) -> Self {
        let statistics = Arc::new(FileStatistics::of(file));
        Self {
            file: FileToRead {
                path: file.file_path().to_owned(),
                size: file.file_size_in_bytes(),
                rows: file.record_count(),
                owner: statistics.only_value(Column::Ns).map(Arc::from),
                statistics,
            },
            sequence: i64::MAX,
            partition: folder(spec, file.partition()),
            partition_values: file.partition().clone(),
            is_parquet: file.file_format() == DataFileFormat::Parquet,
            content: file.content_type(),
            needs_repair: is_repairable(file),
            positions: positions::of(file),
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let texts = self.file.path.len() + self.partition.len();
        let values = size_of_val(self.partition_values.fields()) + size_of_val(&*self.positions);
        size_of::<Self>() + texts + values + self.file.statistics.memory_bytes()
    }
}

/// Whether the entry has unreliable bounds or lacks positions, which the file can supply.
pub(crate) fn is_repairable(file: &DataFile) -> bool {
    let is_shared = has_several_shards(file.lower_bounds(), file.upper_bounds());
    file.content_type() == DataContentType::Data
        && file.file_format() == DataFileFormat::Parquet
        && (needs_repair(file) || is_shared && positions::of(file).is_empty())
}

/// Whether the entry of a removed file still has values of that file.
pub(crate) fn has_stale_bounds(entry: &ManifestEntry) -> bool {
    let file = entry.data_file();
    !(entry.is_alive() || file.lower_bounds().is_empty() && file.upper_bounds().is_empty())
}
