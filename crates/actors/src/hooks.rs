//! The parts of maintenance that depend on features, which the crates above supply.
//!
//! They are settings of [`crate::Node::start`], because stored jobs resume as soon as a node starts.

use std::fmt::Debug;

use async_trait::async_trait;
use watershed_cluster::ControlView;
use watershed_lake::DeleteFilter;
use watershed_schema::proto::PeerDeleteFilter;

use crate::ObjectLog;

/// The failure of a hook. Its message is that of the job.
pub type HookError = Box<dyn std::error::Error + Send + Sync>;

/// Decides which rows of the lake are too old.
pub trait RetentionRule: Debug + Send + Sync {
    /// The filter, unless all rows are kept indefinitely. `is_first` marks the first round of a run.
    ///
    /// # Errors
    /// When the rule cannot be read. The round then deletes nothing.
    fn too_old(
        &self,
        view: &ControlView,
        now_us: i64,
        is_first: bool,
    ) -> Result<Option<DeleteFilter>, HookError>;
}

/// The step of a deletion that covers copies of its rows in stored objects. It runs on the committer,
/// and each method may be repeated. A deletion ends only after `erase` or `release` has succeeded.
#[async_trait]
pub trait DeletionStep: Debug + Send + Sync {
    /// Before the deletion is stored: stops what would make new copies. A failure refuses the deletion.
    async fn hold(&self, objects: &ObjectLog, rows: &PeerDeleteFilter) -> Result<(), HookError>;

    /// Undoes `hold` after a deletion that was cancelled before it removed a row.
    async fn release(&self, objects: &ObjectLog, rows: &PeerDeleteFilter) -> Result<(), HookError>;

    /// After the rows are gone: removes their copies.
    async fn erase(&self, objects: &ObjectLog, rows: &PeerDeleteFilter) -> Result<(), HookError>;
}
