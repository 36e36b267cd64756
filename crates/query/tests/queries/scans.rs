//! Scans that skip data by statistics return what a full scan returns.

use crate::support::cold;

mod constants;
mod distinct;
mod hot;
mod lookups;
mod model;
mod search;
mod statistics;
