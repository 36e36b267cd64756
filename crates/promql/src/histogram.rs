//! Native histograms.

mod arithmetic;
mod buckets;
mod estimate;
mod total;

use std::sync::Arc;

pub(crate) use arithmetic::Fit;
pub use buckets::Bucket;
pub(crate) use total::Total;

/// The schema of a histogram with explicit bounds.
pub const CUSTOM_SCHEMA: i32 = -53;

/// The sender's knowledge of a reset before this sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ResetHint {
    /// The counts must be compared.
    #[default]
    Unknown,
    /// There was one.
    Reset,
    /// There was none.
    NotReset,
    /// The counts may fall.
    Gauge,
}

/// A histogram as one sample.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Histogram {
    /// Bucket `i` ends at 2^(i × 2^−schema). From −4 to 8, or [`CUSTOM_SCHEMA`].
    pub schema: i32,
    /// Observations no further than this from zero are in `zero_count`.
    pub zero_threshold: f64,
    /// Observations near zero.
    pub zero_count: f64,
    /// All observations.
    pub count: f64,
    /// Their sum.
    pub sum: f64,
    /// Index and count of buckets, by increasing index.
    pub positive: Vec<(i32, f64)>,
    /// The same for negative observations.
    pub negative: Vec<(i32, f64)>,
    /// With [`CUSTOM_SCHEMA`]: the upper bounds of buckets 0, 1, …; the last bucket has none.
    pub bounds: Arc<[f64]>,
    /// See [`ResetHint`].
    pub reset: ResetHint,
}

impl Histogram {
    pub(crate) fn is_custom(&self) -> bool {
        self.schema == CUSTOM_SCHEMA
    }

    /// A measure of the work that an operation on it takes.
    pub(crate) fn cost(&self) -> usize {
        16 + self.positive.len() + self.negative.len() + self.bounds.len()
    }

    /// The memory of its buckets and bounds.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<(i32, f64)>() * (self.positive.capacity() + self.negative.capacity())
            + size_of_val(&*self.bounds)
    }
}
