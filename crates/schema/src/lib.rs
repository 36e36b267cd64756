//! The data model: columns, rows, batches, positions, limits, and their wire formats.
//!
//! This crate has no I/O, clock or async runtime. An event has the same values in all four forms
//! (writer, projection, prost and Arrow), which `tests/forms.rs` checks for every column.

pub mod access_log;
pub mod arrow;
pub mod batch;
mod columns;
mod computed;
pub mod conventions;
mod deleted_rows;
pub mod event_json;
mod event_type;
mod filter;
mod generated_id;
mod identity;
mod ids;
pub mod limits;
mod log;
pub mod payload;
mod placeholders;
mod positions;
mod row;
mod sampling;
mod search;
pub mod seen;
mod selection;
pub mod sql;
pub mod topic;
pub mod wire;
mod writer;

pub use batch::{BatchBuilder, BatchError, EventBatch, OpenError, Shared};
pub use columns::{Column, Kind, Origin, Spec};
pub use computed::{COMPUTED, Computed};
pub use deleted_rows::DeletedRows;
pub use event_type::{EVENT_TYPES, EventType};
pub use filter::{KeyFilter, actor_hash, key_hash, name_hash};
pub use generated_id::{GeneratedId, PointTime, prefix_of_id, write_hex};
pub use identity::ACTION_SOURCE;
pub use ids::{Epoch, GroupId, InvalidTenant, Lsn, NodeId, Seq, ShardId, TenantId, Term};
pub use log::{EntryKind, LogRecord};
pub use placeholders::Placeholders;
pub use positions::Positions;
pub use row::{ColumnSet, Projection, Row, Value, Walk};
pub use sampling::{TraceState, sampling_threshold};
pub use search::Search;
pub use selection::Selection;
pub use writer::{EventWriter, KeyValueWriter};

/// A day of 24 hours in microseconds, the unit of all timestamps.
pub const DAY_US: i64 = 86_400_000_000;

/// Messages of `proto/`.
#[allow(
    missing_docs,
    unreachable_pub,
    unused_qualifications,
    clippy::all,
    clippy::perf,
    clippy::missing_errors_doc,
    reason = "generated from proto/, documented there"
)]
pub mod wire_messages {
    include!(concat!(env!("OUT_DIR"), "/protos.rs"));
}

pub use wire_messages::watershed::v1 as proto;

/// All of `proto/` as an encoded `FileDescriptorSet`, for gRPC reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
