//! Event time, which advances with whole requests in the order of their arrival.
//!
//! All events of a request have the same `ingested_at`, in every shard and tier. So the windows that
//! an event finds closed depend neither on the routing nor on the size of pages.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// The requests that have events in a queue, or that will close a window.
#[derive(Debug)]
pub(super) struct EventTime {
    every_us: i64,
    lateness_us: i64,
    /// Windows that begin before are closed.
    closed_us: i64,
    /// By their arrival.
    requests: BTreeMap<i64, Request>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Request {
    queued: usize,
    /// It closes the windows that begin before.
    pub(super) closes_us: i64,
    /// Whether none of its parts can be beyond the ends up to which the shards are read.
    pub(super) is_complete: bool,
}

impl EventTime {
    pub(super) fn new(every_us: i64, lateness_us: i64, closed_us: i64) -> Self {
        Self {
            every_us,
            lateness_us,
            closed_us,
            requests: BTreeMap::new(),
        }
    }

    pub(super) fn window_of(&self, at_us: i64) -> i64 {
        at_us.saturating_sub(at_us.rem_euclid(self.every_us))
    }

    /// An event was read. One from the future counts as of its arrival.
    pub(super) fn queue(&mut self, at_us: i64, arrival_us: i64, is_complete: bool) {
        let closes_us = self.window_of(at_us.min(arrival_us).saturating_sub(self.lateness_us));
        let request = self.requests.entry(arrival_us).or_insert(Request {
            queued: 0,
            closes_us,
            is_complete,
        });
        request.queued += 1;
        request.closes_us = request.closes_us.max(closes_us);
    }

    /// An event has left its queue.
    pub(super) fn take(&mut self, arrival_us: i64) {
        if let Entry::Occupied(mut request) = self.requests.entry(arrival_us) {
            request.get_mut().queued -= 1;
            if request.get().is_over(self.closed_us) {
                request.remove();
            }
        }
    }

    /// The request that closes windows before another event is taken.
    pub(super) fn due(&mut self) -> Option<Request> {
        loop {
            let first = self.requests.first_entry()?;
            if !first.get().is_over(self.closed_us) {
                return Some(*first.get()).filter(|request| request.queued == 0);
            }
            first.remove();
        }
    }

    pub(super) fn close(&mut self, until_us: i64) {
        self.closed_us = self.closed_us.max(self.window_of(until_us));
    }

    pub(super) fn complete_all(&mut self) {
        for request in self.requests.values_mut() {
            request.is_complete = true;
        }
    }
}

impl Request {
    fn is_over(&self, closed_us: i64) -> bool {
        self.queued == 0 && self.closes_us <= closed_us
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_closes_nothing_before_its_last_part_and_all_earlier_ones() {
        let mut time = EventTime::new(10, 5, i64::MIN);
        // Another request is between the parts of the first, and has an event from the future.
        for (at_us, arrival_us) in [(57, 100), (9_000, 101), (3, 100)] {
            time.queue(at_us, arrival_us, true);
        }
        for arrival_us in [100, 101, 100] {
            assert_eq!(time.due(), None);
            time.take(arrival_us);
        }
        for closes_us in [50, 90] {
            assert_eq!(time.due().unwrap().closes_us, closes_us);
            time.close(closes_us);
        }
        assert_eq!((time.due(), time.requests.len()), (None, 0));
    }
}
