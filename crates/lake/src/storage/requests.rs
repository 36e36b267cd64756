//! Range requests to buckets: their number is limited, and a straggler is sent a second time.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, WeakShared, select_ok};
use object_store::{ObjectStoreExt as _, Result};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use super::{ObjectLocation, S3, health};
use crate::cache::blocks::FileId;

/// A request is a straggler after this many times the average, but not before the minimum.
const STRAGGLER_FACTOR: u32 = 3;
const STRAGGLER_MIN: Duration = Duration::from_millis(150);
/// The weight of one request in the average is the inverse of this.
const AVERAGED: u64 = 8;
/// This part of the requests is left for repetitions and writes.
const SPARE_DIVISOR: usize = 8;

pub(crate) type Failure = Arc<dyn std::error::Error + Send + Sync>;
/// Yields the number of the first block, and the blocks.
pub(crate) type Request = BoxFuture<'static, Result<(u64, Bytes), Failure>>;
/// A request for some blocks of a file. It ends when its last reader is gone.
type InFlight = (FileId, Range<u64>, WeakShared<Request>);

#[derive(Debug)]
pub(crate) struct Requests {
    /// The setting.
    pub(crate) max: usize,
    pub(crate) in_flight: Mutex<Vec<InFlight>>,
    /// The time of the last successful probe of a large file.
    pub(crate) probed: Mutex<Option<Instant>>,
    first: Semaphore,
    second: Semaphore,
    average_us: AtomicU64,
}

impl Default for Requests {
    fn default() -> Self {
        Self::new(S3::default().requests_max)
    }
}

impl Requests {
    pub(super) fn new(max: usize) -> Self {
        let max = max.clamp(1, Semaphore::MAX_PERMITS);
        Self {
            max,
            in_flight: Mutex::default(),
            probed: Mutex::default(),
            first: Semaphore::new(max - max / SPARE_DIVISOR),
            second: Semaphore::new(max / SPARE_DIVISOR),
            average_us: AtomicU64::new(0),
        }
    }

    pub(crate) async fn get(&self, place: &ObjectLocation, range: Range<u64>) -> Result<Bytes> {
        let _permit = self.first.acquire().await;
        let average = Duration::from_micros(self.average_us.load(Relaxed));
        // The transfer gets a microsecond for 32 bytes.
        let transfer = Duration::from_micros((range.end - range.start) / 32);
        let patience = (average * STRAGGLER_FACTOR).max(STRAGGLER_MIN) + transfer;
        let send = || {
            health::BUCKET
                .watch(place.store.get_range(&place.key, range.clone()))
                .boxed()
        };
        let (started, mut first) = (Instant::now(), send());
        let result = match timeout(patience, &mut first).await {
            Ok(result) => result,
            Err(_straggles) => match self.second.try_acquire() {
                Ok(_permit) => {
                    metrics::counter!("watershed_lake_repeated_requests_total").increment(1);
                    select_ok([first, send()]).await.map(|(bytes, _)| bytes)
                }
                Err(_none_left) => first.await,
            },
        };
        let took = started.elapsed().min(patience).as_micros();
        let took = u64::try_from(took).unwrap_or(u64::MAX);
        // A lost update only leaves a request out.
        let before = self.average_us.load(Relaxed);
        let average = before - before / AVERAGED + took / AVERAGED;
        self.average_us.store(average, Relaxed);
        result
    }
}
