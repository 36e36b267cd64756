//! Scans that skip data by statistics return what a full scan returns.

use crate::support::{cold, hot};

mod constants;
mod distinct;
mod lookups;
mod model;
mod points;
mod search;
mod statistics;
mod words;
