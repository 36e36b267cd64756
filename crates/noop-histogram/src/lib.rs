//! Histograms that record nothing, with the part of `base2histogram`'s API that openraft uses.
//!
//! openraft fills histograms that can only be read with its `runtime-stats` feature, which is off
//! here. The published crate allocates 29 MB of tables for them. openraft 0.10.2 does not create
//! them without that feature, so this crate goes with the upgrade.

/// Discards every value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(std::marker::PhantomData<T>);

impl<T> Histogram<T> {
    /// Creates a histogram.
    pub fn new() -> Self {
        Self(std::marker::PhantomData)
    }

    /// Discards a value.
    pub fn record(&mut self, _value: u64) {}

    /// Discards `_count` equal values.
    pub fn record_n(&mut self, _value: u64, _count: u64) {}

    /// Returns the statistics of no samples.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The number of samples and their percentiles; all are zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PercentileStats {
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl std::fmt::Display for PercentileStats {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("not recorded")
    }
}

/// A chart without series.
#[derive(Clone, Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// Creates a chart.
    pub fn new() -> Self {
        Self
    }

    /// Discards a series.
    pub fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }
}
