//! The control group: the cluster's members, the placement of shards, API keys, stored objects and the pointers of tables.
//!
//! [`Control`] is what its log amounts to, the same on every node; [`next_step`] says what the controller on its
//! leader should do next. Both are pure: the log, the clock and the network are others'.

mod keys;
mod machine;
mod objects;
mod outcome;
mod plan;
mod revision;
mod state;
#[cfg(test)]
mod tests;
mod text;

pub use keys::{KEYS_MAX, Key, Keys};
pub use machine::Control;
pub use objects::Objects;
pub use outcome::{Accepted, Outcome, Refusal, decode_outcome};
pub use plan::{Loads, Seen, Step, Threshold, due_groups, next_step, places_for};
pub use revision::{ACCESS_LOGS_REVISION, SESSIONS_REVISION, WAITS_REVISION};
pub use revision::{
    CONTROL_REVISION, DELETION_JOBS_REVISION, EXPIRY_REVISION, FORWARDS_REVISION, HEADS_REVISION,
    METERS_REVISION, NUMBERED_IDS_REVISION, OBJECTS_REVISION, POLICIES_REVISION, RELEASE,
    ROUTING_REVISION, SAMPLING_REVISION, SELECTIONS_REVISION, SERIES_REVISION, TABLES_REVISION,
    TARGETS_REVISION, TEMPLATES_REVISION, TRACES_REVISION, check_minimum, minimum_for,
    release_name,
};
pub use state::{ControlView, Node};
pub use text::group_name;
