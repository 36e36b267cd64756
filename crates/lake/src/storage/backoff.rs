//! Retry delays.

use std::time::Duration;

use backon::ExponentialBuilder;

/// For commits: from 0.1 s, doubling, with jitter, about half a minute in total.
pub(crate) fn commit() -> ExponentialBuilder {
    ExponentialBuilder::default()
        .with_jitter()
        .with_min_delay(Duration::from_millis(100))
        .with_max_times(8)
}

/// For reads: short, because a client is waiting.
pub(crate) fn read() -> ExponentialBuilder {
    ExponentialBuilder::default()
        .with_jitter()
        .with_min_delay(Duration::from_millis(50))
        .with_max_times(4)
}
