//! Settings of lake maintenance.

use std::time::Duration;

use watershed_lake::{CompactionLimits, OrphanRule, SnapshotRetention};
use watershed_policy::Settings;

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
    /// The retention in the settings, which policies can override.
    pub retention: Settings,
    /// The interval at which retention is applied; none: never.
    pub retention_interval: Option<Duration>,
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
            retention: Settings::default(),
            retention_interval: None,
            deadline: Duration::from_secs(60),
        }
    }
}
