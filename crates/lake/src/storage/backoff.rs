//! Retry delays.

use std::time::Duration;

use backon::{Backoff, BackoffBuilder as _, ExponentialBuilder};
use tokio::time::Instant;

/// A read that has failed for this long has had the retries of the bucket's client already.
const READ_MAX: Duration = Duration::from_secs(60);

/// For commits: from 0.1 s, doubling, with jitter, about half a minute in total.
pub(crate) fn commit() -> ExponentialBuilder {
    ExponentialBuilder::default()
        .with_jitter()
        .with_min_delay(Duration::from_millis(100))
        .with_max_times(8)
}

/// For reads: short, because a client is waiting.
pub(crate) fn read() -> impl Backoff {
    let started = Instant::now();
    ExponentialBuilder::default()
        .with_jitter()
        .with_min_delay(Duration::from_millis(50))
        .with_max_times(4)
        .build()
        .take_while(move |_| started.elapsed() < READ_MAX)
}
