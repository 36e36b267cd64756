//! PromQL: an evaluator over sorted series.

mod histogram;
mod labels;
mod series;

pub use histogram::{CUSTOM_SCHEMA, Histogram, ResetHint};
pub use labels::{Label, Labels, NAME};
pub use series::{STALE_BITS, Samples, Series};
