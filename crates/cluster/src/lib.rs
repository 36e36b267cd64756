//! Sharding, replica placement and Raft. Does not depend on SQLite, ractor or tonic.
//!
//! Invariants: a reader looks in every shard that a writer used, in any generation of the routing; a
//! proposal is answered only when its entry is durable on a quorum, committed and applied.

mod control;
mod group;
mod placement;
mod ring;
mod routing;
mod state_machine;
mod transport;

pub use control::{ACCESS_LOGS_REVISION, SESSIONS_REVISION, WAITS_REVISION};
pub use control::{
    Accepted, CONTROL_REVISION, Control, ControlView, DELETION_JOBS_REVISION, EXPIRY_REVISION,
    FORWARDS_REVISION, HEADS_REVISION, KEYS_MAX, Key, Keys, Loads, METERS_REVISION,
    NUMBERED_IDS_REVISION, Node, OBJECTS_REVISION, Objects, Outcome, POLICIES_REVISION, RELEASE,
    ROUTING_REVISION, Refusal, SAMPLING_REVISION, SELECTIONS_REVISION, SERIES_REVISION, Seen, Step,
    TABLES_REVISION, TARGETS_REVISION, TEMPLATES_REVISION, TRACES_REVISION, Threshold,
    check_minimum, decode_outcome, due_groups, group_name, minimum_for, next_step, places_for,
    release_name,
};
pub use group::offline;
pub use group::{
    Applied, Base, Done, Group, GroupError, LeaderWatch, Leadership, Pulse, Replica, ReplicaStore,
    Role, Seed, Status,
};
pub use placement::{Member, balanced};
pub use ring::Ring;
pub use routing::{Layout, Period, Routing};
pub use state_machine::StateMachine;
pub use transport::{Call, NoPeers, RaftCall, SHARED_BODY_BYTES_MAX, Transport, TransportError};
