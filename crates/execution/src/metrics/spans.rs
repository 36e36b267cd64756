//! Runs the statements of the metrics that are computed from spans, and makes delta series of them.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::execution::memory_pool::MemoryReservation;
use foldhash::fast::RandomState;
use futures::{StreamExt as _, TryStreamExt as _};
use watershed_promql::{Labels, Matcher, NAME, Selector};
use watershed_schema::{Column, EventType};
use watershed_series::{Merger, Metadata, Metric, NameColumns, Points, Stored};
use watershed_traces::map::Sample;
use watershed_traces::series::{BOUNDS_S, FAMILIES, Family, KINDS, Observed, Subject};
use watershed_traces::{Scope, Table};

use super::columns::Texts;
use super::reader::Reader;
use super::source::{Source, TIME_MS_MAX};
use crate::QueryError;
use crate::runtime::BATCH_ROWS_MAX;

/// The shortest and the longest time between two samples.
const STEP_MS_MIN: i64 = 1_000;
const STEP_MS_MAX: i64 = 60_000;
/// The time before a range in which the callers of its spans are looked for.
const CALLER_US: i64 = 60_000_000;
/// The memory for what is made of a span of the service map, and for a series.
const ROW_BYTES: usize = 400;

fn metric(family: &Family) -> Metric {
    let kind = if family.is_histogram {
        "histogram"
    } else {
        "counter"
    };
    Metric::new(NameColumns {
        name: family.name,
        kind,
        ..NameColumns::default()
    })
}

/// The families that the matchers select by a name that has their prefix. A pattern such as `.+`
/// would scan all spans by accident.
fn families(matchers: &[Matcher]) -> Vec<&'static Family> {
    let is_by_prefix = |name: &str| {
        let other = name.replacen("traces", "others", 1);
        let mut of_name = matchers
            .iter()
            .filter(|matcher| matcher.name() == NAME && !matcher.is_negative());
        of_name.any(|matcher| matcher.matches(name) && !matcher.matches(&other))
    };
    let is_selected = |family: &&Family| {
        names_of(family).any(|name| is_by_prefix(&name)) && metric(family).may_match(matchers)
    };
    FAMILIES.iter().filter(is_selected).collect()
}

fn names_of(family: &Family) -> impl Iterator<Item = String> {
    let suffixes: &[&str] = if family.is_histogram {
        &["_bucket", "_count", "_sum"]
    } else {
        &[""]
    };
    suffixes
        .iter()
        .map(|suffix| format!("{}{suffix}", family.name))
}

/// The names of all computed series.
pub(super) fn names() -> impl Iterator<Item = String> {
    FAMILIES.iter().flat_map(names_of)
}

pub(super) fn metadata(selectors: &[&[Matcher]]) -> Vec<(String, Metadata)> {
    let describe = |family: &Family| {
        let metric = metric(family);
        let (name, mut metadata) = metric.metadata("", "");
        family.help.clone_into(&mut metadata.help);
        metadata.unit.extend(family.is_histogram.then_some('s'));
        (selectors.iter().any(|matchers| metric.may_match(matchers))).then_some((name, metadata))
    };
    FAMILIES.iter().filter_map(describe).collect()
}

/// Whether the tenant has spans in the files and batches of a range.
pub(super) async fn exist(reader: &Reader, range_ms: (i64, i64)) -> Result<bool, QueryError> {
    let mut sources = Source::all(&reader.events, EventType::Trace, range_ms).await?;
    while let Some(source) = sources.try_next().await? {
        let rows = source.rows(&reader.events.tenant).await?;
        let mut batches = source
            .read(rows, &[Column::EventType], BATCH_ROWS_MAX)
            .await?;
        while let Some(batch) = batches.try_next().await? {
            let types = Texts::of(&batch, Column::EventType)?;
            if (0..batch.num_rows()).any(|row| types.text(row) == EventType::Trace.as_str()) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The labels of the computed series that a selector names.
pub(super) async fn labels(
    reader: &Reader,
    selector: &Selector,
) -> Result<Vec<Labels>, QueryError> {
    let (memory, mut labels) = (reader.hold("the series of spans"), Vec::new());
    for family in families(&selector.matchers) {
        let counts = Counts::read(reader, family, selector, 2 * TIME_MS_MAX + 1, &memory).await?;
        let series = counts.series.into_values().flatten();
        labels.extend(
            series.flat_map(|(stored, _)| Vec::from_iter(stored.series(&selector.matchers))),
        );
    }
    Ok(labels)
}

/// The points of the computed series that a selector names. `held` grows by their memory.
///
/// Their distance divides the query's step and the selector's range, so windows hold whole steps.
pub(super) async fn points(
    reader: &Reader,
    selector: &Selector,
    query_step_ms: i64,
    held: &MemoryReservation,
    merger: &mut Merger,
) -> Result<Vec<Points>, QueryError> {
    let length_ms = selector
        .to_ms
        .saturating_sub(selector.from_ms)
        .saturating_add(1);
    let divides = |step_ms: &i64| {
        [STEP_MS_MAX, length_ms, query_step_ms]
            .iter()
            .all(|ms| ms % step_ms == 0)
    };
    let mut steps_ms = (1..=STEP_MS_MAX / STEP_MS_MIN)
        .rev()
        .map(|seconds| seconds * STEP_MS_MIN);
    let step_ms = steps_ms.find(divides).unwrap_or(STEP_MS_MIN);
    let mut all = Vec::new();
    for family in families(&selector.matchers) {
        let counts = Counts::read(reader, family, selector, step_ms, held).await?;
        if counts.share < 1.0 {
            merger.warn(
                "calls between services are estimated from a sample of the traces".to_owned(),
            );
        }
        let bounds = counts.bounds();
        for (stored, cells) in Vec::from_iter(counts.series.into_values().flatten()) {
            let points = points_of(stored, bounds, &cells, (selector.to_ms, step_ms));
            reader.resize(
                held,
                held.size() + points.bytes().saturating_sub(size_of_val(&cells[..])),
            )?;
            all.push(points);
        }
    }
    Ok(all)
}

fn points_of(
    stored: Stored,
    bounds: &[f64],
    cells: &[f64],
    (last_ms, step_ms): (i64, i64),
) -> Points {
    let (mut points, mut totals) = (Points::new(Arc::new(stored), None), Vec::new());
    for (back, cell) in cells.chunks_exact(bounds.len() + 2).enumerate().rev() {
        let (time_ms, mut count) = (last_ms - back as i64 * step_ms, 0.0);
        totals.clear();
        totals.extend(cell[1..].iter().map(|more| {
            count += more;
            count
        }));
        match bounds {
            [] => points.extend([time_ms].into_iter(), &[count]),
            _ => points.push_row(time_ms, bounds, &totals, count, Some(cell[0])),
        }
    }
    points
}

/// For each step from the last, the sum and then the buckets. `None` if the series is not selected.
type Cells = Option<(Stored, Vec<f64>)>;

/// Spans by series, step and bucket.
struct Counts<'a> {
    family: &'static Family,
    metric: Arc<Metric>,
    matchers: &'a [Matcher],
    steps: usize,
    series: HashMap<Vec<u8>, Cells, RandomState>,
    key: Vec<u8>,
    selected: usize,
    share: f64,
}

impl<'a> Counts<'a> {
    fn bounds(&self) -> &'static [f64] {
        if self.family.is_histogram {
            &BOUNDS_S
        } else {
            &[]
        }
    }

    async fn read(
        reader: &Reader,
        family: &'static Family,
        selector: &'a Selector,
        step_ms: i64,
        held: &MemoryReservation,
    ) -> Result<Self, QueryError> {
        let [from_ms, to_ms] =
            [selector.from_ms, selector.to_ms].map(|ms| ms.clamp(-TIME_MS_MAX, TIME_MS_MAX));
        let (from_us, to_us, step_us) = (from_ms * 1000, to_ms * 1000 + 999, step_ms * 1000);
        let mut counts = Self {
            family,
            metric: Arc::new(metric(family)),
            matchers: &selector.matchers,
            steps: usize::try_from((to_ms - from_ms) / step_ms + 1).unwrap_or_default(),
            series: HashMap::default(),
            key: Vec::new(),
            selected: 0,
            share: 1.0,
        };
        let mut result = Ok(());
        if matches!(family.subject, Subject::Operations | Subject::Requests) {
            let mut scope = Scope::of(from_us, to_us);
            let of_service = selector
                .matchers
                .iter()
                .filter(|matcher| matcher.name() == "service");
            scope.service = of_service.filter_map(Matcher::equals).take(1).collect();
            let of_kind = selector
                .matchers
                .iter()
                .filter(|one| one.name() == "span_kind");
            let kinds = KINDS.map(|kind| of_kind.clone().all(|one| one.matches(kind)));
            let mut take = |batch| {
                family.operations(&table(vec![batch])?, &scope, step_us, |one| {
                    counts.add(reader, held, &one, &mut result);
                });
                std::mem::replace(&mut result, Ok(()))
            };
            run(
                reader,
                &family.operations_sql(&scope, kinds, step_us),
                true,
                &mut take,
            )
            .await?;
        } else {
            let (scope, memory) = (
                Scope::of(from_us - CALLER_US, to_us),
                reader.hold("the spans of calls"),
            );
            let sample = Sample::of(&collect(reader, &Sample::count_sql(&scope), &memory).await?);
            let spans = collect(reader, &sample.sql(&scope), &memory).await?;
            family.calls((sample, &spans), &scope, step_us, |one| {
                counts.add(reader, held, &one, &mut result);
            });
            counts.share = sample.share();
        }
        result.map(|()| counts)
    }

    /// Does nothing after a failure.
    fn add(
        &mut self,
        reader: &Reader,
        held: &MemoryReservation,
        spans: &Observed<'_>,
        result: &mut Result<(), QueryError>,
    ) {
        let (bounds, step) = (
            self.bounds(),
            usize::try_from(spans.steps_back).unwrap_or(usize::MAX),
        );
        if result.is_err() || step >= self.steps {
            return;
        }
        let width = bounds.len() + 2;
        let count = |series: &mut Cells| {
            if let Some((_, cells)) = series {
                cells[step * width] += spans.sum_s;
                cells[step * width + 1 + spans.bucket.min(bounds.len())] += spans.count;
            }
        };
        self.key.clear();
        for (_, value) in spans.labels {
            self.key.extend_from_slice(value.as_bytes());
            self.key.push(0xff);
        }
        if let Some(series) = self.series.get_mut(&self.key) {
            return count(series);
        }
        let bytes = ROW_BYTES + 2 * self.key.len();
        let series = self.series.entry(self.key.clone()).or_insert_with(|| {
            let stored = Stored::computed(
                &self.metric,
                spans.labels.iter().copied().collect(),
                bounds.into(),
            );
            let is_selected = stored.may_match(self.matchers);
            let cells = if is_selected {
                self.steps.saturating_mul(width)
            } else {
                0
            };
            self.selected += usize::from(is_selected);
            *result = reader
                .allow_series(self.selected, self.family.name)
                .and_then(|()| {
                    reader.resize(
                        held,
                        (held.size() + bytes).saturating_add(cells.saturating_mul(8)),
                    )
                });
            (is_selected && result.is_ok()).then(|| (stored, vec![0.0; cells]))
        });
        count(series);
    }
}

fn table(batches: Vec<RecordBatch>) -> Result<Table, QueryError> {
    Table::new(batches).map_err(QueryError::internal)
}

async fn collect(
    reader: &Reader,
    sql: &str,
    held: &MemoryReservation,
) -> Result<Table, QueryError> {
    let mut batches = Vec::new();
    let mut take = |batch: RecordBatch| {
        reader.resize(held, held.size() + batch.num_rows() * ROW_BYTES)?;
        batches.push(batch);
        Ok(())
    };
    run(reader, sql, false, &mut take).await?;
    table(batches)
}

/// Runs a statement of ours over the reader's events.
async fn run(
    reader: &Reader,
    sql: &str,
    adds_up: bool,
    take: &mut (dyn FnMut(RecordBatch) -> Result<(), QueryError> + Send),
) -> Result<(), QueryError> {
    let failed = |error| QueryError::of(error, reader.backend.memory_bytes);
    let (statements, events) = (&reader.backend.statements, Arc::clone(&reader.events));
    let mut batches = statements.start(events, sql, adds_up).await?;
    while let Some(batch) = batches.next().await {
        take(batch.map_err(failed)?)?;
    }
    Ok(())
}
