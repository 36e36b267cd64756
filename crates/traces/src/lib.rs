//! The arithmetic of spans: tallies of requests, the service map, the trace list and the trace tree.
//!
//! **Invariant:** nothing here runs a query. Each definition is a SQL statement and a function of
//! its result, so the server and the command line give the same answers.

mod criteria;
mod error;
mod event;
pub mod list;
pub mod map;
mod parents;
mod scope;
pub mod series;
pub mod span;
mod table;
mod tallies;
pub mod tree;

pub use criteria::Criteria;
pub use error::Error;
pub use event::{Event, Kind};
pub use scope::{SAMPLED_TYPES, Scope, span_kind, span_weight, time};
pub use table::Table;
pub use tallies::{Durations, Figures, Requests, Tallies, Tally};
