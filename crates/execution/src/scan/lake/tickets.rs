//! The memory of the files that a scan reads ahead.
//!
//! Such a file waits before a request or a batch that does not fit, until there is space or the scan
//! has reached it. So reading ahead never fails a query and never blocks it.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use watershed_memory::Reservation;

use crate::runtime::Scope;

/// The limit of one scan.
const BYTES_MAX: usize = 128 << 20;

#[derive(Debug)]
pub(super) struct Allowance {
    bytes_max: usize,
    memory: Mutex<Reservation>,
    released: Notify,
}

impl Allowance {
    pub(super) fn new() -> Arc<Self> {
        let scope = Scope::current();
        Arc::new(Self {
            bytes_max: scope.spare_bytes().min(BYTES_MAX),
            memory: Mutex::new(scope.reservation()),
            released: Notify::new(),
        })
    }

    pub(super) fn ticket(self: &Arc<Self>) -> Arc<Ticket> {
        Arc::new(Ticket {
            allowance: Arc::clone(self),
            bytes: Mutex::new(Some(0)),
        })
    }
}

/// The part of one file.
#[derive(Debug)]
pub(super) struct Ticket {
    allowance: Arc<Allowance>,
    /// `None` once it is released.
    bytes: Mutex<Option<usize>>,
}

impl Ticket {
    /// Waits until `bytes` more fit, or the ticket is released.
    pub(super) async fn reserve(&self, bytes: usize) {
        loop {
            let released = self.allowance.released.notified();
            if self.try_reserve(bytes) {
                return;
            }
            released.await;
        }
    }

    fn try_reserve(&self, bytes: usize) -> bool {
        let mut own = self.bytes.lock();
        let Some(own) = own.as_mut() else {
            return true;
        };
        let mut memory = self.allowance.memory.lock();
        let fits = memory.bytes().saturating_add(bytes) <= self.allowance.bytes_max
            && memory.try_grow(bytes).is_ok();
        *own += if fits { bytes } else { 0 };
        fits
    }

    /// Counts memory that is already allocated.
    pub(super) fn add(&self, bytes: usize) {
        if let Some(own) = self.bytes.lock().as_mut() {
            self.allowance.memory.lock().force_grow(bytes);
            *own += bytes;
        }
    }

    /// The file is no longer ahead of the scan.
    pub(super) fn release(&self) {
        let bytes = self.bytes.lock().take();
        self.allowance.memory.lock().shrink(bytes.unwrap_or(0));
        self.allowance.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn file_waits_for_space_unless_the_scan_has_reached_it() {
        let allowance = Allowance::new();
        let [first, second, third] = [(); 3].map(|()| allowance.ticket());
        first.reserve(BYTES_MAX - 10).await;
        let mut fitting = Box::pin(second.reserve(11));
        let mut huge = Box::pin(third.reserve(2 * BYTES_MAX));
        assert!((&mut fitting).now_or_never().is_none());
        first.release();
        assert!(fitting.now_or_never().is_some());
        assert!((&mut huge).now_or_never().is_none());
        third.release();
        assert!(huge.now_or_never().is_some());
        assert_eq!(allowance.memory.lock().bytes(), 11);
    }
}
