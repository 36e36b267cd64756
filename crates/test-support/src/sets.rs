//! Random sets of events, requests and expected results, for the tests of an engine and of a cluster.

pub mod cohort;
pub mod event;
pub mod funnel;
mod oracle;
pub mod ratio;
pub mod track;

pub use crate::random;
