//! The lake: batches in, snapshots out, and the watermark up to which each shard is in it.
//!
//! Must not know SQLite, actors or gRPC.

pub mod backup;
mod commit;
mod error;
pub mod integrity;
mod maintenance;
mod read;
mod statistics;
pub mod storage;
mod table;
mod write;

pub use commit::dead_letters::{GivenUp, Struck};
pub use commit::{CommitRequest, Committed, StagedRange, steps};
pub use error::LakeError;
pub use error::TableNameTooLong;
pub use maintenance::compact::{Compacted, CompactionLimits, Updates, updates_by};
pub use maintenance::delete::{DeleteFilter, Deleted};
pub use maintenance::expire::{Expired, SnapshotRetention};
pub use maintenance::orphans::{Logged, OrphanRule, Orphans};
pub use read::cache::CACHE_BYTES_DEFAULT;
pub use read::contents::{FileInfo, PartitionInfo, partitions};
pub use read::filter_cache::FILTER_CACHE_BYTES_DEFAULT;
pub use read::lookups::{FoundRows, RowLookup};
pub use read::time_travel::{Moment, SnapshotInfo};
pub use read::view::{FileOfView, View};
pub use read::{
    FileFilter, FileOfShard, FileToRead, ONLY_VALUE_KEY, Pinned, ShardRows, time_bounds,
};
pub use statistics::FileStatistics;
pub use statistics::field_names::FieldNames;
pub use storage::rest;
pub use storage::secret::Secret;
pub use table::lake::Lake;
pub use table::own::table_name;
pub use table::partitioning::{Partitioning, UnknownPartitioning};
pub use table::schema;
pub use table::{EventTable, Watermark};
pub use write::encoding::Encodings;
pub use write::paths::FileName;
pub use write::rows::Rows;
pub use write::turns::Turn;
pub use write::{Staged, StagedFile};
