//! Polls a future again at once if it has woken itself.
//!
//! hyper does that for each request body. Tokio would queue the task and wake an idle thread for it,
//! which finds nothing to do.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::FutureExt as _;
use futures::task::AtomicWaker;

/// After so many polls, other tasks get their turn.
const POLLS_MAX: usize = 3;
const POLLING: u8 = 1;
const WOKEN: u8 = 2;

#[derive(Default)]
struct Relay {
    state: AtomicU8,
    task: AtomicWaker,
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        if self.state.fetch_or(WOKEN, Ordering::AcqRel) & POLLING == 0 {
            self.task.wake();
        }
    }
}

pub(super) fn repolled<F: Future + Unpin>(mut future: F) -> impl Future<Output = F::Output> {
    let relay = Arc::new(Relay::default());
    let waker = Waker::from(Arc::clone(&relay));
    poll_fn(move |context| {
        relay.task.register(context.waker());
        for _ in 0..POLLS_MAX {
            relay.state.swap(POLLING, Ordering::AcqRel);
            let polled = future.poll_unpin(&mut Context::from_waker(&waker));
            if polled.is_ready() || relay.state.swap(0, Ordering::AcqRel) & WOKEN == 0 {
                return polled;
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The polls of a future that wakes itself so often, and whether its task is woken then and by a later wake.
    fn run(wakes: usize) -> (usize, [bool; 2]) {
        let (task, later, mut polls) = (Arc::new(Relay::default()), AtomicWaker::new(), 0);
        let future = repolled(poll_fn(|context| {
            polls += 1;
            later.register(context.waker());
            if polls <= wakes {
                context.waker().wake_by_ref();
            }
            Poll::<()>::Pending
        }));
        let waker = Waker::from(Arc::clone(&task));
        let polled = Box::pin(future).poll_unpin(&mut Context::from_waker(&waker));
        assert!(polled.is_pending());
        let is_woken = || task.state.swap(0, Ordering::AcqRel) == WOKEN;
        let at_once = is_woken();
        later.wake();
        (polls, [at_once, is_woken()])
    }

    #[test]
    fn task_is_woken_from_outside_or_to_let_others_run() {
        assert_eq!(run(0), (1, [false, true]));
        assert_eq!(run(1), (2, [false, true]));
        assert_eq!(run(100), (POLLS_MAX, [true, true]));
    }
}
