//! Scans that skip data by statistics return what a full scan returns.

#[path = "../support/cold.rs"]
mod cold;
#[path = "../support/counting.rs"]
mod counting;
mod hot;
mod model;
#[path = "../support/nothing.rs"]
mod nothing;
mod search;
mod statistics;
