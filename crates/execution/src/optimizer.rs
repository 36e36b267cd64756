//! Rules and operators that make a plan faster and keep its result.

pub(crate) mod distinct;
pub(crate) mod into_scans;
pub(crate) mod operands;
mod row_hashes;
pub(crate) mod single_phase;
pub(crate) mod substring;
mod time_buckets;
pub(crate) mod unused_columns;
