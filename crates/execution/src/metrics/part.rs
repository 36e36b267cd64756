//! The series in a part of a source's rows, and the rows of each.

use std::borrow::Cow;
use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

use foldhash::fast::RandomState;
use serde::{Deserialize, Serialize};
use watershed_promql::{Label, Labels, Matcher};
use watershed_series::{LabelIndex, Stored};

use crate::series_cache::Cached;

pub(super) type Known = Arc<Cached<Arc<Stored>>>;

#[derive(Serialize, Deserialize)]
pub(super) struct Part {
    pub(super) series: Members,
    /// In the order of the rows.
    pub(super) runs: Vec<Run>,
    /// The number of consecutive pieces of rows that it describes.
    pub(super) pieces: usize,
}

/// The series of a part, by their position.
#[derive(Serialize, Deserialize)]
pub(super) enum Members {
    Indexed(Box<LabelIndex>),
    /// Hot batches and new files have few rows of each series, so they share the labels in the cache.
    #[serde(skip)]
    Shared(Vec<Known>),
}

/// Consecutive rows of one series.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Run {
    pub(super) start: u32,
    pub(super) count: u16,
    /// The position in [`Part::series`].
    pub(super) series: u16,
    /// Whether the rows end the series.
    pub(super) is_stale: bool,
    /// The bounds of their times in seconds, limited to the years 1970 to 2106.
    pub(super) seconds: (u32, u32),
    /// The start of a running total, or 0.
    pub(super) started_us: i64,
}

pub(super) fn seconds(ms: i64) -> u32 {
    u32::try_from((ms / 1000).max(0)).unwrap_or(u32::MAX)
}

impl Run {
    pub(super) fn rows(&self) -> Range<usize> {
        self.start as usize..self.start as usize + usize::from(self.count)
    }

    pub(super) fn overlaps(&self, (from_ms, to_ms): (i64, i64)) -> bool {
        seconds(from_ms) <= self.seconds.1 && self.seconds.0 <= seconds(to_ms)
    }
}

impl Part {
    /// Consecutive parts as one, which has each distinct label once.
    pub(super) fn joined(mut parts: Vec<Self>) -> Self {
        if parts.len() == 1 {
            return parts.remove(0);
        }
        let (mut all, mut runs) = (Vec::new(), Vec::new());
        for part in &parts {
            let before = u16::try_from(all.len()).expect("invariant: a part has fewer series");
            runs.extend(part.runs.iter().map(|run| Run {
                series: before + run.series,
                ..*run
            }));
            all.extend((0..part.count()).map(|at| (part.key(at), part.stored(at))));
        }
        runs.shrink_to_fit();
        let all = Vec::from_iter(all.iter().map(|(key, stored)| (*key, &**stored)));
        Self {
            series: Members::Indexed(Box::new(LabelIndex::new(&all))),
            runs,
            pieces: parts.len(),
        }
    }

    pub(super) fn count(&self) -> usize {
        match &self.series {
            Members::Indexed(index) => index.count(),
            Members::Shared(all) => all.len(),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        let of_series = match &self.series {
            Members::Indexed(index) => index.bytes(),
            Members::Shared(all) => size_of_val(&all[..]),
        };
        of_series + size_of_val(&self.runs[..])
    }

    /// The series that may have rows in the range.
    pub(super) fn within(&self, range_ms: (i64, i64)) -> Vec<usize> {
        let mut is_within = vec![false; self.count()];
        for run in self.runs.iter().filter(|run| run.overlaps(range_ms)) {
            is_within[usize::from(run.series)] = true;
        }
        (0..self.count()).filter(|at| is_within[*at]).collect()
    }

    /// Those of the series that the matchers may select.
    pub(super) fn select(&self, mut series: Vec<usize>, matchers: &[Matcher]) -> Vec<usize> {
        match &self.series {
            Members::Indexed(index) => index.select(&mut series, matchers),
            Members::Shared(all) => series.retain(|at| all[*at].value.may_match(matchers)),
        }
        series
    }

    /// Labels and series that together have the labels of the `selected` series.
    pub(super) fn distinct(
        &self,
        selected: &[usize],
        matchers: &[Matcher],
    ) -> (Vec<&Label>, Vec<&Stored>) {
        match &self.series {
            Members::Indexed(index) => index.distinct(selected, matchers),
            Members::Shared(all) => (
                Vec::new(),
                selected.iter().map(|at| &*all[*at].value).collect(),
            ),
        }
    }

    /// The distinct senders of some series that have a `target_info`, with its labels.
    pub(super) fn targets<'a>(
        &'a self,
        series: &'a [usize],
    ) -> impl Iterator<Item = (u64, &'a Labels)> {
        let mut seen = HashSet::with_hasher(RandomState::default());
        series.iter().filter_map(move |at| {
            let (sender, labels) = self.resource(*at);
            Some((sender, labels.filter(|_| seen.insert(sender))?))
        })
    }

    pub(super) fn key(&self, at: usize) -> u128 {
        match &self.series {
            Members::Indexed(index) => index.key(at),
            Members::Shared(all) => all[at].key,
        }
    }

    pub(super) fn stored(&self, at: usize) -> Cow<'_, Stored> {
        match &self.series {
            Members::Indexed(index) => Cow::Owned(index.stored(at)),
            Members::Shared(all) => Cow::Borrowed(&*all[at].value),
        }
    }

    /// The sender of a series, and the labels of its `target_info`.
    pub(super) fn resource(&self, at: usize) -> (u64, Option<&Labels>) {
        match &self.series {
            Members::Indexed(index) => index.resource(at),
            Members::Shared(all) => (all[at].value.sender, all[at].value.target.as_ref()),
        }
    }
}
