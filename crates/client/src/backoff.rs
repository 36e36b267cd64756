//! The delay before the next attempt to reach a node.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};

const MIN: Duration = Duration::from_millis(25);
/// Jitter can double it.
const MAX: Duration = Duration::from_millis(2_500);

/// Exponential backoff with jitter; replace it after a success.
#[derive(Debug)]
pub(crate) struct Backoff(ExponentialBackoff);

impl Default for Backoff {
    fn default() -> Self {
        let delays = ExponentialBuilder::new()
            .with_min_delay(MIN)
            .with_max_delay(MAX);
        Self(delays.with_jitter().without_max_times().build())
    }
}

impl Backoff {
    pub(crate) async fn wait(&mut self) {
        tokio::time::sleep(self.0.next().unwrap_or(MAX)).await;
    }
}
