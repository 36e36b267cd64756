//! Alert rules (`docs/alerts.md`): their files, their states, and the notifications that are due.
//!
//! The crate has no clock and does no I/O. The same results at the same times give the same
//! transitions, so another node can continue from any stored state.

mod compile;
mod file;
mod format;
mod notification;
mod rule;
mod state;
mod template;
#[cfg(test)]
mod tests;

pub use file::{ErrorChange, Group, RuleFile, RuleText};
pub use notification::{Notification, Route, Silence, Silences};
pub use rule::{Rule, Sample, Source};
pub use state::{Alert, EVENT_NAME, GroupState, Phase, RuleState, Transition};
