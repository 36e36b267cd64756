//! A busy day at a small scale: slices and samples have a few hundred rows.

mod ahead;
mod calls;
mod kinds;
mod samples;
pub(super) mod shop;
