//! The files of a snapshot according to its manifests, individually and by partition.

use std::collections::BTreeMap;

use iceberg::spec::DataContentType;
use watershed_schema::Column;
use watershed_supervision::boxed;

use crate::LakeError;
use crate::manifest_entry::Entry;
use crate::read::{FileFilter, Pinned};

/// A file of a snapshot. Ranges are inclusive bounds, `None` if unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileInfo {
    /// Its location.
    pub path: String,
    /// `hour=2026-11-26-13/event_type=trace`.
    pub partition: String,
    /// `data`, `position-deletes` or `equality-deletes`.
    pub content: &'static str,
    /// Rows.
    pub rows: u64,
    /// Bytes.
    pub bytes: u64,
    /// Shards.
    pub shards: Option<(i64, i64)>,
    /// Sequence numbers; of one shard's when `shards` is one.
    pub seqs: Option<(i64, i64)>,
    /// Timestamps in microseconds since 1970.
    pub times_us: Option<(i64, i64)>,
    /// Tenants.
    pub tenants: Option<(String, String)>,
}

/// The totals of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionInfo {
    /// `hour=2026-11-26-13/event_type=trace`.
    pub partition: String,
    /// Data files.
    pub files: u64,
    /// Rows in them.
    pub rows: u64,
    /// Bytes of them.
    pub bytes: u64,
    /// Files of deletes.
    pub delete_files: u64,
}

impl Pinned {
    /// All files whose partition begins like this, by partition and path.
    ///
    /// # Errors
    /// When manifests cannot be read.
    #[boxed]
    pub async fn contents(&self, partition_prefix: &str) -> Result<Vec<FileInfo>, LakeError> {
        let matching = |entry: &Entry| {
            entry
                .partition
                .starts_with(partition_prefix)
                .then(|| info(entry))
        };
        let mut files = self.select(&FileFilter::default(), matching).await?;
        files.sort_by(|a, b| (&a.partition, &a.path).cmp(&(&b.partition, &b.path)));
        Ok(files)
    }
}

/// Files summed up by partition.
#[must_use]
pub fn partitions(files: &[FileInfo]) -> Vec<PartitionInfo> {
    let mut all: BTreeMap<&str, PartitionInfo> = BTreeMap::new();
    for file in files {
        let one = all.entry(&file.partition).or_default();
        if file.content == "data" {
            one.files += 1;
            one.rows += file.rows;
            one.bytes += file.bytes;
        } else {
            one.delete_files += 1;
        }
    }
    all.into_iter()
        .map(|(partition, one)| PartitionInfo {
            partition: partition.to_owned(),
            ..one
        })
        .collect()
}

pub(super) fn info(entry: &Entry) -> FileInfo {
    let statistics = &entry.file.statistics;
    FileInfo {
        path: entry.file.path.clone(),
        partition: entry.partition.clone(),
        content: match entry.content {
            DataContentType::Data => "data",
            DataContentType::PositionDeletes => "position-deletes",
            DataContentType::EqualityDeletes => "equality-deletes",
        },
        rows: entry.file.rows,
        bytes: entry.file.size,
        shards: statistics.range(Column::Shard),
        seqs: statistics.range(Column::Sequence),
        times_us: statistics.range(Column::Timestamp),
        tenants: statistics
            .text_range(Column::Ns)
            .map(|(lower, upper)| (lower.to_owned(), upper.to_owned())),
    }
}
