//! Reads the series of a selector.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array as _, RecordBatch};
use arrow::datatypes::Float64Type;
use datafusion::execution::memory_pool::MemoryReservation;
use foldhash::fast::RandomState;
use futures::FutureExt as _;
use parking_lot::Mutex;
use watershed_promql::{Labels, Matcher, NAME, Samples, Selector, Series};
use watershed_schema::Column;
use watershed_series::{Merger, Point, Points, TARGET_INFO, is_selected};

use super::columns::{Texts, numbers, times, value};
use super::index::Part;
use super::reader::{Reader, Wanted};
use super::spans;
use crate::QueryError;
use crate::runtime::BATCH_ROWS_MAX;

/// The distance between the samples of `target_info`, in seconds.
const TARGET_STEP_S: u32 = 60;
/// The rows of a batch of histograms.
const DISTRIBUTION_BATCH_ROWS: usize = 1024;

/// The metric that matchers name, if they name one.
pub(super) fn name_in(matchers: &[Matcher]) -> &str {
    let of_name = matchers.iter().filter(|matcher| matcher.name() == NAME);
    of_name
        .filter_map(Matcher::equals)
        .next()
        .unwrap_or_default()
}

pub(super) fn may_select_target(matchers: &[Matcher]) -> bool {
    (matchers.iter()).all(|matcher| matcher.name() != NAME || matcher.matches(TARGET_INFO))
}

/// The series of a selector, and warnings. `held` grows by their memory. `step_ms` is the query's.
pub(super) async fn series(
    reader: &Arc<Reader>,
    selector: &Selector,
    step_ms: i64,
    held: &MemoryReservation,
) -> Result<(Vec<Series>, BTreeSet<String>), QueryError> {
    let (before, name) = (held.size(), name_in(&selector.matchers));
    let mut collected = Collected::default();
    let mut take = |batch: &RecordBatch, pieces: &[(&Wanted, Range<usize>)]| {
        collected.take(selector, batch, pieces)?;
        reader.allow_series(collected.points.len(), name)?;
        reader.resize(held, before + collected.bytes)
    };
    reader.scan(selector, columns, &mut take).await?;
    let mut merger = Merger::default();
    // Stored series of the same name count the same spans.
    if collected.points.is_empty() {
        collected.points = spans::points(reader, selector, step_ms, held, &mut merger).await?;
    }
    for points in collected.points {
        points.finish(&selector.matchers, &mut merger);
        reader.allow_series(merger.count(), name)?;
    }
    if may_select_target(&selector.matchers) {
        targets(reader, selector, held, &mut merger).await?;
        reader.allow_series(merger.count(), name)?;
    }
    Ok(merger.finish())
}

fn columns(wanted: &[Wanted], selector: &Selector) -> (Vec<Column>, usize) {
    let mut columns = vec![Column::Timestamp, Column::MetricValue];
    let stored = || wanted.iter().map(|one| &one.series.value);
    let has_distribution = stored().any(|stored| stored.needs_distribution(&selector.matchers));
    if has_distribution || stored().any(|stored| !stored.is_single()) {
        columns.extend([Column::MetricCount, Column::MetricSum]);
    }
    if !has_distribution {
        return (columns, BATCH_ROWS_MAX);
    }
    columns.extend([Column::MetricBuckets, Column::MetricQuantiles]);
    (columns, DISTRIBUTION_BATCH_ROWS)
}

/// The points of stored series.
#[derive(Default)]
struct Collected {
    positions: HashMap<u128, usize, RandomState>,
    points: Vec<Points>,
    bytes: usize,
}

impl Collected {
    fn take(
        &mut self,
        selector: &Selector,
        batch: &RecordBatch,
        pieces: &[(&Wanted, Range<usize>)],
    ) -> Result<(), QueryError> {
        let (times, values) = (
            times(batch)?,
            numbers::<Float64Type>(batch, Column::MetricValue)?,
        );
        let rich = match values.null_count() {
            0 => None,
            _ => Some((
                numbers::<Float64Type>(batch, Column::MetricCount)?,
                numbers::<Float64Type>(batch, Column::MetricSum)?,
                Texts::all(batch, [Column::MetricBuckets, Column::MetricQuantiles])?,
            )),
        };
        let ms = |us: &i64| us.div_euclid(1000);
        let is_in_range = |ms: &i64| (selector.from_ms..=selector.to_ms).contains(ms);
        for (wanted, rows) in pieces {
            let position = *self.positions.entry(wanted.series.key).or_insert_with(|| {
                self.points
                    .push(Points::new(Arc::clone(&wanted.series.value)));
                self.bytes +=
                    self.points[self.points.len() - 1].bytes() + wanted.series.value.bytes;
                self.points.len() - 1
            });
            let points = &mut self.points[position];
            let (before, of_rows) = (points.bytes(), &times.values()[rows.clone()]);
            let in_range =
                (rows.clone().zip(of_rows.iter().map(ms))).filter(|(_, ms)| is_in_range(ms));
            match &rich {
                _ if wanted.run.is_stale => in_range.for_each(|(_, ms)| points.push_stale(ms)),
                None if wanted.series.value.is_single() => {
                    // Most runs are sorted, so only their ends are outside the range.
                    let first = of_rows
                        .iter()
                        .position(|us| is_in_range(&ms(us)))
                        .unwrap_or(of_rows.len());
                    let end = of_rows
                        .iter()
                        .rposition(|us| is_in_range(&ms(us)))
                        .map_or(first, |last| last + 1);
                    points.extend(
                        of_rows[first..end].iter().map(ms),
                        &values.values()[rows.clone()][first..end],
                    );
                }
                None => in_range.for_each(|(_, time_ms)| {
                    points.push(&Point {
                        time_ms,
                        ..Point::default()
                    });
                }),
                Some((counts, sums, [buckets, quantiles])) => {
                    in_range.for_each(|(row, time_ms)| {
                        points.push(&Point {
                            time_ms,
                            value: value(&values, row),
                            count: value(counts, row),
                            sum: value(sums, row),
                            distribution: buckets.get(row).or_else(|| quantiles.get(row)),
                        });
                    });
                }
            }
            self.bytes += points.bytes() - before;
        }
        Ok(())
    }
}

/// Adds `target_info`: for each resource, a sample every minute while it sends any metric.
async fn targets(
    reader: &Reader,
    selector: &Selector,
    held: &MemoryReservation,
    merger: &mut Merger,
) -> Result<(), QueryError> {
    let range_ms = (selector.from_ms, selector.to_ms);
    let found = Mutex::new(HashMap::<Labels, BTreeSet<(u32, u32)>>::new());
    let take = |part: &Part| {
        let selected = |known: &super::index::Known| {
            known
                .value
                .target
                .clone()
                .filter(|labels| is_selected(labels, &selector.matchers))
        };
        let targets = Vec::from_iter(part.series.iter().map(selected));
        let (mut found, mut bytes) = (found.lock(), held.size());
        for run in part
            .runs
            .iter()
            .filter(|run| !run.is_stale && run.overlaps(range_ms))
        {
            if let Some(labels) = &targets[usize::from(run.series)] {
                let minutes = (run.seconds.0 / TARGET_STEP_S, run.seconds.1 / TARGET_STEP_S);
                bytes += 32 * usize::from(found.entry(labels.clone()).or_default().insert(minutes));
            }
        }
        reader.resize(held, bytes)
    };
    let take = &take;
    let visit = |source| async move { reader.each_summary(&source, take).await }.boxed();
    reader.each_source(range_ms, &visit).await?;
    let step_ms = i64::from(TARGET_STEP_S) * 1000;
    for (labels, spans) in Vec::from_iter(found.into_inner()) {
        let mut times = Vec::<i64>::new();
        for (first, last) in spans {
            let after = times
                .last()
                .map_or(selector.from_ms / step_ms, |ms| ms / step_ms + 1);
            let minutes = after.max(first.into())..=(selector.to_ms / step_ms).min(last.into());
            let count = usize::try_from(minutes.end() + 1 - minutes.start()).unwrap_or_default();
            reader.resize(held, held.size() + 16 * count)?;
            times.extend(minutes.map(|minute| minute * step_ms));
        }
        let floats = Samples {
            values: vec![1.0; times.len()],
            times: times.into(),
        };
        merger.add(
            Series {
                labels,
                floats,
                ..Series::default()
            },
            0,
            &Samples::default(),
        );
    }
    Ok(())
}
