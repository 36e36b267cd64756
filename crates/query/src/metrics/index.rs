//! The index of a source, built when a query first needs it: the rows of each metric, and for a
//! part of these the rows of each series. It assumes no order; sorted rows only make it small.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use arrow::datatypes::{Float64Type, Int64Type};
use datafusion::execution::memory_pool::MemoryReservation;
use futures::TryStreamExt as _;
use watershed_schema::{Column, EventType};
use watershed_series::{Describer, Metric, NameColumns, SeriesColumns, Stored, is_stale};
use xxhash_rust::xxh3::{xxh3_128, xxh3_128_with_seed};

use super::columns::{Texts, numbers, times, value};
use super::reader::Reader;
use super::source::{Source, add_rows};
use crate::QueryError;
use crate::runtime::BATCH_ROWS_MAX;
use crate::series_cache::Cached;

/// The rows of a part. It limits the memory for a metric with any number of series.
const PART_ROWS: usize = 1 << 15;
/// The rows of a run. A query reads whole runs.
const RUN_ROWS: u16 = 256;
/// The rows of a batch of labels and resources.
pub(super) const WIDE_BATCH_ROWS: usize = 256;
/// OTLP's flag for a point without a value.
const NO_RECORDED_VALUE: i64 = 1;
const NAME_COLUMNS: [Column; 5] = [
    Column::EventType,
    Column::EventSource,
    Column::MetricName,
    Column::MetricUnit,
    Column::MetricType,
];
const SERIES_COLUMNS: [Column; 7] = [
    Column::MetricSeries,
    Column::Labels,
    Column::Context,
    Column::Data,
    Column::ServiceName,
    Column::MetricBuckets,
    Column::MetricQuantiles,
];

/// The rows of a metric in a source.
pub(super) struct Group {
    pub(super) metric: Arc<Metric>,
    /// At most [`PART_ROWS`] each.
    pub(super) parts: Vec<Vec<Range<usize>>>,
    rows: usize,
}

pub(super) type Known = Arc<Cached<Arc<Stored>>>;

/// The series in a part of a metric's rows.
#[derive(Default)]
pub(super) struct Part {
    pub(super) series: Vec<Known>,
    /// In the order of the rows.
    pub(super) runs: Vec<Run>,
}

/// Consecutive rows of one series.
#[derive(Clone, Copy)]
pub(super) struct Run {
    start: u32,
    count: u16,
    /// The position in [`Part::series`].
    pub(super) series: u16,
    /// Whether the rows end the series.
    pub(super) is_stale: bool,
    /// The bounds of their times in seconds, limited to the years 1970 to 2106.
    pub(super) seconds: (u32, u32),
}

fn seconds(ms: i64) -> u32 {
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

impl Group {
    fn add(&mut self, mut rows: Range<usize>) {
        while !rows.is_empty() {
            let count = rows.len().min(PART_ROWS - self.rows % PART_ROWS);
            self.parts.resize_with(self.rows / PART_ROWS + 1, Vec::new);
            add_rows(
                &mut self.parts[self.rows / PART_ROWS],
                rows.start..rows.start + count,
            );
            self.rows += count;
            rows.start += count;
        }
    }
}

/// A row of a part that is being indexed.
#[derive(Clone, Copy)]
struct Entry {
    row: usize,
    second: Option<u32>,
    /// The position of its series; `None` while that is unknown, and for a row without a sample.
    series: Option<u16>,
    is_stale: bool,
}

/// The series of a part that is being indexed.
#[derive(Default)]
struct Found {
    positions: HashMap<u128, u16>,
    /// `None` until one of its rows has been described.
    series: Vec<Option<Known>>,
}

impl Found {
    /// The position of a series, and whether it has not been seen before and is not in the cache.
    fn position(&mut self, reader: &Reader, key: u128) -> (u16, bool) {
        let mut is_new = false;
        let position = self.positions.entry(key).or_insert_with(|| {
            let known = reader.cached(key);
            is_new = known.is_none();
            self.series.push(known);
            u16::try_from(self.series.len() - 1).expect("invariant: a part has fewer rows")
        });
        (*position, is_new)
    }
}

impl Reader {
    /// The metrics of a source.
    pub(super) async fn groups(
        &self,
        source: &Source,
    ) -> Result<Arc<Cached<Vec<Group>>>, QueryError> {
        if let Some(groups) = self.cached(source.key()) {
            return Ok(groups);
        }
        let (held, mut bytes) = (self.hold("the names of metrics"), 0);
        let (mut groups, mut positions) = (Vec::<Group>::new(), HashMap::new());
        let own = source.rows(&self.events.tenant).await?;
        let mut rows = own.clone().into_iter();
        let mut batches = source.read(own, &NAME_COLUMNS, BATCH_ROWS_MAX).await?;
        let mut next = 0..0;
        while let Some(batch) = batches.try_next().await? {
            let (columns, mut at) = (Texts::all(&batch, NAME_COLUMNS)?, 0);
            while at < batch.num_rows() {
                if next.is_empty() {
                    next = rows
                        .next()
                        .ok_or_else(|| QueryError::internal("too many rows were read"))?;
                }
                // The name changes most often, so it limits the search in the other columns.
                let end = columns[2].run_end(at, batch.num_rows().min(at + next.len()));
                let end = [0, 1, 3, 4]
                    .into_iter()
                    .fold(end, |end, other| columns[other].run_end(at, end));
                let texts = columns.each_ref().map(|texts| texts.text(at));
                let [event_type, source, name, unit, kind] = texts;
                if event_type == EventType::Metric.as_str() && !name.is_empty() {
                    let key = texts.iter().fold(0_u128, |key, text| {
                        key.rotate_left(7) ^ xxh3_128(text.as_bytes())
                    });
                    let position = *positions.entry(key).or_insert_with(|| {
                        let metric = Arc::new(Metric::new(NameColumns {
                            source,
                            name,
                            unit,
                            kind,
                        }));
                        bytes += metric.bytes() + 3 * size_of::<Group>();
                        groups.push(Group {
                            metric,
                            parts: Vec::new(),
                            rows: 0,
                        });
                        groups.len() - 1
                    });
                    groups[position].add(next.start..next.start + end - at);
                    bytes += 2 * size_of::<Range<usize>>();
                }
                next.start += end - at;
                at = end;
            }
            self.resize(&held, bytes)?;
        }
        Ok(self.cache(source.key(), groups, bytes))
    }

    /// The series in one part of a group's rows.
    pub(super) async fn part(
        &self,
        source: &Source,
        metric: &Arc<Metric>,
        rows: &[Range<usize>],
    ) -> Result<Arc<Cached<Part>>, QueryError> {
        let first = rows.first().map_or(0, |rows| rows.start as u64);
        let key = xxh3_128_with_seed(&source.key().to_le_bytes(), first);
        if let Some(part) = self.cached(key) {
            return Ok(part);
        }
        let (held, mut found) = (self.hold("the series of a metric"), Found::default());
        let count: usize = rows.iter().map(Range::len).sum();
        self.resize(&held, 2 * count * size_of::<Entry>())?;
        let (mut entries, unknown) = self.entries(source, rows, &mut found).await?;
        self.describe(source, metric, (&mut entries, &unknown), &mut found, &held)
            .await?;
        let series: Option<Vec<Known>> = found.series.into_iter().collect();
        let series = series.ok_or_else(|| QueryError::internal("too few rows were read"))?;
        let runs = runs(&entries)?;
        let bytes = size_of_val(&series[..]) + size_of_val(&runs[..]);
        Ok(self.cache(key, Part { series, runs }, bytes))
    }

    /// Reads the times and `metric_series`. Also returns the entries whose labels must be read.
    async fn entries(
        &self,
        source: &Source,
        rows: &[Range<usize>],
        found: &mut Found,
    ) -> Result<(Vec<Entry>, Vec<usize>), QueryError> {
        let columns = [Column::MetricSeries, Column::Timestamp, Column::MetricFlags];
        let mut batches = source.read(rows.to_vec(), &columns, BATCH_ROWS_MAX).await?;
        let (mut entries, mut unknown) = (Vec::new(), Vec::new());
        let mut rows = rows.iter().cloned().flatten();
        while let Some(batch) = batches.try_next().await? {
            let (keys, times) = (Texts::of(&batch, Column::MetricSeries)?, times(&batch)?);
            let flags = numbers::<Int64Type>(&batch, Column::MetricFlags)?;
            let (mut series, mut end) = (None, 0);
            for (at, row) in (0..batch.num_rows()).zip(&mut rows) {
                let mut is_new = false;
                if at == end {
                    end = keys.run_end(at, batch.num_rows());
                    let known = keys
                        .get(at)
                        .map(|key| found.position(self, xxh3_128(key.as_bytes())));
                    (series, is_new) = (
                        known.map(|known| known.0),
                        known.is_some_and(|known| known.1),
                    );
                }
                if is_new || series.is_none() {
                    unknown.push(entries.len());
                }
                let second = value(&times, at).map(|us| seconds(us / 1000));
                let is_stale =
                    value(&flags, at).is_some_and(|flags| flags & NO_RECORDED_VALUE != 0);
                entries.push(Entry {
                    row,
                    second,
                    series,
                    is_stale,
                });
            }
        }
        Ok((entries, unknown))
    }

    /// Reads the labels of new series, and of all rows without `metric_series`.
    async fn describe(
        &self,
        source: &Source,
        metric: &Arc<Metric>,
        (entries, unknown): (&mut [Entry], &[usize]),
        found: &mut Found,
        held: &MemoryReservation,
    ) -> Result<(), QueryError> {
        let mut rows = Vec::new();
        for row in unknown.iter().map(|at| entries[*at].row) {
            add_rows(&mut rows, row..row + 1);
        }
        let columns = [&SERIES_COLUMNS[..], &[Column::MetricValue]].concat();
        let mut batches = source.read(rows, &columns, WIDE_BATCH_ROWS).await?;
        let mut describer = Describer::new(&self.settings().resource_labels);
        let (mut unknown, mut identity, mut bytes) = (unknown.iter(), Vec::new(), held.size());
        while let Some(batch) = batches.try_next().await? {
            let [keys, labels, context, data, service, buckets, quantiles] =
                Texts::all(&batch, SERIES_COLUMNS)?;
            let values = numbers::<Float64Type>(&batch, Column::MetricValue)?;
            for (at, position) in (0..batch.num_rows()).zip(&mut unknown) {
                let row = SeriesColumns {
                    labels: labels.text(at),
                    context: context.text(at),
                    data: data.text(at),
                    service: service.text(at),
                    distribution: buckets.get(at).unwrap_or_else(|| quantiles.text(at)),
                };
                let entry = &mut entries[*position];
                identity.clear();
                match keys.get(at) {
                    Some(key) => identity.extend_from_slice(key.as_bytes()),
                    None => {
                        entry.is_stale = is_stale(row.data);
                        if !entry.is_stale
                            && row.distribution.is_empty()
                            && value(&values, at).is_none()
                        {
                            continue;
                        }
                        row.write_identity(metric, &mut identity);
                    }
                }
                let key = xxh3_128(&identity);
                let (series, _) = found.position(self, key);
                entry.series = Some(series);
                found.series[usize::from(series)].get_or_insert_with(|| {
                    let stored = describer.describe(metric, &row);
                    let size = stored.bytes;
                    bytes += 2 * size;
                    self.cache(key, Arc::new(stored), size)
                });
            }
            self.resize(held, bytes)?;
        }
        Ok(())
    }
}

fn runs(entries: &[Entry]) -> Result<Vec<Run>, QueryError> {
    let mut runs = Vec::<Run>::new();
    for entry in entries {
        let Some((series, second)) = entry.series.zip(entry.second) else {
            continue;
        };
        match runs.last_mut() {
            Some(run)
                if (run.series, run.is_stale, run.rows().end)
                    == (series, entry.is_stale, entry.row)
                    && run.count < RUN_ROWS =>
            {
                run.count += 1;
                run.seconds = (run.seconds.0.min(second), run.seconds.1.max(second));
            }
            _ => runs.push(Run {
                start: u32::try_from(entry.row).map_err(QueryError::internal)?,
                count: 1,
                series,
                is_stale: entry.is_stale,
                seconds: (second, second),
            }),
        }
    }
    runs.shrink_to_fit();
    Ok(runs)
}
