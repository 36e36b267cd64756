//! The parts that all actors use: limits on bytes and disk space, the clock, and supervision.

pub(crate) mod appending;
pub(crate) mod background;
pub(crate) mod backlog;
pub(crate) mod budget;
pub(crate) mod clock;
pub(crate) mod error;
pub mod priority;
pub(crate) mod rates;
pub(crate) mod storage;
pub(crate) mod supervisor;
pub(crate) mod tick;
