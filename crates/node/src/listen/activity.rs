//! The state of one connection, from which the registry decides when to close it.

use std::time::Duration;

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use watershed_memory::{Purpose, STALLED_AFTER};

/// A connection that is closing gets this long without traffic, and this long in total.
const CLOSING_SILENCE: Duration = Duration::from_secs(2);
const CLOSING_MAX: Duration = Duration::from_secs(30);

pub(super) struct Activity {
    pub(super) state: Mutex<State>,
    /// Wakes the futures of the connection's task when `closing_since` or `is_closed` is set.
    pub(super) changed: Notify,
    /// Wakes the task that waits on the socket, which is another one after an upgrade.
    pub(super) socket_waker: AtomicWaker,
}

pub(super) struct State {
    /// Requests whose response has not ended.
    pub(super) requests: usize,
    pub(super) requests_total: u64,
    pub(super) idle_since: Instant,
    pub(super) last_traffic: Instant,
    /// Set while the handshake or the headers of a request are incomplete.
    pub(super) head_since: Option<Instant>,
    /// Set while the socket takes no more bytes.
    pub(super) blocked_since: Option<Instant>,
    pub(super) closing_since: Option<Instant>,
    /// Responses that wait for the client to read.
    pub(super) unread: Vec<Unread>,
    pub(super) is_websocket: bool,
    pub(super) is_postgres: bool,
    /// Whether the last request failed, so that the client may still be sending its body.
    pub(super) was_refused: bool,
    pub(super) is_closed: bool,
}

pub(super) struct Unread {
    pub(super) request: u64,
    pub(super) purpose: Purpose,
    pub(super) since: Instant,
}

impl Activity {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        let state = State {
            requests: 0,
            requests_total: 0,
            idle_since: now,
            last_traffic: now,
            head_since: Some(now),
            blocked_since: None,
            closing_since: None,
            unread: Vec::new(),
            is_websocket: false,
            is_postgres: false,
            was_refused: false,
            is_closed: false,
        };
        Self {
            state: Mutex::new(state),
            changed: Notify::new(),
            socket_waker: AtomicWaker::new(),
        }
    }

    /// Lets requests in progress finish and accepts no further ones.
    pub(super) fn close_gracefully(&self) {
        let mut state = self.state.lock();
        if state.closing_since.is_none() {
            state.last_traffic = Instant::now();
            state.closing_since = Some(state.last_traffic);
            self.notify();
        }
    }

    pub(super) fn close(&self) {
        self.state.lock().is_closed = true;
        self.notify();
        self.socket_waker.wake();
    }

    /// Wakes all futures that wait, or else the next one.
    fn notify(&self) {
        self.changed.notify_waiters();
        self.changed.notify_one();
    }

    pub(super) async fn wait_until(&self, condition: impl Fn(&State) -> bool) {
        loop {
            let changed = self.changed.notified();
            if condition(&self.state.lock()) {
                return;
            }
            changed.await;
        }
    }
}

impl State {
    pub(super) fn is_idle(&self) -> bool {
        self.requests == 0 && !self.is_websocket
    }

    /// Whether the client has stopped reading output of a kind for which `matters` is true.
    pub(super) fn is_stalled(&self, now: Instant, matters: impl Fn(Purpose) -> bool) -> bool {
        let is_old = |since: Instant| now - since >= STALLED_AFTER;
        let of_socket = if self.is_websocket {
            Purpose::Stream
        } else {
            Purpose::Connection
        };
        let is_needed = matters(of_socket) || self.is_postgres && matters(Purpose::Query);
        (self.blocked_since.is_some_and(is_old) && is_needed)
            || self
                .unread
                .iter()
                .any(|unread| is_old(unread.since) && matters(unread.purpose))
    }

    /// Whether the client has had its time to complete a graceful close.
    pub(super) fn is_done_closing(&self, now: Instant, is_stopping: bool) -> bool {
        let limit = if is_stopping {
            CLOSING_SILENCE
        } else {
            CLOSING_MAX
        };
        self.requests == 0
            && self.closing_since.is_some_and(|since| {
                now - self.last_traffic >= CLOSING_SILENCE
                    || now - since.max(self.idle_since) >= limit
            })
    }
}
