//! When entries were applied here: what trimming and archiving go by, and how much waits to be archived.
//!
//! Entries that come close together are one age: at full speed there are hundreds a second, and ten minutes of them are kept.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use watershed_schema::{Lsn, Seq};

/// Entries that were applied within that time share an age ...
const TOGETHER: Duration = Duration::from_millis(250);
/// ... while they are not longer than that: the size of a part of one is an estimate.
const BYTES_MAX: u64 = 1 << 20;

/// Entries of about one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Age {
    /// When the first of them was.
    applied: Instant,
    /// The last of them, and where its rows end.
    pub(crate) lsn: Lsn,
    pub(crate) tail: Seq,
    /// Their first row.
    first: Seq,
    /// Of their payloads.
    bytes: u64,
    /// Whether this is the entry of a deletion alone.
    is_erasure: bool,
}

/// Those of the log, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Ages(VecDeque<Age>);

impl Ages {
    /// One more entry was applied now.
    pub(crate) fn push(&mut self, lsn: Lsn, rows: Range<Seq>, bytes: u64) {
        let (first, tail) = (rows.start, rows.end);
        let is_together = |age: &&mut Age| {
            !age.is_erasure && age.bytes + bytes <= BYTES_MAX && age.applied.elapsed() < TOGETHER
        };
        match self.0.back_mut().filter(is_together) {
            Some(age) => {
                *age = Age {
                    lsn,
                    tail,
                    bytes: age.bytes + bytes,
                    ..*age
                }
            }
            None => self.0.push_back(Age {
                applied: Instant::now(),
                lsn,
                tail,
                first,
                bytes,
                is_erasure: false,
            }),
        }
    }

    /// The entry of a deletion was applied now.
    pub(crate) fn push_erasure(&mut self, lsn: Lsn, tail: Seq) {
        self.0.push_back(Age {
            applied: Instant::now(),
            lsn,
            tail,
            first: tail,
            bytes: 0,
            is_erasure: true,
        });
    }

    /// The last deletion that is older than `delay` and follows no event at or after `archived`.
    pub(crate) fn erasure(&self, delay: Duration, archived: Seq) -> Option<Age> {
        let is_due =
            |age: &&Age| age.is_erasure && age.tail <= archived && age.applied.elapsed() >= delay;
        self.0.iter().rfind(is_due).copied()
    }

    /// The time when the oldest entry with rows at or after `seq` was applied.
    pub(crate) fn since(&self, seq: Seq) -> Option<Instant> {
        self.0
            .iter()
            .find(|age| age.tail > seq)
            .map(|age| age.applied)
    }

    /// The bytes of the rows at or after `seq`. The rows of an age count as equal in size.
    pub(crate) fn bytes_behind(&self, seq: Seq) -> u64 {
        self.0
            .iter()
            .rev()
            .take_while(|age| age.tail > seq)
            .map(|age| {
                let rows = age.tail.0 - age.first.0;
                age.bytes * rows.min(age.tail.0 - seq.0) / rows.max(1)
            })
            .sum()
    }

    /// Forgets the entries up to and including `lsn`.
    pub(crate) fn forget(&mut self, lsn: Lsn) {
        self.0.drain(..self.0.partition_point(|age| age.lsn <= lsn));
    }

    /// The entries that are all older than `kept` and end at or before `archived`.
    pub(crate) fn expired(&self, kept: Duration, archived: Seq) -> impl Iterator<Item = Age> {
        // The last entry of an age is younger than the first.
        self.0
            .iter()
            .take_while(move |age| age.applied.elapsed() >= kept + TOGETHER && age.tail <= archived)
            .copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of three entries, the last of which would make an age too long.
    fn three() -> Ages {
        let mut ages = Ages::default();
        for (entry, bytes) in [(1, 10), (2, 20), (3, BYTES_MAX)] {
            ages.push(Lsn(entry), Seq(10 * entry - 9)..Seq(1 + 10 * entry), bytes);
        }
        ages
    }

    #[test]
    fn an_age_counts_by_the_share_of_its_rows_that_wait() {
        let ages = three();
        let waits = |seq| ages.bytes_behind(Seq(seq));
        assert_eq!(
            (waits(1), waits(11), waits(26), waits(31)),
            (BYTES_MAX + 30, BYTES_MAX + 15, BYTES_MAX / 2, 0)
        );
        assert_eq!(ages.since(Seq(31)), None);
        assert!(ages.since(Seq(1)) <= ages.since(Seq(21)));
    }

    #[test]
    fn nothing_goes_that_is_young_or_not_archived() {
        let mut ages = three();
        assert_eq!(
            ages.expired(Duration::from_secs(3_600), Seq(31)).last(),
            None
        );
        ages.0
            .iter_mut()
            .for_each(|age| age.applied -= 2 * TOGETHER);
        assert_eq!(
            ages.expired(TOGETHER, Seq(20)).last(),
            None,
            "a part of the first is not archived"
        );
        assert_eq!(
            ages.expired(2 * TOGETHER, Seq(31)).last(),
            None,
            "its last entry may be younger than its first"
        );
        assert_eq!(
            ages.expired(TOGETHER, Seq(30))
                .last()
                .map(|age| (age.lsn, age.tail)),
            Some((Lsn(2), Seq(21)))
        );
        assert_eq!(
            ages.expired(TOGETHER, Seq(31)).last().map(|age| age.lsn),
            Some(Lsn(3))
        );
    }
}
