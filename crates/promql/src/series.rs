//! Series: the input and the output of the evaluator.

use std::sync::Arc;

use crate::{Histogram, Labels};

/// The bits of the NaN that ends a series.
pub const STALE_BITS: u64 = 0x7ff0_0000_0000_0002;

/// Values at strictly increasing times.
#[derive(Clone, Debug, PartialEq)]
pub struct Samples<T> {
    /// Milliseconds since 1970. The series of one classic histogram share them.
    pub times: Arc<[i64]>,
    /// One for each time.
    pub values: Vec<T>,
}

impl<T> Default for Samples<T> {
    fn default() -> Self {
        Self {
            times: Arc::default(),
            values: Vec::new(),
        }
    }
}

/// The samples of one set of labels. No time has both a float and a histogram.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Series {
    /// Its identity.
    pub labels: Labels,
    /// Floats, and the markers of staleness ([`STALE_BITS`]) of both kinds of samples.
    pub floats: Samples<f64>,
    /// Native histograms.
    pub histograms: Samples<Histogram>,
    /// Whether each sample is the change since the one before, and not a running total.
    pub is_delta: bool,
    /// When its running total was zero, if it has one writer and no sample since is missing.
    pub started_ms: Option<i64>,
    /// The same samples by writer, if it has several or they are deltas with start times.
    pub writers: Vec<Writer>,
}

/// The longest time between the start of a writer and its first sample, and between two of its samples.
pub const FIRST_REPORT_MS: i64 = 5 * 60_000;

/// The samples of one counting process, without markers.
#[derive(Clone, Debug, PartialEq)]
pub struct Writer {
    /// Either floats or histograms.
    pub series: Series,
    /// The start of each delta.
    pub starts_ms: Vec<i64>,
}
