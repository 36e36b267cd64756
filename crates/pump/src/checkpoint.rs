//! Decides where a slot resumes, and whether changes are missing before that.
//!
//! The node has a checkpoint, and the slot is never confirmed beyond it. So a slot that is beyond it
//! was made or advanced by another program, and a server whose log ends before it has lost commits.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};

use watershed_sources::cdc::checkpoint::{Checkpoint, Position, REQUEST_CHANGES_MAX, Resumption};

use crate::Lsn;

pub(crate) fn random_name() -> String {
    format!("{:016x}", RandomState::new().hash_one(()))
}

/// The state of the server at a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Found {
    /// The slot's confirmed position.
    pub(crate) confirmed: Lsn,
    pub(crate) is_new: bool,
    pub(crate) timeline: u32,
    /// The position up to which the server has the log of the checkpoint's timeline.
    pub(crate) end: Lsn,
    pub(crate) time_us: i64,
}

/// The start of a stream.
#[derive(Debug)]
pub(crate) struct Start {
    /// The stream begins at its `confirmed`, and the changes up to its `stored` are skipped.
    pub(crate) checkpoint: Checkpoint,
    /// The later changes that are stored too.
    pub(crate) stored: BTreeSet<Position>,
    /// The reason why changes are missing.
    pub(crate) gap: Option<String>,
}

impl Start {
    pub(crate) fn new(known: Resumption, found: Found) -> Self {
        let new_stream = |from: Lsn, gap| Self {
            checkpoint: Checkpoint {
                stream: random_name(),
                timeline: found.timeline,
                confirmed: from.0,
                time_us: found.is_new.then_some(found.time_us),
                ..Checkpoint::default()
            },
            stored: BTreeSet::new(),
            gap,
        };
        let Some(mut checkpoint) = known.checkpoint else {
            return new_stream(found.confirmed, None);
        };
        let (mut stored, reached) = (BTreeSet::from_iter(known.stored), Lsn(checkpoint.confirmed));
        let newest = stored.iter().fold(checkpoint.stored, |a, b| a.max(*b));
        let (from, has_diverged) = (reached.min(found.end), newest.commit >= found.end.0);
        if found.is_new || found.confirmed > from {
            let how = if found.is_new {
                "is new"
            } else {
                "was replaced or advanced"
            };
            let reason = format!(
                "the slot {how}: changes from {from} to {} are missing",
                found.confirmed
            );
            return new_stream(found.confirmed, Some(reason));
        } else if has_diverged {
            let reason = format!(
                "the server has lost its log from {} on, as after a fail-over: the stored changes up to {} did not last",
                found.end,
                Lsn(newest.commit)
            );
            // A server with another history, or an earlier state of the same, has other changes there.
            let has_forked = found.timeline > checkpoint.timeline;
            return new_stream(
                if has_forked {
                    found.end
                } else {
                    found.confirmed
                },
                Some(reason),
            );
        }
        if stored.len() > REQUEST_CHANGES_MAX {
            checkpoint.stored = stored
                .pop_first()
                .unwrap_or_default()
                .max(checkpoint.stored);
        }
        (checkpoint.confirmed, checkpoint.timeline) = (from.0, found.timeline);
        Self {
            checkpoint,
            stored,
            gap: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(commit: u64, lsn: u64) -> Position {
        Position {
            commit,
            lsn,
            ordinal: 0,
        }
    }

    /// The checkpoint is at 100, after a change that was committed at 90.
    fn start(stored: Vec<Position>, confirmed: u64, timeline: u32, end: u64) -> Start {
        let checkpoint = Checkpoint {
            stream: "old".to_owned(),
            timeline: 1,
            confirmed: 100,
            stored: at(90, 80),
            ..Checkpoint::default()
        };
        let known = Resumption {
            checkpoint: Some(checkpoint),
            stored,
            keep_columns: None,
        };
        let (confirmed, end) = (Lsn(confirmed), Lsn(end));
        Start::new(
            known,
            Found {
                confirmed,
                is_new: false,
                timeline,
                end,
                time_us: 0,
            },
        )
    }

    #[test]
    fn gap_is_found_exactly_if_the_log_and_the_events_differ() {
        for (case, stored, confirmed, timeline, end, from, has_gap) in [
            ("a restart", vec![], 100, 1, 200, 100, false),
            (
                "a crash of the server",
                vec![at(150, 140)],
                50,
                1,
                200,
                100,
                false,
            ),
            ("another reader", vec![], 101, 1, 200, 101, true),
            (
                "a standby that had all",
                vec![at(150, 140)],
                50,
                2,
                160,
                100,
                false,
            ),
            ("one that lacks no change", vec![], 50, 2, 95, 95, false),
            (
                "one that lacks a change",
                vec![at(150, 140)],
                50,
                2,
                150,
                150,
                true,
            ),
            ("a later slot on it", vec![], 98, 2, 95, 98, true),
            ("an older copy of the server", vec![], 50, 1, 85, 50, true),
        ] {
            let start = start(stored, confirmed, timeline, end);
            let found = (start.checkpoint.confirmed, start.gap.is_some());
            assert_eq!(found, (from, has_gap), "{case}");
            assert_eq!(start.checkpoint.stream != "old", has_gap, "{case}");
        }
    }

    #[test]
    fn only_changes_before_the_last_request_are_skipped_unseen() {
        let every_other = |count| Vec::from_iter((1..=count).map(|lsn| at(150, 2 * lsn)));
        assert_eq!(
            start(every_other(10_000), 50, 1, 200).checkpoint.stored,
            at(90, 80)
        );
        assert_eq!(
            start(every_other(10_001), 50, 1, 200).checkpoint.stored,
            at(150, 2)
        );
    }
}
