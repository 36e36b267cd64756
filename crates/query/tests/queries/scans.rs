//! Scans that skip data by statistics return what a full scan returns.

use crate::support::cold;
use crate::support::counting;
use crate::support::nothing;

mod hot;
mod model;
mod search;
mod statistics;
