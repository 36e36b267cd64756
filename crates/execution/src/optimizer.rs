//! Rules and operators that make a plan faster and keep its result.

pub mod distinct;
pub mod fence;
pub mod into_scans;
pub mod operands;
mod row_hashes;
pub mod single_phase;
pub mod substring;
mod time_buckets;
pub mod unused_columns;
pub(crate) mod window_keys;
