//! The budget and its reservations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::{Exhausted, Purpose};

/// The time that a request waits for memory before it is refused.
pub const BRIEF_WAIT: Duration = Duration::from_secs(1);

/// The memory budget of a node. Clones share it.
#[derive(Clone, Debug)]
pub struct MemoryBudget(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    total_bytes: usize,
    used_bytes: [usize; Purpose::ALL.len()],
    /// By ticket, which is the order of arrival.
    waiters: [BTreeMap<u64, Waiter>; Purpose::ALL.len()],
    next_ticket: u64,
}

#[derive(Debug)]
struct Waiter {
    bytes: usize,
    /// Dropping it wakes the waiting task.
    _wake: oneshot::Sender<()>,
}

impl State {
    fn available(&self, purpose: Purpose) -> usize {
        let share = purpose.share_of(self.total_bytes);
        let in_share = share.saturating_sub(self.used_bytes[purpose as usize]);
        let used: usize = self.used_bytes.iter().sum();
        in_share.min(self.total_bytes.saturating_sub(used))
    }

    /// Hands free memory to waiters. A waiter that has left the queue owns its bytes.
    fn grant(&mut self) {
        for purpose in Purpose::ALL {
            let index = purpose as usize;
            while let Some((_, first)) = self.waiters[index].first_key_value()
                && first.bytes <= self.available(purpose)
            {
                self.used_bytes[index] += first.bytes;
                self.waiters[index].pop_first();
            }
        }
    }
}

impl MemoryBudget {
    /// A budget of `total_bytes`.
    #[must_use]
    pub fn new(total_bytes: usize) -> Self {
        Self(Arc::new(Mutex::new(State {
            total_bytes,
            ..State::default()
        })))
    }

    /// A budget that only counts.
    #[must_use]
    pub fn unlimited() -> Self {
        Self::new(usize::MAX / 2)
    }

    /// A reservation of no bytes, to be grown.
    pub fn empty(&self, purpose: Purpose) -> Reservation {
        Reservation {
            budget: self.clone(),
            purpose,
            bytes: 0,
        }
    }

    /// Reserves `bytes` without waiting.
    ///
    /// # Errors
    /// When they are not available.
    pub fn try_reserve(&self, purpose: Purpose, bytes: usize) -> Result<Reservation, Exhausted> {
        let mut reservation = self.empty(purpose);
        reservation.try_grow(bytes)?;
        Ok(reservation)
    }

    /// Reserves `bytes`, waiting up to [`BRIEF_WAIT`].
    ///
    /// # Errors
    /// When they do not become available in that time.
    pub async fn reserve(&self, purpose: Purpose, bytes: usize) -> Result<Reservation, Exhausted> {
        let mut reservation = self.empty(purpose);
        reservation.grow(bytes).await?;
        Ok(reservation)
    }

    /// The size of the whole budget.
    #[must_use]
    pub fn total_bytes(&self) -> usize {
        self.0.lock().total_bytes
    }

    /// The limit for all reservations of a purpose.
    #[must_use]
    pub fn share_bytes(&self, purpose: Purpose) -> usize {
        purpose.share_of(self.total_bytes())
    }

    /// The sum of all reservations of a purpose.
    #[must_use]
    pub fn used_bytes(&self, purpose: Purpose) -> usize {
        self.0.lock().used_bytes[purpose as usize]
    }

    /// The size of the largest reservation that would succeed now.
    #[must_use]
    pub fn available_bytes(&self, purpose: Purpose) -> usize {
        self.0.lock().available(purpose)
    }
}

/// Bytes of the budget, which return to it when this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Reservation {
    budget: MemoryBudget,
    purpose: Purpose,
    bytes: usize,
}

impl Reservation {
    /// The current size.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds `bytes` without waiting.
    ///
    /// # Errors
    /// When they are not available.
    pub fn try_grow(&mut self, bytes: usize) -> Result<(), Exhausted> {
        let mut state = self.budget.0.lock();
        let available = state.available(self.purpose);
        if bytes > available {
            return Err(Exhausted {
                purpose: self.purpose,
                needed_bytes: self.bytes.saturating_add(bytes),
                available_bytes: self.bytes + available,
                share_bytes: self.purpose.share_of(state.total_bytes),
                retry_after: Duration::from_millis(fastrand::u64(500..2000)),
            });
        }
        state.used_bytes[self.purpose as usize] += bytes;
        self.bytes += bytes;
        Ok(())
    }

    /// Adds `bytes`, waiting up to [`BRIEF_WAIT`].
    ///
    /// # Errors
    /// When they do not become available in that time.
    pub async fn grow(&mut self, bytes: usize) -> Result<(), Exhausted> {
        self.grow_within(bytes, BRIEF_WAIT).await
    }

    /// Adds `bytes`, waiting up to `wait`. Waiters are served in order, but a request that fits
    /// at once does not queue behind them.
    ///
    /// # Errors
    /// When they do not become available in that time; at once if they never can.
    pub async fn grow_within(&mut self, bytes: usize, wait: Duration) -> Result<(), Exhausted> {
        match self.try_grow(bytes) {
            Err(exhausted) if !exhausted.is_permanent() => {}
            decided => return decided,
        }
        let wanted = self.bytes + bytes;
        let (wake, woken) = oneshot::channel();
        let queued = Queued::enter(self, Waiter { bytes, _wake: wake });
        let _granted_or_late = tokio::time::timeout(wait, woken).await;
        drop(queued);
        self.try_resize(wanted)
    }

    /// Adds `bytes` even beyond the limit, for memory that is already allocated.
    pub fn force_grow(&mut self, bytes: usize) {
        self.budget.0.lock().used_bytes[self.purpose as usize] += bytes;
        self.bytes += bytes;
    }

    /// Returns up to `bytes` to the budget.
    pub fn shrink(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        if bytes > 0 {
            self.bytes -= bytes;
            let mut state = self.budget.0.lock();
            state.used_bytes[self.purpose as usize] -= bytes;
            state.grant();
        }
    }

    /// Grows or shrinks to `bytes` without waiting.
    ///
    /// # Errors
    /// When the additional bytes are not available.
    pub fn try_resize(&mut self, bytes: usize) -> Result<(), Exhausted> {
        if bytes > self.bytes {
            return self.try_grow(bytes - self.bytes);
        }
        self.shrink(self.bytes - bytes);
        Ok(())
    }

    /// Moves up to `bytes` into a reservation of their own.
    pub fn split(&mut self, bytes: usize) -> Self {
        let mut part = self.budget.empty(self.purpose);
        part.bytes = bytes.min(self.bytes);
        self.bytes -= part.bytes;
        part
    }

    /// Ties the reservation to `data`: it ends when the last clone or slice of the result is
    /// dropped, for example after a response has been written to the socket.
    #[must_use]
    pub fn attach(self, data: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        Bytes::from_owner(Attached {
            data,
            _reservation: self,
        })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}

/// A place in the queue. On drop, also by cancellation, granted bytes go to the reservation.
struct Queued<'a> {
    reservation: &'a mut Reservation,
    ticket: u64,
    bytes: usize,
}

impl<'a> Queued<'a> {
    fn enter(reservation: &'a mut Reservation, waiter: Waiter) -> Self {
        let mut state = reservation.budget.0.lock();
        let (ticket, bytes) = (state.next_ticket, waiter.bytes);
        state.next_ticket += 1;
        state.waiters[reservation.purpose as usize].insert(ticket, waiter);
        state.grant();
        drop(state);
        Self {
            reservation,
            ticket,
            bytes,
        }
    }
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        let mut state = self.reservation.budget.0.lock();
        match state.waiters[self.reservation.purpose as usize].remove(&self.ticket) {
            Some(_) => state.grant(),
            None => self.reservation.bytes += self.bytes,
        }
    }
}

struct Attached<T> {
    data: T,
    _reservation: Reservation,
}

impl<T: AsRef<[u8]>> AsRef<[u8]> for Attached<T> {
    fn as_ref(&self) -> &[u8] {
        self.data.as_ref()
    }
}
