//! The actors of a node (ingest, shard, subscriber, archiver), their byte budgets and their supervision.
//!
//! Each actor has a folder. `control` has the state of the cluster and what acts on it, `node` starts
//! and stops everything, and `common` has what all of them use.
//!
//! Must not know gRPC, SQL, any source format, alerts or policies. The last two reach it through `hooks`.
//!
//! Invariants: an append is acknowledged in one place, after its entry is committed and applied; every
//! byte in flight holds a permit.

mod archiver;
mod common;
mod control;
mod hooks;
mod ingest;
mod node;
mod settings;
mod shard;
mod subscriber;

pub use archiver::{ArchiveError, DELETION_CANCELLED, MaintenanceError};
pub use common::backlog::{Backlog, Failing};
pub use common::budget::{Budget, Busy, Permit};
pub use common::clock::{Clock, ClockDoubt, LastRun, now_us};
pub use common::error::{GatewayError, OperatorError, StartError};
pub use common::priority;
pub use common::storage::{DiskSpace, HotLimits, Repaired, Storage, StorageSettings};
pub use control::health::{GroupHealth, Health, ReplicaHealth};
pub use control::key_log::KeyLog;
pub use control::objects::{ObjectError, ObjectKey, ObjectLog};
pub use control::operator::{Operator, Reports};
pub use control::table_log::{TableLog, TableLogError, TablePointers};
pub use hooks::{DeletionStep, HookError, RetentionRule};
pub use ingest::{IngestError, Ingested, Sender};
pub use node::gateway::Gateway;
pub use node::{Membership, Node};
pub use settings::{Maintenance, Settings};
pub use shard::peers::{Alone, Method, PeerRequest, Peers};
pub use shard::replica::{AppendError, Appended, Erased, Page, ReadError, Replica};
pub use shard::{ShardHandle, StaleReplica};
pub use shard::{recovery, salvage, seed};
pub use subscriber::{
    Course, Cursor, Deletions, Filter, FilterError, Key, OnLag, Pages, ResultName, Results, Step,
    Subscriber, Turn, count_work,
};
pub use watershed_cluster::Threshold;
pub use watershed_cluster::{Layout, Routing};
