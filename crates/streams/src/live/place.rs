//! The position of a live query in one shard, from which another node can continue it.
//!
//! Windows are not stored. A resumed query reads again from the first event of any open window.
//! Events of closed windows that were read before have been delivered or counted as late, and do
//! not count again.

use std::collections::VecDeque;
use std::ops::Range;

use watershed_schema::{Seq, ShardId};

use crate::token::{LivePlace, ShardPlace};

/// The number of windows whose first events are tracked. Resuming too early is still correct.
const WINDOWS_MAX: usize = 4_096;

#[derive(Debug)]
pub(super) struct ResumePoint {
    shard: ShardId,
    /// The events that began a window later than all before it, with that window's start.
    firsts: VecDeque<(i64, Seq)>,
    /// The read position and the closed windows at the time of the token.
    before: Seq,
    closed_before_us: i64,
}

impl ResumePoint {
    pub(super) fn new(shard: ShardId, resumed: &LivePlace) -> Self {
        let known = resumed.shards.iter().find(|place| place.shard == shard);
        Self {
            shard,
            firsts: VecDeque::new(),
            before: known.map_or(Seq(0), |place| place.read),
            closed_before_us: resumed.closed_us,
        }
    }

    /// Whether the query that gave the token had read this position.
    pub(super) fn was_read(&self, seq: Seq) -> bool {
        seq < self.before
    }

    /// Takes in the next event, of the window that starts at `start_us`. Returns whether it counts.
    pub(super) fn saw(&mut self, seq: Seq, start_us: i64) -> bool {
        let is_full = self.firsts.len() == WINDOWS_MAX;
        match self.firsts.back_mut() {
            Some((last_us, _)) if is_full || start_us <= *last_us => {
                *last_us = start_us.max(*last_us);
            }
            _ => self.firsts.push_back((start_us, seq)),
        }
        start_us >= self.closed_before_us || !self.was_read(seq)
    }

    /// The number of these positions that were not counted as lost before.
    pub(super) fn lost(&self, lost: &Range<Seq>) -> u64 {
        lost.end.0.saturating_sub(lost.start.max(self.before).0)
    }

    /// The position to resume from. Windows that begin before `closed_us` are closed.
    pub(super) fn token(&mut self, closed_us: i64, read: Seq) -> ShardPlace {
        let closed = self.firsts.partition_point(|first| first.0 < closed_us);
        self.firsts.drain(..closed);
        ShardPlace {
            shard: self.shard,
            from: self.firsts.front().map_or(read, |first| first.1),
            read: read.max(self.before),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(point: &mut ResumePoint, closed_us: i64, read: u64) -> (u64, u64) {
        let place = point.token(closed_us, Seq(read));
        (place.from.0, place.read.0)
    }

    #[test]
    fn who_resumes_reads_the_open_windows_again_and_counts_nothing_twice() {
        let mut point = ResumePoint::new(ShardId(1), &LivePlace::default());
        for (seq, start_us) in [(10, 0), (11, 100), (12, 0), (13, 200)] {
            assert!(point.saw(Seq(seq), start_us));
        }
        assert_eq!(token(&mut point, 0, 14), (10, 14), "all windows are open");
        assert_eq!(token(&mut point, 100, 14), (11, 14));

        let place = LivePlace {
            closed_us: 100,
            shards: vec![point.token(100, Seq(14))],
            ..LivePlace::default()
        };
        let mut again = ResumePoint::new(ShardId(1), &place);
        assert_eq!(token(&mut again, 100, 11), (11, 14), "not yet read again");
        assert!(again.saw(Seq(11), 100));
        assert!(!again.saw(Seq(12), 0), "of a window that was reported");
        assert!(again.saw(Seq(13), 200));
        assert!(again.saw(Seq(14), 0), "a new event may be late");
        let lost = [Seq(11)..Seq(13), Seq(12)..Seq(16)].map(|gap| again.lost(&gap));
        assert_eq!(lost, [0, 2]);
        for seq in 15..9_000 {
            again.saw(Seq(seq), seq.cast_signed() * 100);
        }
        assert_eq!(again.firsts.len(), WINDOWS_MAX);
        assert!(token(&mut again, 800_000, 9_000).0 <= 8_000);
        assert_eq!(token(&mut again, 900_000, 9_000), (9_000, 9_000));
    }
}
