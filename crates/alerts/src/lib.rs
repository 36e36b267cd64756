//! Alert rules (`docs/reference/alerts.md`): their files, their states, and the notifications that are due.
//!
//! The crate has no clock and does no I/O. The same results at the same times give the same
//! transitions, so another node can continue from any stored state.

mod activity;
mod compile;
mod file;
mod format;
mod group_state;
mod matches;
mod no_data;
mod notification;
mod rule;
mod state;
mod summary;
mod template;
#[cfg(test)]
mod tests;

pub use activity::{Activity, Origin, key_of};
pub use file::{ErrorChange, Group, RuleFile, RuleText};
pub use group_state::{GroupState, Problem};
pub use matches::{Matches, RuleError, Sample};
pub use notification::{Joining, Notification, Route, Silence, Silences, WAIT_MS_MAX};
pub use rule::{LABEL_BYTES_MAX, Rule, Source};
pub use state::{Alert, EVENT_NAME, Erased, Phase, RuleState, SERIES_NAME, Transition};
pub use template::Environment;

/// The memory of an entry of a map, besides its texts.
const ENTRY_BYTES: usize = 96;

fn bytes_of(labels: &watershed_panels::Labels) -> usize {
    let entry = |(name, value): (&String, &String)| ENTRY_BYTES + name.len() + value.len();
    labels.iter().map(entry).sum()
}

fn cut(text: &mut String, bytes_max: usize) {
    if text.len() > bytes_max {
        *text = text[..text.floor_char_boundary(bytes_max)].to_owned();
    }
}
