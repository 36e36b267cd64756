//! Gives ordinary writes precedence over bulk transfers: large uploads and replays of streams.
//!
//! Both run on the same threads, where fifty replays would get fifty times the CPU of one sender.
//! While the node is busy with writes, all bulk transfers therefore share one rate. Each piece gets
//! a time and holds no lock, so a client that stops reading delays no other.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use watershed_supervision::boxed;

/// A larger request body is a bulk transfer.
pub const ORDINARY_BYTES_MAX: usize = 1 << 20;
/// The unit of a bulk transfer.
pub const PIECE_BYTES: usize = 256 << 10;
/// The interval between two pieces for one core: 12.5 MiB/s.
const INTERVAL: Duration = Duration::from_millis(20);
const WAIT_MAX: Duration = Duration::from_secs(3);
/// The node is busy if a window has this many events per core in ordinary writes: 5 000 a second.
const BUSY_EVENTS: u64 = 1_250;
const WINDOW: Duration = Duration::from_millis(250);

/// A log entry costs about as much CPU as this many events.
const ENTRY_EVENTS_MIN: u64 = 10;

static WRITTEN_EVENTS: AtomicU64 = AtomicU64::new(0);

/// The events that the replicas of this process have stored, as leaders or followers. Small writes
/// count for more. Queries give way while this grows quickly.
#[must_use]
pub fn written_events() -> u64 {
    WRITTEN_EVENTS.load(Ordering::Relaxed)
}

pub(crate) fn count_entry(events: u64) {
    WRITTEN_EVENTS.fetch_add(events.max(ENTRY_EVENTS_MIN), Ordering::Relaxed);
}

/// The scheduler of this process.
pub static PRIORITY: LazyLock<Priority> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Priority::new(u32::try_from(cores).unwrap_or(u32::MAX))
});

/// Measures ordinary writes and schedules pieces.
pub struct Priority {
    cores: u32,
    state: Mutex<State>,
}

struct State {
    window_end: Instant,
    window_events: u64,
    busy_until: Instant,
    next_piece: Instant,
}

impl Priority {
    fn new(cores: u32) -> Self {
        let now = Instant::now();
        let state = State {
            window_end: now,
            window_events: 0,
            busy_until: now,
            next_piece: now,
        };
        Self {
            cores,
            state: Mutex::new(state),
        }
    }

    /// Records the events of an ordinary write.
    pub fn record_write(&self, events: u64) {
        let (now, mut state) = (Instant::now(), self.state.lock());
        if now >= state.window_end {
            (state.window_end, state.window_events) = (now + WINDOW, 0);
        }
        state.window_events += events;
        if state.window_events >= BUSY_EVENTS * u64::from(self.cores) {
            state.busy_until = now + 4 * WINDOW;
        }
    }

    /// Waits until the next piece of a bulk transfer may proceed.
    #[boxed]
    pub async fn next_piece(&self) {
        if let Some(at) = self.schedule(Instant::now()) {
            sleep_until(at).await;
        }
    }

    fn schedule(&self, now: Instant) -> Option<Instant> {
        let mut state = self.state.lock();
        // The cap keeps pieces that were scheduled and then cancelled from delaying later ones.
        let at = state.next_piece.clamp(now, now + WAIT_MAX);
        if now >= state.busy_until {
            return None;
        }
        state.next_piece = at + INTERVAL / self.cores;
        (at > now).then_some(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_are_spaced_only_while_the_node_is_busy() {
        let priority = Priority::new(2);
        let waits = |now| [(); 3].map(|()| priority.schedule(now).map(|at| (at - now).as_millis()));
        priority.record_write(100);
        assert_eq!(waits(Instant::now()), [None; 3]);
        let now = Instant::now();
        priority.record_write(2_500);
        assert_eq!(waits(now), [None, Some(10), Some(20)]);
        assert_eq!(waits(Instant::now() + 5 * WINDOW), [None; 3]);
    }
}
