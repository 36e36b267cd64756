//! The write queue of a node, bounded by bytes. A permit travels with its request until the commit.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use watershed_memory::Reservation;
use watershed_supervision::boxed;

const RETRY_MIN: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(5);

/// A bound on bytes in flight, shared by everything that takes requests.
#[derive(Clone, Debug)]
pub struct Budget {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    bytes_max: usize,
    used: AtomicUsize,
    drained: AtomicU64,
    released: Notify,
    since: Instant,
}

/// The budget is used up; nothing was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{used} of {bytes_max} bytes are in flight; retry later or raise the setting budget")]
pub struct Busy {
    /// Bytes in flight.
    pub used: usize,
    /// The bound.
    pub bytes_max: usize,
    /// The time until a retry: from the drain rate, with jitter.
    pub retry_after: Duration,
}

/// A claim on the budget; dropping it gives the bytes back.
#[derive(Debug)]
#[must_use]
pub struct Permit {
    budget: Budget,
    bytes: usize,
    memory: Option<Reservation>,
}

impl Budget {
    /// At most `bytes_max` bytes in flight.
    #[must_use]
    pub fn new(bytes_max: usize) -> Self {
        let inner = Inner {
            bytes_max,
            used: AtomicUsize::new(0),
            drained: AtomicU64::new(0),
            released: Notify::new(),
            since: Instant::now(),
        };
        Self {
            inner: Arc::new(inner),
        }
    }

    /// Claims bytes. One request bigger than the whole budget is admitted when nothing else is in flight.
    ///
    /// # Errors
    /// [`Busy`] when they do not fit.
    pub fn admit(&self, bytes: usize) -> Result<Permit, Busy> {
        self.claim(bytes, 0)
    }

    /// Like [`Self::admit`], but leaves `spare_bytes` free, and waits up to `wait` for other requests to finish.
    ///
    /// # Errors
    /// [`Busy`] when the bytes still do not fit.
    #[boxed]
    pub async fn admit_within(
        &self,
        bytes: usize,
        spare_bytes: usize,
        wait: Duration,
    ) -> Result<Permit, Busy> {
        let deadline = Instant::now() + wait;
        loop {
            let released = self.inner.released.notified();
            match self.claim(bytes, spare_bytes) {
                Err(_) if Instant::now() < deadline => {}
                decided => return decided,
            }
            let _released_or_late = tokio::time::timeout_at(deadline.into(), released).await;
        }
    }

    fn claim(&self, bytes: usize, spare_bytes: usize) -> Result<Permit, Busy> {
        let bytes_max = self.inner.bytes_max;
        let fits = |used: usize| {
            (used == 0 || used.saturating_add(bytes + spare_bytes) <= bytes_max)
                .then_some(used + bytes)
        };
        let claimed = self
            .inner
            .used
            .try_update(Ordering::AcqRel, Ordering::Acquire, fits);
        claimed.map_err(|used| Busy {
            used,
            bytes_max,
            retry_after: self.retry_after(),
        })?;
        Ok(Permit {
            budget: self.clone(),
            bytes,
            memory: None,
        })
    }

    /// Bytes in flight now.
    #[must_use]
    pub fn used(&self) -> usize {
        self.inner.used.load(Ordering::Acquire)
    }

    /// The bound, bytes.
    #[must_use]
    pub fn max(&self) -> usize {
        self.inner.bytes_max
    }

    /// The wait for a refused sender: the time to drain the queue, plus up to 50 % jitter.
    #[must_use]
    pub fn retry_after(&self) -> Duration {
        let drained = self.inner.drained.load(Ordering::Relaxed).max(1);
        let wait = self
            .inner
            .since
            .elapsed()
            .mul_f64((self.used() as f64 / drained as f64).min(1e3));
        wait.clamp(RETRY_MIN, RETRY_MAX)
            .mul_f64(1.0 + fastrand::f64() / 2.0)
    }
}

impl Permit {
    /// Keeps the memory of the request reserved for as long as the permit lasts.
    pub fn with_memory(mut self, memory: Reservation) -> Self {
        self.memory = Some(memory);
        self
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.budget
            .inner
            .used
            .fetch_sub(self.bytes, Ordering::AcqRel);
        self.budget
            .inner
            .drained
            .fetch_add(self.bytes as u64, Ordering::Relaxed);
        self.budget.inner.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_come_back_when_the_permit_goes() {
        let budget = Budget::new(100);
        let first = budget.admit(60).expect("fits");
        let refused = budget.admit(60).expect_err("does not fit");
        assert_eq!((refused.used, refused.bytes_max), (60, 100));
        assert!(refused.retry_after >= RETRY_MIN);
        drop(first);
        assert_eq!(budget.used(), 0);
        let _second = budget.admit(60).expect("fits again");
    }

    #[tokio::test]
    async fn spare_bytes_are_left_to_other_requests() {
        let budget = Budget::new(100);
        let admit = |bytes| budget.admit_within(bytes, 10, Duration::ZERO);
        let _first = admit(50).await.expect("fits");
        assert_eq!(admit(41).await.expect_err("does not fit").used, 50);
        let _second = admit(40).await.expect("fits");
        let _other = budget.admit(10).expect("fits");
    }

    #[test]
    fn a_request_bigger_than_the_budget_is_not_locked_out() {
        let budget = Budget::new(10);
        let _alone = budget.admit(50).expect("nothing else is in flight");
        assert!(budget.admit(1).is_err());
    }
}
