//! Scans that skip data by statistics return what a full scan returns.

use crate::support::{cold, hot};

mod answers;
mod constants;
mod damage;
mod derived;
mod distinct;
mod keys_first;
mod lookups;
mod merged;
mod model;
mod points;
mod prepared;
mod search;
mod series;
mod slices;
mod states;
mod statistics;
mod words;
