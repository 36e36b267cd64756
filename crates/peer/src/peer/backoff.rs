//! Delays between attempts to dial a peer.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};

use crate::limits::{BACKOFF_MAX, BACKOFF_MIN, BACKOFF_REFUSED};

/// Doubles from [`BACKOFF_MIN`] to [`BACKOFF_MAX`].
pub(super) struct Backoff(ExponentialBackoff);

impl Default for Backoff {
    fn default() -> Self {
        Self::between(BACKOFF_MIN, BACKOFF_MAX)
    }
}

impl Backoff {
    /// Jitter adds up to the delay itself, so the bounds are halved.
    fn between(min: Duration, max: Duration) -> Self {
        Self(
            ExponentialBuilder::new()
                .with_min_delay(min / 2)
                .with_max_delay(max / 2)
                .with_jitter()
                .without_max_times()
                .build(),
        )
    }

    pub(super) fn next(&mut self) -> Duration {
        self.0.next().unwrap_or(BACKOFF_MAX)
    }

    pub(super) fn refused() -> Duration {
        Self::between(BACKOFF_REFUSED, BACKOFF_REFUSED).next()
    }

    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_grow_to_the_limit_and_begin_again() {
        let mut backoff = Backoff::default();
        let waits: Vec<_> = (0..8).map(|_| backoff.next()).collect();
        assert!(
            waits[0] >= BACKOFF_MIN / 2 && waits[0] <= BACKOFF_MIN,
            "{waits:?}"
        );
        assert!(
            waits[7] >= BACKOFF_MAX / 2 && waits[7] <= BACKOFF_MAX,
            "{waits:?}"
        );
        backoff.reset();
        assert!(backoff.next() <= BACKOFF_MIN);
    }
}
