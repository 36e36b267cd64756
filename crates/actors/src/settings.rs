//! Settings of a node's actors.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use watershed_lake::{CompactionLimits, OrphanRule, SnapshotRetention};
use watershed_schema::TenantId;

use crate::{DeletionStep, RetentionRule, Storage, Threshold};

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
    /// Longest wait of a request for others that share its commit.
    pub commit_wait: Duration,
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

/// The committer's maintenance jobs and their intervals.
#[derive(Clone, Debug)]
pub struct Maintenance {
    /// Limits of a round of compaction.
    pub compaction: CompactionLimits,
    /// The pause after a round without work; none: only on request.
    pub compaction_interval: Option<Duration>,
    /// The snapshots to keep.
    pub snapshots: SnapshotRetention,
    /// The interval of snapshot expiry; none: only on request.
    pub expiry_interval: Option<Duration>,
    /// The rule for orphaned files.
    pub orphans: OrphanRule,
    /// The interval of orphan removal; none: only on request.
    pub orphan_interval: Option<Duration>,
    /// The rows that are too old; none: all are kept.
    pub retention: Option<Arc<dyn RetentionRule>>,
    /// The interval at which retention is applied; none: never.
    pub retention_interval: Option<Duration>,
    /// The step that every deletion includes; none if no stored object can quote a row.
    pub deletion_step: Option<Arc<dyn DeletionStep>>,
    /// The time after which a round commits what it has finished.
    pub deadline: Duration,
}

impl Default for Maintenance {
    /// No job is scheduled.
    fn default() -> Self {
        let day = Duration::from_secs(24 * 3_600);
        Self {
            compaction: CompactionLimits::default(),
            compaction_interval: None,
            snapshots: SnapshotRetention {
                age: 5 * day,
                count: 10,
                count_max: usize::MAX,
            },
            expiry_interval: None,
            orphans: OrphanRule {
                age: day,
                with_metadata: false,
                dry_run: false,
            },
            orphan_interval: None,
            retention: None,
            retention_interval: None,
            deletion_step: None,
            deadline: Duration::from_secs(60),
        }
    }
}
