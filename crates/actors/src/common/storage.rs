//! The state of a node's storage: free disk space, and whether the lake may be used.

mod space;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use watershed_lake::integrity::Claimant;
use watershed_schema::ShardId;

use super::clock::LastRun;

pub use space::DiskSpace;

/// The settings `hot_max_age` and `hot_max_size`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HotLimits {
    /// The time since its arrival after which an event is deleted.
    pub age: Option<Duration>,
    /// The compressed events that a node keeps.
    pub bytes: Option<u64>,
}

/// Damage that was repaired before the node could report it.
#[derive(Clone, Debug)]
pub struct Repaired {
    pub(crate) finding: String,
    pub(crate) outcome: String,
}

/// Facts about the data folder that the actors need.
#[derive(Debug, Default)]
pub struct StorageSettings {
    /// The disk of the data folder.
    pub space: DiskSpace,
    /// This node as the lake's owner; the cluster id is filled in from the control log.
    pub claimant: Claimant,
    /// Whether a node has run in this folder before, so that a missing shard file was lost.
    pub has_run: bool,
    /// Whether the folder may be older than its lake, which would hide new events.
    pub may_be_outdated: bool,
    /// Whether to accept the lake as it is at start, even if that gives up events.
    pub adopt_lake: bool,
    /// The longest time that the start waits for the first check of the lake.
    pub check_timeout: Duration,
    /// Whether the node has a `join` list.
    pub is_member: bool,
    /// The retention of a node without a lake.
    pub hot_limits: HotLimits,
    /// The clock at the end of the last run in this folder, if that is recorded.
    pub last_run: Option<LastRun>,
    /// The damage of the control log at this start.
    pub repaired_control: Option<Repaired>,
}

/// Shared by the replicas, the archiver and the health endpoints. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Storage(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    settings: StorageSettings,
    lake: Mutex<LakeState>,
    warnings: Mutex<BTreeMap<Topic, String>>,
}

/// The result of the last check of the lake.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) enum LakeState {
    /// Events are accepted and stay in the hot tier.
    #[default]
    Unverified,
    /// The lake is ours and matches the shards.
    Verified,
    /// Queries would not see new events, so they are refused.
    Conflict(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    ControlCopy,
    DamagedFiles,
    LostShard(ShardId),
    MissingFiles,
    Trimming,
    Retention,
    Tables,
}

impl Storage {
    /// Creates the state of a starting node.
    #[must_use]
    pub fn new(settings: StorageSettings) -> Self {
        let lake = if settings.may_be_outdated {
            LakeState::Conflict(
                "this data folder was moved or copied, and accepts events once it has been compared with its lake: make the lake available".to_owned(),
            )
        } else {
            LakeState::Unverified
        };
        Self(Arc::new(Inner {
            settings,
            lake: Mutex::new(lake),
            ..Inner::default()
        }))
    }

    /// The disk of the data folder.
    #[must_use]
    pub fn space(&self) -> &DiskSpace {
        &self.0.settings.space
    }

    /// Whether the node has a `join` list.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.0.settings.is_member
    }

    /// The reason why all writes are refused until an operator acts.
    #[must_use]
    pub fn refusal(&self) -> Option<String> {
        match &*self.0.lake.lock() {
            LakeState::Conflict(reason) => Some(reason.clone()),
            LakeState::Unverified | LakeState::Verified => None,
        }
    }

    /// Conditions that need attention but do not stop writes.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        self.0.warnings.lock().values().cloned().collect()
    }

    /// Sets or clears the warning that the lake's copy of the control state is outdated.
    pub fn warn_of_control_copy(&self, warning: Option<String>) {
        self.warn(Topic::ControlCopy, warning);
    }

    /// Whether the lake is known to be ours and to match the shards.
    #[must_use]
    pub fn is_lake_verified(&self) -> bool {
        *self.0.lake.lock() == LakeState::Verified
    }

    pub(crate) fn settings(&self) -> &StorageSettings {
        &self.0.settings
    }

    /// Only a successful check ends a conflict.
    pub(crate) fn set_lake(&self, state: LakeState) {
        let mut lake = self.0.lake.lock();
        if !matches!(
            (&*lake, &state),
            (LakeState::Conflict(_), LakeState::Unverified)
        ) {
            *lake = state;
        }
    }

    /// Sets or clears a warning, and logs it when it appears.
    pub(crate) fn warn(&self, topic: Topic, warning: Option<String>) {
        let mut warnings = self.0.warnings.lock();
        let is_new = warnings.remove(&topic).is_none();
        if let Some(warning) = warning {
            if is_new {
                tracing::error!("{warning}");
            }
            warnings.insert(topic, warning);
        }
    }
}
