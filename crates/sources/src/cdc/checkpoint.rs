//! The messages of `/v1/cdc/checkpoint`, by which `watershed cdc postgres` resumes (`docs/reference/changes.md`).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most changes from the first one of a request to its last one. A request may be stored in part.
pub const REQUEST_CHANGES_MAX: usize = 10_000;

/// A replication slot of a database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ReplicationSlot")]
pub struct Source {
    /// The system identifier of the server, which its standbys share.
    pub cluster: String,
    /// The name of the database.
    pub database: String,
    /// The name of the slot.
    pub slot: String,
}

/// The place of a change. Changes arrive in the order of their places.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[schemars(rename = "ChangePosition")]
pub struct Position {
    /// The log position of its transaction's commit, as in `db_version`.
    pub commit: u64,
    /// Its own log position, as in `db_lsn`.
    pub lsn: u64,
    /// The number of earlier changes at that position.
    pub ordinal: u32,
}

/// The progress of a slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Checkpoint {
    /// The `context.stream` of its changes. It is new after a gap, when positions may repeat.
    pub stream: String,
    /// The server's timeline.
    pub timeline: u32,
    /// The slot is never advanced beyond it, so one that is has skipped changes.
    pub confirmed: u64,
    /// This change and all earlier ones are stored.
    pub stored: Position,
    /// The server's time of that change, or of the start of the slot, in microseconds.
    pub time_us: Option<i64>,
    /// The copy of the existing rows, if one was requested.
    pub snapshot: Option<Snapshot>,
}

/// The progress of the copy of the existing rows. It has no value of a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "SnapshotProgress")]
pub struct Snapshot {
    /// The log position of its first attempt.
    pub lsn: u64,
    /// The oldest transaction that was running then.
    pub xmin: u32,
    /// The object id of the table that is being copied. Those with lower ones are done.
    pub table: u32,
    /// The number of that table's file.
    pub file: u32,
    /// The page and the item of its last stored row.
    pub row: [u32; 2],
    /// Whether all tables are done.
    pub is_done: bool,
}

/// A new checkpoint, with the figures that become metrics.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SlotProgress")]
pub struct Progress {
    /// Its slot.
    pub source: Source,
    /// It replaces the stored one.
    pub checkpoint: Checkpoint,
    /// The log that the server has written, and whose changes are not stored yet.
    pub lag_bytes: u64,
    /// The log that the server keeps for the slot.
    pub retained_bytes: u64,
}

/// The node's knowledge of a slot.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SlotResumption")]
pub struct Resumption {
    /// The last one that was stored.
    pub checkpoint: Option<Checkpoint>,
    /// The newest stored changes after it, newest first. If there are more than 10 000, all before the last are stored.
    pub stored: Vec<Position>,
    /// The `keep_columns` of the tenant's policies; null if the settings keep all credentials.
    pub keep_columns: Option<Vec<String>>,
}
