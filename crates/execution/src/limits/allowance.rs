//! Memory allowances for streams that read the lake in order.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// Bytes of what a stream holds of its files: they are read once for each time that it is full.
const LARGE_BYTES: usize = 32 << 20;
/// The same where all large ones are taken: as much as a page of the hot tier.
const SMALL_BYTES: usize = 1 << 20;
/// Part of it that is opened at a time; the rest is compressed, to some seventh of its length.
const PAGE_PART: usize = 4;
/// The number of large allowances of a node, including those of slow clients.
const LARGE_MAX: usize = 4;
/// The number of buffers that are filled at once for long reads, and again for short ones.
/// Each takes up to twice its size meanwhile.
const TURNS: usize = 2;

/// The allowances of all streams. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Allowances {
    large: Arc<Semaphore>,
    turns: Arc<[Semaphore; 2]>,
}

/// The allowance of one stream.
#[derive(Debug)]
pub(crate) struct Allowance {
    bytes: usize,
    _large: Option<OwnedSemaphorePermit>,
}

impl Default for Allowances {
    fn default() -> Self {
        Self {
            large: Arc::new(Semaphore::new(LARGE_MAX)),
            turns: Arc::new([TURNS; 2].map(Semaphore::new)),
        }
    }
}

impl Allowances {
    /// Takes an allowance, a small one if the large ones are in use: no stream waits for a slow client.
    pub(crate) fn take(&self) -> Allowance {
        let large = Arc::clone(&self.large).try_acquire_owned().ok();
        Allowance {
            bytes: if large.is_some() {
                LARGE_BYTES
            } else {
                SMALL_BYTES
            },
            _large: large,
        }
    }

    /// Waits for a turn to read.
    pub(crate) async fn turn(&self, is_short: bool) -> SemaphorePermit<'_> {
        self.turns[usize::from(is_short)]
            .acquire()
            .await
            .expect("invariant: it is never closed")
    }
}

impl Allowance {
    /// For events that are kept compressed.
    pub(crate) fn kept_bytes(&self) -> usize {
        self.bytes - self.page_bytes()
    }

    /// The size of the page that is delivered next.
    pub(crate) fn page_bytes(&self) -> usize {
        self.bytes / PAGE_PART
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_read_waits_for_no_long_one() {
        let allowances = Allowances::default();
        let turn = |is_short| futures::FutureExt::now_or_never(allowances.turn(is_short));
        let long = Vec::from_iter(std::iter::from_fn(|| turn(false)));
        assert_eq!((long.len(), turn(true).is_some()), (TURNS, true));
    }

    #[test]
    fn large_pages_are_few_and_come_back() {
        let allowances = Allowances::default();
        let taken: Vec<_> = (0..LARGE_MAX).map(|_| allowances.take()).collect();
        assert!(taken.iter().all(|allowance| allowance.bytes == LARGE_BYTES));
        assert_eq!(allowances.take().bytes, SMALL_BYTES);
        drop(taken);
        assert_eq!(allowances.take().bytes, LARGE_BYTES);
    }
}
