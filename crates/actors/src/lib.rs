//! The actors of a node (ingest, shard, subscriber, archiver), their byte budgets and their supervision.
//!
//! Must not know gRPC, SQL or any source format.
//!
//! Invariants: an append is acknowledged in one place, after its entry is committed and applied; every
//! byte in flight holds a permit.

mod archive;
mod background;
mod backlog;
mod budget;
mod clock;
mod control;
mod control_log;
mod controller;
mod error;
mod gateway;
mod health;
mod ingest;
mod jobs;
mod key_log;
mod local;
mod members;
mod node;
mod objects;
mod opening;
mod operator;
mod peers;
pub mod priority;
mod rates;
pub mod recovery;
mod replica;
mod replica_manager;
mod retention;
mod route;
mod rule_tasks;
pub mod seed;
mod settings;
mod shard;
mod shards;
mod status;
mod storage;
mod store;
mod subscriber;
mod supervisor;
mod table_log;
mod tick;

pub use archive::{ArchiveError, DELETION_CANCELLED, MaintenanceError};
pub use backlog::{Backlog, Failing};
pub use budget::{Budget, Busy, Permit};
pub use clock::now_us;
pub use error::{GatewayError, OperatorError, StartError};
pub use gateway::Gateway;
pub use health::{GroupHealth, Health, ReplicaHealth};
pub use ingest::{IngestError, Ingested, Sender};
pub use key_log::KeyLog;
pub use node::{Membership, Node};
pub use objects::{ObjectError, ObjectKey, ObjectLog};
pub use operator::{Operator, Reports};
pub use peers::{Alone, Method, PeerRequest, Peers};
pub use replica::{AppendError, Appended, Erased, Page, ReadError, Replica};
pub use rule_tasks::RuleTask;
pub use settings::{Maintenance, Settings, Threshold};
pub use shard::{ShardHandle, StaleReplica};
pub use storage::{DiskSpace, HotLimits, Storage, StorageSettings};
pub use subscriber::{Course, Cursor, Filter, FilterError, OnLag, Pages, Step, Subscriber};
pub use table_log::{TableLog, TableLogError, TablePointers};
pub use watershed_cluster::{Layout, Routing};
