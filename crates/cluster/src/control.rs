//! The control group: the cluster's members, the placement of shards, and the tenants that are spread.
//!
//! [`Control`] is what its log amounts to, the same on every node; [`next_step`] says what the controller on its
//! leader should do next. Both are pure: the log, the clock and the network are others'.

mod keys;
mod plan;
mod state;
mod text;

pub use keys::{KEYS_MAX, Key, Keys};
pub use plan::{Seen, Step, next_step};
pub use state::{CONTROL_REVISION, Control, ControlView, Node};
pub use text::group_name;
