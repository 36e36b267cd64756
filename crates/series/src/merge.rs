//! Joins the pieces that have the same labels into series with one sample for each time.
//!
//! Of samples with equal times, deltas are added. Otherwise the largest is kept, so that the result
//! does not depend on the order of reading.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use foldhash::fast::RandomState;
use watershed_promql::{Histogram, Labels, NAME, STALE_BITS, Samples, Series};

/// The most warnings that are kept.
const WARNINGS_MAX: usize = 10;

/// Series in the making.
#[derive(Debug, Default)]
pub struct Merger {
    positions: HashMap<Labels, usize, RandomState>,
    /// The pieces of each series, with their senders.
    series: Vec<Vec<(Series, u64)>>,
    warnings: BTreeSet<String>,
}

impl Merger {
    /// The number of series.
    #[must_use]
    pub fn count(&self) -> usize {
        self.series.len()
    }

    /// Adds samples in any order, and markers that end the series.
    pub fn add(&mut self, piece: Series, sender: u64, stale: &Samples<f64>) {
        let ended = (!stale.times.is_empty()).then(|| Series {
            labels: piece.labels.clone(),
            floats: stale.clone(),
            histograms: Samples::default(),
            is_delta: piece.is_delta,
        });
        for piece in [piece].into_iter().chain(ended) {
            if piece.floats.times.is_empty() && piece.histograms.times.is_empty() {
                continue;
            }
            let position = self.positions.entry(piece.labels.clone());
            let position = *position.or_insert(self.series.len());
            self.series.resize_with(self.positions.len(), Vec::new);
            self.series[position].push((piece, sender));
        }
    }

    pub(crate) fn count_unreadable(&mut self, name: &str, points: u64) {
        if points > 0 {
            self.warn(format!(
                "{name}: points were left out because their buckets or quantiles are not valid"
            ));
        }
    }

    /// Adds a warning to the response.
    pub fn warn(&mut self, warning: String) {
        if self.warnings.len() < WARNINGS_MAX {
            self.warnings.insert(warning);
        }
    }

    /// The series, ordered by their labels, and the warnings.
    #[must_use]
    pub fn finish(mut self) -> (Vec<Series>, BTreeSet<String>) {
        let pieces = std::mem::take(&mut self.series).into_iter();
        let mut series = Vec::from_iter(pieces.filter_map(|pieces| self.join(pieces)));
        series.sort_unstable_by(|a, b| a.labels.cmp(&b.labels));
        (series, self.warnings)
    }

    fn join(&mut self, mut pieces: Vec<(Series, u64)>) -> Option<Series> {
        let is_ready = |series: &Series| {
            let (floats, histograms) = (&series.floats.times, &series.histograms.times);
            (floats.is_empty() || histograms.is_empty())
                && [floats, histograms]
                    .iter()
                    .all(|times| times.is_sorted_by(|a, b| a < b))
        };
        if matches!(&pieces[..], [(only, _)] if is_ready(only)) {
            return pieces.pop().map(|(only, _)| only);
        }
        let labels = pieces.first()?.0.labels.clone();
        let name = labels.get(NAME);
        if overlap(&pieces) {
            self.warn(format!(
                "{name}: several senders have the same labels, so their points are mixed; give each a service.instance.id, or add a resource attribute to the setting promql.resource_labels"
            ));
        }
        let is_delta = pieces.iter().all(|(piece, _)| piece.is_delta);
        if !is_delta && pieces.iter().any(|(piece, _)| piece.is_delta) {
            self.warn(format!("{name}: the range has delta and cumulative points, and only the cumulative ones were used"));
            pieces.retain(|(piece, _)| !piece.is_delta);
        }
        let (mut floats, mut histograms) = (Vec::new(), Vec::new());
        for (piece, _) in pieces {
            floats.extend(piece.floats.times.iter().copied().zip(piece.floats.values));
            histograms.extend(
                piece
                    .histograms
                    .times
                    .iter()
                    .copied()
                    .zip(piece.histograms.values),
            );
        }
        let histograms = distinct(histograms, |kept: &mut Histogram, other| {
            if is_delta && kept.try_add(other) {
                return;
            }
            if other
                .count
                .total_cmp(&kept.count)
                .then(other.sum.total_cmp(&kept.sum))
                .is_gt()
            {
                std::mem::swap(kept, other);
            }
        });
        floats.retain(|(time, _)| histograms.times.binary_search(time).is_err());
        let floats = distinct(floats, |kept: &mut f64, other| {
            *kept = match (kept.to_bits(), other.to_bits()) {
                (_, STALE_BITS) => *kept,
                (STALE_BITS, _) => *other,
                _ if is_delta => *kept + *other,
                _ => kept.max(*other),
            }
        });
        Some(Series {
            labels,
            floats,
            histograms,
            is_delta,
        })
    }
}

/// Whether cumulative pieces of different senders cover a common time.
fn overlap(pieces: &[(Series, u64)]) -> bool {
    if pieces
        .iter()
        .all(|(piece, sender)| piece.is_delta || *sender == pieces[0].1)
    {
        return false;
    }
    let span = |(piece, sender): &(Series, u64)| {
        let times = || {
            piece
                .floats
                .times
                .iter()
                .chain(&*piece.histograms.times)
                .copied()
        };
        (times().min(), times().max(), *sender)
    };
    let mut spans = Vec::from_iter(pieces.iter().map(span));
    spans.sort_unstable();
    (spans.windows(2)).any(|pair| pair[0].2 != pair[1].2 && pair[1].0 <= pair[0].1)
}

fn distinct<T>(mut samples: Vec<(i64, T)>, join: impl Fn(&mut T, &mut T)) -> Samples<T> {
    samples.sort_by_key(|(time, _)| *time);
    samples.dedup_by(|other, kept| {
        let is_same_time = other.0 == kept.0;
        if is_same_time {
            join(&mut kept.1, &mut other.1);
        }
        is_same_time
    });
    Samples {
        times: Arc::from_iter(samples.iter().map(|(time, _)| *time)),
        values: samples.into_iter().map(|(_, value)| value).collect(),
    }
}
