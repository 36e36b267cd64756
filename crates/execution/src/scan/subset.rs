//! A part of the events that is found by its place in the files. `docs/internals/decisions/samples.md` gives the reasons.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use parking_lot::Mutex;
use watershed_schema::{Column, Row, Seq, Value};
use xxhash_rust::xxh3::xxh3_64;

/// The events that the scans of a statement are restricted to.
#[derive(Debug)]
pub enum Subset {
    /// Each event with the same chance, in this number of runs of adjacent rows.
    Sample { size: SampleSize, runs: usize },
    /// The events of these traces within their times, and perhaps at other times.
    Traces(Vec<TracePart>),
    /// The events at these times in microseconds, and others.
    Times(Vec<i64>),
}

/// The size of a sample.
#[derive(Debug)]
pub enum SampleSize {
    Share(f64),
    /// This many rows of the files that the conditions select. The scan sets their share.
    Rows(u64, Mutex<f64>),
}

/// A trace between two times, both inclusive.
#[derive(Debug)]
pub struct TracePart {
    pub id: String,
    pub from_us: i64,
    pub to_us: i64,
}

/// Rows of a file in ascending order, numbered through all of its row groups.
pub(super) type FileRows = Vec<Range<usize>>;

/// A subset in one snapshot.
#[derive(Debug, PartialEq, Eq)]
pub struct Chosen {
    /// By path.
    pub(super) files: BTreeMap<String, FileRows>,
    pub(super) hot: HotRows,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum HotRows {
    /// The hash is that of the trace, or else of the position. A run would have only one sender.
    HashAtMost(u64),
    Traces(BTreeSet<String>),
}

impl Subset {
    /// The chance of an event to be in a sample that has been read.
    #[must_use]
    pub fn share(&self) -> f64 {
        match self {
            Self::Sample {
                size: SampleSize::Share(share),
                ..
            } => *share,
            Self::Sample {
                size: SampleSize::Rows(_, share),
                ..
            } => *share.lock(),
            Self::Traces(_) | Self::Times(_) => 1.0,
        }
    }
}

impl HotRows {
    pub(super) fn has(&self, seq: Seq, row: &Row<'_>) -> bool {
        let trace = row
            .get(Column::TraceId)
            .ok()
            .flatten()
            .and_then(Value::as_str);
        match self {
            Self::HashAtMost(last) => {
                xxh3_64(trace.map_or(&seq.0.to_le_bytes()[..], str::as_bytes)) <= *last
            }
            Self::Traces(ids) => trace.is_some_and(|id| ids.contains(id)),
        }
    }
}

/// `wanted` of `total` positions: a run in each of `runs` equal parts. It starts anywhere and wraps
/// around, so that no position is preferred and no rhythm of the data is followed.
#[must_use]
pub fn runs(total: usize, wanted: usize, runs: usize) -> FileRows {
    let mut all = Vec::new();
    for run in 0..runs {
        let part = |whole: usize| whole * run / runs..whole * (run + 1) / runs;
        let (within, length) = (part(total), part(wanted).len().min(part(total).len()));
        let offset = xxh3_64(&(run as u64).to_le_bytes()) % within.len().max(1) as u64;
        let start = within.start + usize::try_from(offset).unwrap_or_default();
        let end = within.end.min(start + length);
        all.extend([
            within.start..within.start + length - (end - start),
            start..end,
        ]);
    }
    all.retain(|run| !run.is_empty());
    all
}

/// The part of ascending ranges that is within another one.
pub(super) fn within(
    all: &[Range<usize>],
    part: Range<usize>,
) -> impl Iterator<Item = Range<usize>> {
    let Range { start, end } = part;
    let rest = all[all.partition_point(|one| one.end <= start)..].iter();
    rest.take_while(move |one| one.start < end)
        .map(move |one| one.start.max(start)..one.end.min(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_are_even_and_distinct() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2_000 {
            let (total, count) = (random.usize(..5_000), random.usize(1..100));
            let wanted = random.usize(..=total);
            let all = runs(total, wanted, count);
            assert!(all.windows(2).all(|pair| pair[0].end <= pair[1].start));
            let before = |end| within(&all, 0..end).map(|run| run.len()).sum::<usize>();
            assert_eq!(before(total), before(usize::MAX));
            assert!(wanted + count > total || before(total) == wanted);
            assert!(
                wanted + count > total
                    || before(total / 2).abs_diff(wanted / 2) <= wanted / count + 2
            );
        }
    }
}
