//! Settings of a node's actors.

use std::path::PathBuf;
use std::time::Duration;

use watershed_schema::TenantId;

use crate::Maintenance;

/// How a node behaves.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Folder of the shards' files.
    pub data_dir: PathBuf,
    /// Shards of the cluster.
    pub shards: u16,
    /// Tenants that are spread over all shards by trace.
    pub high_volume: Vec<TenantId>,
    /// Requests that are decoded at a time.
    pub ingest_actors: usize,
    /// How long archived events stay hot, at least.
    pub hot_retention: Duration,
    /// Longest time between an event's commit and its data file.
    pub flush_interval: Duration,
    /// Rows that close a file set early.
    pub archive_rows: u64,
    /// Bytes of rows that close a file set early.
    pub archive_bytes: usize,
    /// Attempts after which rows that the lake refuses for good become a dead letter.
    pub archive_attempts: u32,
    /// What keeps the lake in shape.
    pub maintenance: Maintenance,
}
