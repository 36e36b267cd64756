//! The budget and its reservations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::{Exhausted, Purpose, meter};

/// The time that a request waits for memory before it is refused.
pub const BRIEF_WAIT: Duration = Duration::from_secs(1);
/// The time after which a client that does not read loses its memory to others that need it.
pub const STALLED_AFTER: Duration = Duration::from_secs(3);

/// The memory budget of a node. Clones share it.
#[derive(Clone, Debug)]
pub struct MemoryBudget(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    total_bytes: usize,
    used_bytes: [usize; Purpose::ALL.len()],
    waiters: [BTreeMap<Ticket, Waiter>; Purpose::ALL.len()],
    next_ticket: u64,
    refused_at: [Option<Instant>; Purpose::ALL.len()],
}

/// The order of waiters: small ones first, then by arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Ticket {
    is_large: bool,
    number: u64,
}

#[derive(Debug)]
struct Waiter {
    bytes: usize,
    /// Dropping it wakes the waiting task.
    _wake: oneshot::Sender<()>,
}

impl State {
    fn is_large(&self, purpose: Purpose, bytes: usize) -> bool {
        match purpose {
            Purpose::Ingest => bytes > self.total_bytes / 256,
            Purpose::Stream => bytes > 1 << 20,
            Purpose::Query | Purpose::Connection => false,
        }
    }

    /// The part of the budget, and of a share, that large reservations leave free.
    fn headroom(&self) -> usize {
        self.total_bytes / 16
    }

    fn share(&self, purpose: Purpose, is_large: bool) -> usize {
        purpose.share_of(self.total_bytes) - if is_large { self.headroom() } else { 0 }
    }

    fn available(&self, purpose: Purpose, is_large: bool) -> usize {
        let in_share = self
            .share(purpose, is_large)
            .saturating_sub(self.used_bytes[purpose as usize]);
        let left_free = match purpose {
            Purpose::Ingest if !is_large => 0,
            Purpose::Connection => self.headroom() / 2,
            _ => self.headroom(),
        };
        let used: usize = self.used_bytes.iter().sum();
        in_share.min((self.total_bytes - left_free).saturating_sub(used))
    }

    /// Hands free memory to waiters. A waiter that has left the queue owns its bytes.
    fn grant(&mut self) {
        for purpose in Purpose::ALL {
            let index = purpose as usize;
            while let Some((ticket, first)) = self.waiters[index].first_key_value()
                && first.bytes <= self.available(purpose, ticket.is_large)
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

    /// The memory that is free for a purpose.
    #[must_use]
    pub fn available_bytes(&self, purpose: Purpose) -> usize {
        self.0.lock().available(purpose, false)
    }

    /// Whether reservations of a purpose are waiting or have just been refused.
    #[must_use]
    pub fn is_scarce(&self, purpose: Purpose) -> bool {
        let state = self.0.lock();
        !state.waiters[purpose as usize].is_empty()
            || state.refused_at[purpose as usize].is_some_and(|at| at.elapsed() < BRIEF_WAIT)
    }

    /// Counts `data`, which is already allocated, until the result is dropped.
    #[must_use]
    pub fn charge(&self, purpose: Purpose, data: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        let mut reservation = self.empty(purpose);
        reservation.force_grow(data.as_ref().len());
        reservation.attach(data)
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

    fn own(&mut self, bytes: usize) {
        self.bytes += bytes;
        meter::reserved(bytes);
    }

    /// Adds `bytes` without waiting.
    ///
    /// # Errors
    /// When they are not available.
    pub fn try_grow(&mut self, bytes: usize) -> Result<(), Exhausted> {
        let mut state = self.budget.0.lock();
        let needed_bytes = self.bytes.saturating_add(bytes);
        let is_large = state.is_large(self.purpose, needed_bytes);
        let available = state.available(self.purpose, is_large);
        if bytes > available {
            let share_bytes = state.share(self.purpose, is_large);
            if needed_bytes <= share_bytes {
                state.refused_at[self.purpose as usize] = Some(Instant::now());
            }
            return Err(Exhausted {
                purpose: self.purpose,
                needed_bytes,
                available_bytes: self.bytes + available,
                share_bytes,
                retry_after: Duration::from_millis(fastrand::u64(500..2000)),
            });
        }
        state.used_bytes[self.purpose as usize] += bytes;
        drop(state);
        self.own(bytes);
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
        self.own(bytes);
    }

    /// Returns up to `bytes` to the budget.
    pub fn shrink(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        if bytes > 0 {
            self.bytes -= bytes;
            meter::released(bytes);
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
    ticket: Ticket,
    bytes: usize,
}

impl<'a> Queued<'a> {
    fn enter(reservation: &'a mut Reservation, waiter: Waiter) -> Self {
        let mut state = reservation.budget.0.lock();
        let bytes = waiter.bytes;
        let ticket = Ticket {
            is_large: state.is_large(reservation.purpose, reservation.bytes + bytes),
            number: state.next_ticket,
        };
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
        let budget = self.reservation.budget.clone();
        let mut state = budget.0.lock();
        match state.waiters[self.reservation.purpose as usize].remove(&self.ticket) {
            Some(_) => state.grant(),
            None => self.reservation.own(self.bytes),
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

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn reads_and_large_uploads_leave_memory_to_small_requests() {
        let budget = MemoryBudget::new(1024 * MIB);
        let fill = |purpose, bytes| {
            std::iter::from_fn(|| budget.try_reserve(purpose, bytes).ok()).collect::<Vec<_>>()
        };
        let held = [
            fill(Purpose::Query, MIB),
            fill(Purpose::Stream, MIB),
            fill(Purpose::Ingest, 16 * MIB),
        ];
        assert_eq!(held.each_ref().map(Vec::len), [512, 256, 12]);
        assert_eq!(fill(Purpose::Ingest, MIB).len(), 64);
    }

    #[tokio::test(start_paused = true)]
    async fn waiter_gets_released_memory_or_is_refused() {
        let budget = MemoryBudget::new(200);
        let data = budget.try_reserve(Purpose::Query, 80).unwrap().attach([0]);
        assert!(
            budget
                .reserve(Purpose::Query, 101)
                .await
                .unwrap_err()
                .is_permanent()
        );
        assert!(!budget.is_scarce(Purpose::Query));
        let began = Instant::now();
        assert!(
            !budget
                .reserve(Purpose::Query, 30)
                .await
                .unwrap_err()
                .is_permanent()
        );
        assert!(budget.is_scarce(Purpose::Query));
        let (granted, ()) =
            tokio::join!(biased; budget.reserve(Purpose::Query, 30), async { drop(data) });
        assert_eq!(
            (granted.unwrap().bytes(), began.elapsed()),
            (30, BRIEF_WAIT)
        );
        assert_eq!(budget.used_bytes(Purpose::Query), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn cancelled_waiter_returns_what_it_was_granted() {
        let budget = MemoryBudget::new(200);
        let first = budget.try_reserve(Purpose::Query, 80).unwrap();
        let mut waiting = Box::pin(budget.reserve(Purpose::Query, 30));
        assert!(
            tokio::time::timeout(BRIEF_WAIT / 2, &mut waiting)
                .await
                .is_err()
        );
        drop(first);
        assert_eq!(budget.used_bytes(Purpose::Query), 30);
        drop(waiting);
        assert_eq!(budget.used_bytes(Purpose::Query), 0);
    }
}
