//! Decides how long requests wait for others, to share a commit or a message to the leader.
//!
//! A round waits for as many requests as were open at the end of the last one. That is one for a
//! lone sender, and all of a fixed number of senders that await their answers. With independent
//! senders the number grows by those that arrive during a round, until the time limits it.
//!
//! After a pause no sender is expected: the rest of a burst would wait in vain for its first request.

use std::time::{Duration, Instant};

/// So many requests, or bytes, are worth a round of their own.
const FULL_REQUESTS: usize = 64;
const FULL_BYTES: usize = 128 << 10;
/// Rounds that end so many waits apart have a pause between them.
const PAUSE_WAITS: u32 = 3;
/// A larger batch gains little from being joined with others.
pub(crate) const SMALL_BYTES_MAX: usize = 32 << 10;

/// Whether requests of these sizes need not wait for more.
pub(crate) fn is_full(sizes: impl Iterator<Item = usize>) -> bool {
    let first = sizes.take(FULL_REQUESTS);
    let (requests, bytes) = first.fold((0, 0), |(count, sum), size| (count + 1, sum + size));
    requests == FULL_REQUESTS || bytes >= FULL_BYTES
}

pub(crate) struct Pace {
    wait_max: Duration,
    expected: usize,
    ended: Instant,
}

impl Pace {
    pub(crate) fn new(wait_max: Duration) -> Self {
        Self {
            wait_max,
            expected: 1,
            ended: Instant::now(),
        }
    }

    /// The time for which so many requests still wait, unless more arrive.
    pub(crate) fn wait(&self, now: Instant, requests: usize) -> Option<Duration> {
        let left = self.wait_max.saturating_sub(now - self.ended);
        (requests < self.expected && !left.is_zero()).then_some(left)
    }

    /// Ends a round before its answers are sent. `open` counts its requests and those that wait.
    pub(crate) fn end(&mut self, now: Instant, open: usize) {
        let apart = now - std::mem::replace(&mut self.ended, now);
        self.expected = match open <= 1 || apart / PAUSE_WAITS > self.wait_max {
            true => 1,
            false => open.max(open.midpoint(self.expected)).min(FULL_REQUESTS),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT: Duration = Duration::from_millis(10);
    const STEP: Duration = Duration::from_micros(100);
    const COMMIT_STEPS: u32 = 10;

    /// Simulates ten seconds. `arrivals` gets the step and the number of open requests. Returns the
    /// commits, the requests, and the most steps for which a commit was held back.
    fn run(mut arrivals: impl FnMut(u32, usize) -> bool) -> (usize, usize, u32) {
        let mut pace = Pace::new(WAIT);
        let start = pace.ended;
        let (mut waiting, mut committing, mut done_at) = (0, 0, 0);
        let (mut commits, mut requests, mut held, mut held_max) = (0, 0, 0, 0);
        for step in 0..100_000 {
            let now = start + STEP * step;
            if committing > 0 && step == done_at {
                pace.end(now, committing + waiting);
                (commits, requests, committing) = (commits + 1, requests + committing, 0);
            }
            waiting += usize::from(arrivals(step, waiting + committing));
            if committing == 0 && waiting > 0 {
                if pace.wait(now, waiting).is_some() {
                    held += 1;
                    held_max = held.max(held_max);
                } else {
                    (committing, waiting, done_at, held) = (waiting, 0, step + COMMIT_STEPS, 0);
                }
            }
        }
        (commits, requests, held_max)
    }

    #[test]
    fn lone_sender_never_waits() {
        assert_eq!(run(|_, open| open == 0), (9_999, 9_999, 0));
    }

    #[test]
    fn senders_that_await_answers_wait_only_for_each_other() {
        let (commits, requests, held) = run(|_, open| open < 4);
        assert_eq!((requests, held), (4 * commits - 3, 3));
    }

    #[test]
    fn sender_that_is_left_alone_waits_once() {
        let mut pace = Pace::new(WAIT);
        let now = pace.ended;
        pace.end(now, 50);
        assert_eq!(pace.wait(now, 1), Some(WAIT));
        pace.end(now + WAIT, 1);
        assert_eq!(pace.wait(now + WAIT, 1), None);
    }

    #[test]
    fn bursts_between_pauses_do_not_wait() {
        let bursts = run(|step, _| (500..503).contains(&(step % 1_000)));
        assert_eq!(bursts, (200, 300, 0));
    }

    #[test]
    fn independent_senders_share_commits_within_the_limit() {
        let mut random = fastrand::Rng::with_seed(1);
        let (commits, requests, held) = run(|_, _| random.u8(..10) == 0);
        assert!(requests > 9 * commits, "{requests} in {commits}");
        assert_eq!(STEP * held, WAIT);
    }

    #[test]
    fn many_requests_or_bytes_are_full() {
        let of = |count, size| is_full(std::iter::repeat_n(size, count));
        assert!(of(FULL_REQUESTS + 1, 1) && of(2, FULL_BYTES / 2) && !of(FULL_REQUESTS - 1, 1));
    }
}
