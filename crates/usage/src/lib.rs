//! Counts of events and bytes by day, tenant, event type and service (`docs/reference/usage.md`). No I/O.

mod day;
mod ledger;
mod meter;
mod readings;
mod tally;

pub use day::Day;
pub use ledger::{Ledger, Part};
pub use meter::Meter;
pub use readings::{MeterId, Readings};
pub use tally::{Amount, Counts, Key, OTHER, Tally};
