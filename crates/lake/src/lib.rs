//! The lake: batches in, snapshots out, and the watermark up to which each shard is in it.
//!
//! Must not know SQLite, actors or gRPC.

pub mod backup;
mod cache;
mod catalog;
mod commit;
mod error;
mod format;
pub mod integrity;
mod maintenance;
mod manifest_entry;
mod partitioning;
mod read;
pub mod schema;
mod statistics;
pub mod storage;
mod table;
mod words;
mod write;

pub use cache::CACHE_BYTES_DEFAULT;
pub use cache::blocks::DATA_CACHE_BYTES_DEFAULT;
pub use cache::filter_cache::FILTER_CACHE_BYTES_DEFAULT;
pub use cache::lookups::{FoundRows, RowLookup};
pub use catalog::{Updates, updates_by};
pub use commit::dead_letters::{GivenUp, Struck};
pub use commit::{CommitRequest, Committed, StagedRange, steps};
pub use error::LakeError;
pub use error::TableNameTooLong;
pub use format::encoding::Encodings;
pub use format::paths::FileName;
pub use maintenance::compact::{Compacted, CompactionLimits, Mergers, Workers};
pub use maintenance::delete::{DeleteFilter, Deleted};
pub use maintenance::expire::{Expired, SnapshotRetention};
pub use maintenance::orphans::{Logged, OrphanRule, Orphans};
pub use maintenance::round::{Progress, Round};
pub use manifest_entry::FileToRead;
pub use partitioning::{Partitioning, UnknownPartitioning};
pub use read::contents::{FileInfo, PartitionInfo, partitions};
pub use read::file_reader::FileReader;
pub use read::recent::Freshness;
pub use read::time_travel::{Moment, SnapshotInfo};
pub use read::version::{Since, Version};
pub use read::view::{FileOfView, View};
pub use read::{FileFilter, FileOfShard, ONLY_VALUE_KEY, Pinned, ShardRows, time_bounds};
pub use statistics::FileStatistics;
pub use statistics::field_names::FieldNames;
pub use storage::rest;
pub use storage::secret::Secret;
pub use storage::turns::Turn;
pub use table::lake::Lake;
pub use table::own::table_name;
pub use table::{EventTable, Watermark};
pub use words::condition::WordCondition;
pub use words::tokens::{after_colour_code, is_in_word};
pub use write::rows::Rows;
pub use write::{Staged, StagedFile};
