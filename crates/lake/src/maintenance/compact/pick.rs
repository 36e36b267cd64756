//! The files that a round merges or settles. Pure.

use std::cmp::Reverse;

use super::CompactionLimits;
use super::files::{Versions, grade_of, is_outdated};
use super::live::LiveFile;
use super::order::INPUTS_MAX;
use super::place::Placed;
use crate::format::encoding::Grade;
use crate::partitioning::Partition;

/// A file that is longer than all others of its group together, by this factor, is left alone: else every new small file
/// would make it be written again. With it a file grows by half at least each time, so a byte is written about ten times.
const LONGEST_TO_REST_MAX: u64 = 2;
/// A file below this fraction of the target length always joins: writing it again costs less than reading it apart.
const TINY_SHARE: u64 = 512;
/// A file with fewer rows gains too little from being settled alone.
const SETTLED_ROWS_MIN: u64 = 8_192;
/// Groups of a round, for each node. Each takes several round trips to the store.
const GROUPS_MAX: usize = 64;

/// Each input of a merge holds a page of the column that is worked on, about so long, or all of the file where that is shorter.
const PAGE_BYTES: u64 = 1 << 20;

/// Files that become one.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) partition: Partition,
    pub(super) files: Vec<LiveFile>,
    pub(super) grade: Grade,
}

impl Group {
    pub(super) fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }
}

/// Picks up to a merge for each of `nodes` in each partition, those with most small files first, and
/// then single files to settle, newest first, as far as the limits go. `partitions` are ordered by time.
pub(super) fn round(
    partitions: Vec<Placed>,
    limits: &CompactionLimits,
    nodes: usize,
) -> Vec<Group> {
    let (mut merges, mut single) = (Vec::new(), Vec::new());
    for placed in partitions.into_iter().rev() {
        let (mut small, mut alone): (Vec<_>, Vec<_>) =
            (placed.files.into_iter()).partition(|file| file.bytes < limits.target_bytes / 2);
        let group = |files, grade| Group {
            partition: placed.partition.clone(),
            files,
            grade,
        };
        small.sort_by(|a, b| (a.bytes, &a.path).cmp(&(b.bytes, &b.path)));
        let mut rest = &small[..];
        for _ in 0..nodes {
            let mut files = fitting(rest, limits);
            leave_out_long(&mut files, placed.is_closed, limits);
            if files.len() < 2 {
                break;
            }
            let (waiting, mut merge) = (rest.len(), group(files, Grade::Fresh));
            if placed.is_closed || merge.bytes() >= limits.target_bytes / 2 {
                merge.grade = Grade::Settled;
            }
            rest = &rest[merge.files.len()..];
            merges.push((waiting, merge));
        }
        if rest.len() == small.len() {
            alone.extend(small);
        }
        alone.retain(|file| {
            placed.is_closed && is_worth_settling(file, limits) && !is_settled(file)
        });
        single.extend(
            alone
                .into_iter()
                .map(|file| group(vec![file], Grade::Settled)),
        );
    }
    merges.sort_by_key(|(small, _)| Reverse(*small));
    let wanted = merges.into_iter().map(|(_, merge)| merge).chain(single);
    within(wanted, limits, nodes)
}

/// Picks files that an earlier release has settled, newest first, as far as the limits go.
pub(super) fn outdated(
    partitions: Vec<Placed>,
    limits: &CompactionLimits,
    nodes: usize,
    current: Versions,
) -> Vec<Group> {
    let groups = |mut placed: Placed| {
        (placed.files).retain(|file| {
            is_outdated(&file.path, &placed.partition.event_type, current)
                && is_worth_settling(file, limits)
        });
        placed.files.into_iter().map(move |file| Group {
            partition: placed.partition.clone(),
            files: vec![file],
            grade: Grade::Settled,
        })
    };
    within(partitions.into_iter().rev().flat_map(groups), limits, nodes)
}

/// A much longer file would not be rewritten within the round's deadline.
fn is_worth_settling(file: &LiveFile, limits: &CompactionLimits) -> bool {
    file.rows >= SETTLED_ROWS_MIN && file.bytes / 2 <= limits.target_bytes
}

/// The groups that fit into a round, each whole. Settling is dearer and has a budget of its own.
fn within(
    wanted: impl Iterator<Item = Group>,
    limits: &CompactionLimits,
    nodes: usize,
) -> Vec<Group> {
    let (mut round, mut files, mut bytes, mut settled_bytes) = (Vec::new(), 0, 0, 0);
    for group in wanted {
        let is_settled = group.grade == Grade::Settled;
        let settled = if is_settled { group.bytes() } else { 0 };
        let fits = round.len() < nodes * GROUPS_MAX
            && files + group.files.len() <= limits.files_max.saturating_mul(nodes)
            && bytes + group.bytes() <= limits.bytes_max.saturating_mul(nodes as u64)
            && (!is_settled
                || settled_bytes + settled <= limits.target_bytes.saturating_mul(nodes as u64));
        if fits || round.is_empty() {
            files += group.files.len();
            bytes += group.bytes();
            settled_bytes += settled;
            round.push(group);
        }
    }
    round
}

/// The first files that one merge can take.
fn fitting(files: &[LiveFile], limits: &CompactionLimits) -> Vec<LiveFile> {
    let mut files = files[..files.len().min(limits.files_max).min(INPUTS_MAX)].to_vec();
    // With more pages than this, some would be decoded several times.
    let pages_bytes_max = limits.decoded_bytes_max as u64 / 2;
    let (mut bytes, mut pages_bytes) = (0, 0);
    files.retain(|file| {
        bytes += file.bytes;
        pages_bytes += file.bytes.min(PAGE_BYTES);
        bytes <= limits.bytes_max.min(limits.target_bytes) && pages_bytes <= pages_bytes_max
    });
    files
}

fn leave_out_long(files: &mut Vec<LiveFile>, is_closed: bool, limits: &CompactionLimits) {
    let mut rest: u64 = files.iter().map(|file| file.bytes).sum();
    while let Some(longest) = files.last() {
        rest -= longest.bytes;
        if longest.bytes <= rest * LONGEST_TO_REST_MAX
            || longest.bytes < limits.target_bytes / TINY_SHARE
            || is_closed && !is_settled(longest)
        {
            break;
        }
        files.pop();
    }
}

fn is_settled(file: &LiveFile) -> bool {
    grade_of(&file.path) == Grade::Settled
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partitioning::{Partitioning, Period};

    const LIMITS: CompactionLimits = CompactionLimits {
        target_bytes: 100,
        files_max: 8,
        bytes_max: 150,
        decoded_bytes_max: 1 << 20,
        threads: 1,
    };

    /// An open partition whose files have these lengths.
    fn open(lengths: &[u64]) -> Placed {
        let file = |bytes: &u64| LiveFile {
            path: "settled-/1-2-3-4.parquet".to_owned(),
            bytes: *bytes,
            rows: SETTLED_ROWS_MIN,
        };
        let (by, event_type) = (Partitioning::Hour, String::new());
        let period = Period { by, value: 0 };
        Placed {
            partition: Partition { period, event_type },
            is_closed: false,
            files: lengths.iter().map(file).collect(),
        }
    }

    fn closed(lengths: &[u64]) -> Placed {
        Placed {
            is_closed: true,
            ..open(lengths)
        }
    }

    fn with_settled_first(mut placed: Placed) -> Placed {
        placed.files[0].path = "data/settled-0.parquet".to_owned();
        placed
    }

    fn picked<const N: usize>(partitions: [Placed; N], limits: &CompactionLimits) -> Vec<String> {
        let text = |group: &Group| {
            let lengths = Vec::from_iter(group.files.iter().map(|file| file.bytes));
            format!("{:?} {lengths:?}", group.grade)
        };
        let round = round(partitions.into(), limits, 1);
        round.iter().map(text).collect()
    }

    #[test]
    fn files_of_one_partition_alone_and_two_at_least() {
        let found = picked([open(&[5]), open(&[7, 6, 8]), open(&[3, 3])], &LIMITS);
        assert_eq!(found, ["Fresh [6, 7, 8]", "Fresh [3, 3]"]);
    }

    #[test]
    fn a_group_fits_into_one_file_and_is_settled_if_it_fills_half() {
        let found = picked([open(&[40, 30, 31, 45])], &LIMITS);
        assert_eq!(found, ["Settled [30, 31]"]);
    }

    #[test]
    fn a_long_file_waits_until_there_is_enough_to_join_it() {
        assert_eq!(picked([open(&[40, 5, 6])], &LIMITS), ["Fresh [5, 6]"]);
        assert_eq!(picked([open(&[40, 5])], &LIMITS), [""; 0]);
        let found = picked([open(&[30, 9, 6])], &LIMITS);
        assert_eq!(found, ["Fresh [6, 9, 30]"]);
    }

    #[test]
    fn tiny_file_and_unsettled_file_of_a_closed_period_always_join() {
        let limits = CompactionLimits {
            target_bytes: 41 * TINY_SHARE,
            ..LIMITS
        };
        let found = picked([open(&[40, 1]), open(&[41, 1])], &limits);
        assert_eq!(found, ["Fresh [1, 40]"]);
        assert_eq!(picked([closed(&[40, 5])], &LIMITS), ["Settled [5, 40]"]);
        let late = with_settled_first(closed(&[40, 5]));
        assert_eq!(picked([late], &LIMITS), ["Settled [5]"]);
    }

    #[test]
    fn single_files_settle_once_after_merges_and_newest_first() {
        let partitions = [closed(&[60]), open(&[2, 2]), closed(&[61]), closed(&[30])];
        assert_eq!(
            picked(partitions, &LIMITS),
            ["Fresh [2, 2]", "Settled [30]", "Settled [61]"]
        );
        assert_eq!(picked([closed(&[200])], &LIMITS), ["Settled [200]"]);
        let mut short = closed(&[9]);
        short.files[0].rows -= 1;
        let settled = with_settled_first(closed(&[60]));
        let left = [short, settled, open(&[60]), closed(&[202])];
        assert_eq!(picked(left, &LIMITS), [""; 0]);
    }

    fn versions(series: Option<u8>) -> Versions {
        let templates = Some(crate::derived::TEMPLATE_VERSION);
        Versions {
            words: Some(1),
            series,
            templates,
        }
    }

    #[test]
    fn points_settle_again_if_their_index_is_older() {
        for (end, count) in [
            ("", 1),
            ("-t2", 1),
            ("-s1-t2", 1),
            ("-s2-t1", 0),
            ("-s3-t2", 0),
        ] {
            let mut points = closed(&[1]);
            points.partition.event_type = "metric".to_owned();
            points.files[0].path = format!("data/settled-v2-0-w1{end}.parquet");
            let picked = outdated(vec![points], &LIMITS, 1, versions(Some(2)));
            assert_eq!(picked.len(), count, "{end}");
        }
    }

    #[test]
    fn files_of_an_earlier_release_settle_again_newest_first_within_the_target() {
        let old = |bytes| with_settled_first(closed(&[bytes]));
        let (mut last, mut current) = (old(30), old(2));
        last.files[0].path = "data/settled-v2-0-t3.parquet".to_owned();
        current.files[0].path = "data/settled-v2-0-w1-t3.parquet".to_owned();
        let partitions = vec![old(50), old(40), last, closed(&[3]), current];
        let picked = outdated(partitions, &LIMITS, 1, versions(None));
        assert_eq!(Vec::from_iter(picked.iter().map(Group::bytes)), [30, 40]);
    }

    #[test]
    fn logs_settle_again_if_their_templates_are_older() {
        let current = crate::derived::TEMPLATE_VERSION;
        let [older, same, newer] = [current - 1, current, current + 1].map(|it| format!("-t{it}"));
        for (end, count) in [("", 1), (&older, 1), (&same, 0), (&newer, 0)] {
            let mut logs = closed(&[1]);
            logs.partition.event_type = "log".to_owned();
            logs.files[0].path = format!("data/settled-v2-0-w1{end}.parquet");
            let picked = outdated(vec![logs], &LIMITS, 1, versions(Some(1)));
            assert_eq!(picked.len(), count, "{end}");
        }
    }

    #[test]
    fn a_merge_has_no_more_inputs_than_their_pages_fit() {
        let lengths = |decoded_bytes_max| {
            let limits = CompactionLimits {
                target_bytes: 1 << 40,
                files_max: 100,
                bytes_max: 1 << 40,
                decoded_bytes_max,
                threads: 1,
            };
            let round = round(vec![open(&[1 << 19; 40]), open(&[3 << 20; 40])], &limits, 1);
            Vec::from_iter(round.iter().map(|group| group.files.len()))
        };
        assert_eq!(lengths(64 << 20), [32, 40]);
        assert_eq!(lengths(20 << 20), [10, 20]);
    }

    #[test]
    fn one_busy_partition_has_work_for_every_node() {
        for (nodes, expected) in [(1, &[8][..]), (3, &[8, 8, 8]), (9, &[8, 8, 8, 8, 2])] {
            let round = round(vec![open(&[10; 34])], &LIMITS, nodes);
            let lengths = Vec::from_iter(round.iter().map(|group| group.files.len()));
            assert_eq!(lengths, expected);
        }
    }

    #[test]
    fn a_round_has_limits() {
        let lengths = |files_max, bytes_max| {
            let limits = CompactionLimits {
                files_max,
                bytes_max,
                ..LIMITS
            };
            let round = round(vec![open(&[5; 6]), open(&[5; 5])], &limits, 1);
            let lengths = round.iter().map(|group| group.files.len());
            lengths.collect::<Vec<_>>()
        };
        assert_eq!(lengths(11, 55), [6, 5]);
        assert_eq!(lengths(10, 55), [6]);
        assert_eq!(lengths(11, 54), [6]);
        assert_eq!(lengths(4, 55), [4]);
        assert_eq!(lengths(1, 55), [0; 0]);
    }
}
