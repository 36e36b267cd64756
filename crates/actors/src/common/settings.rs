//! Settings of a node's actors.

mod maintenance;

use std::path::PathBuf;
use std::time::Duration;

use watershed_schema::TenantId;

pub use maintenance::Maintenance;

use crate::Storage;

/// The settings of a node.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Folder of the shards' files.
    pub data_dir: PathBuf,
    /// The state of the disk and the lake.
    pub storage: Storage,
    /// Shards of the cluster.
    pub shards: u16,
    /// Tenants that are spread over all shards by trace.
    pub high_volume: Vec<TenantId>,
    /// The rate at which a tenant gets more shards.
    pub threshold: Threshold,
    /// Requests that are decoded at a time, besides the first of each other sender.
    pub ingest_actors: usize,
    /// Minimum time for which archived events stay hot.
    pub hot_retention: Duration,
    /// Longest time between an event's commit and its data file.
    pub flush_interval: Duration,
    /// Rows that close a file set early.
    pub archive_rows: u64,
    /// Bytes of rows that close a file set early.
    pub archive_bytes: usize,
    /// Attempts after which rows that the lake rejects become a dead letter.
    pub archive_attempts: u32,
    /// The maintenance of the lake.
    pub maintenance: Maintenance,
}

/// The setting `high_volume_threshold`. The default spreads no tenant.
#[derive(Clone, Copy, Debug, Default)]
pub struct Threshold {
    /// The rate for which a tenant gets one shard; 0 for no limit.
    pub events_per_minute: u64,
    /// Whether the operator chose it. Otherwise it does not apply to clusters of earlier releases.
    pub is_set: bool,
}
