//! The units that a search examines, best first: the slices of lake files, and runs of hot batches.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use arrow::array::{Array as _, AsArray as _, BooleanArray, RecordBatch, new_null_array};
use arrow::compute::filter_record_batch;
use arrow::datatypes::{SchemaRef, TimestampMicrosecondType};
use datafusion::catalog::TableProvider as _;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::logical_expr::utils::{disjunction, split_binary};
use datafusion::logical_expr::{Expr, Operator};
use futures::future::try_join_all;
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use watershed_lake::FileToRead;
use watershed_schema::{Column, Seq};

use super::candidates::Candidates;
use super::conditions::{Conditions, OnError};
use super::overlap::Overlap;
use super::shape::{Rank, Shape};
use crate::HotRange;
use crate::functions::shown::SHOWS;
use crate::hot::TIER;
use crate::progress::Planned;
use crate::scan::hot;
use crate::scan::predicates::Predicates;
use crate::session::{Executable, Planner};

/// Hot batches are combined into one source until it has this many events.
const RUN_EVENTS_MIN: u64 = 2_048;
/// Events whose batch headers are requested at once.
const HEADER_EVENTS_MAX: u64 = 1 << 17;
/// The most that is read without a way to report how far the search came.
const FEW_SOURCES: usize = 32;
const FEW_ROWS: u64 = 8 << 20;
/// After files of this size, matches are so rare that a file is examined in one step.
const SLICED_BYTES_MAX: u64 = 256 << 20;
/// The slices of a file after which a search may stop. Only so many of them count without a match.
const FLOORS: [usize; 5] = [0, 1, 4, 10, 24];
const EMPTY_FLOORS_MAX: usize = 3;

struct Source {
    /// No event in it has a greater rank.
    best_possible: Rank,
    data: Data,
}

enum Data {
    Hot(HotRange),
    Lake { table: usize, file: FileToRead },
}

impl Source {
    fn rows(&self) -> u64 {
        match &self.data {
            Data::Hot(run) => run.to.0 - run.trimmed.0,
            Data::Lake { file, .. } => file.rows,
        }
    }
}

/// The sources of one search, and the means to read them.
pub(super) struct Sources {
    pub(super) planner: Planner,
    pub(super) shape: Shape,
    sorted: Vec<Source>,
    /// The size of the files before each source, and of all.
    bytes_before: Vec<u64>,
    /// The same for their rows.
    rows_before: Vec<u64>,
    planned: Planned,
    /// Whether a condition names ids, so that nearly every source has a match.
    is_lookup: bool,
    /// The columns of the first step.
    schema: SchemaRef,
    /// The same without those of the conditions, if a scan of the lake applies all of them.
    keys: Option<SchemaRef>,
    conditions: Conditions,
    context: Arc<TaskContext>,
    hasher: RandomState,
}

impl Sources {
    pub(super) async fn list(planner: Planner, mut shape: Shape) -> Result<Self> {
        let predicates = Predicates::of(&shape.filters);
        shape.events = shape.events.select(&predicates).await.map_err(external)?;
        // Its scans are planned one by one, so their own counts would always be nearly complete.
        let progress = std::mem::take(&mut shape.events.progress);
        let (files, events) = (shape.events.take_files(), &shape.events);
        let hot = events
            .ranges
            .iter()
            .map(|range| hot_runs(&shape, &predicates, *range));
        let mut sorted: Vec<_> = try_join_all(hot).await?.into_iter().flatten().collect();
        for (table, file) in files {
            let (min_us, max_us) = file
                .statistics
                .range(Column::Timestamp)
                .unwrap_or((i64::MIN, i64::MAX));
            let best_possible = best_possible(&shape, &predicates, min_us, max_us);
            sorted.push(Source {
                best_possible,
                data: Data::Lake { table, file },
            });
        }
        sorted.sort_by_key(|source| Reverse(source.best_possible));
        let (mut bytes_before, mut rows_before) = (vec![0], vec![0]);
        for (index, source) in sorted.iter().enumerate() {
            rows_before.push(rows_before[index] + source.rows());
            bytes_before.push(match &source.data {
                Data::Hot(_) => bytes_before[index],
                Data::Lake { file, .. } => bytes_before[index] + file.size,
            });
        }

        let all = events.schema();
        let filtered = shape
            .filters
            .iter()
            .flat_map(Expr::column_refs)
            .map(|column| column.name());
        let keys = shape.group.as_deref().into_iter();
        let keys = Vec::from_iter(keys.chain([Column::Timestamp.name()]));
        let filtered = Vec::from_iter(filtered);
        let with_keys = |names: &[&str]| -> Result<SchemaRef> {
            let indices = names.iter().chain(&keys).map(|name| all.index_of(name));
            let indices = indices.collect::<Result<BTreeSet<_>, _>>()?;
            Ok(Arc::new(all.project(&Vec::from_iter(indices))?))
        };
        let schema = with_keys(&filtered)?;
        let keys = (!filtered.contains(&TIER)).then(|| with_keys(&[]));
        let keys = keys.transpose()?;
        let conditions = Conditions::new(&planner.state, &shape.filters, &schema)?;
        Ok(Self {
            context: planner.state.task_ctx(),
            keys,
            planned: progress.plan(rows_before[sorted.len()]),
            rows_before,
            hasher: RandomState::new(),
            is_lookup: predicates
                .ids
                .iter()
                .any(|(column, _)| *column != Column::Id),
            planner,
            shape,
            sorted,
            bytes_before,
            schema,
            conditions,
        })
    }

    /// Only another engine can write rows without a timestamp. They have a partition of their own,
    /// so their files have no time bounds.
    pub(super) fn may_have_null_times(&self) -> bool {
        self.sorted.iter().any(|source| match &source.data {
            Data::Lake { file, .. } => file.statistics.range(Column::Timestamp).is_none(),
            Data::Hot(_) => false,
        })
    }

    /// The best rank that this source or a later one can have; `None` after the last.
    pub(super) fn best_possible(&self, index: usize) -> Option<Rank> {
        Some(self.sorted.get(index)?.best_possible)
    }

    /// The sources from `first` on, if id filters have left few enough to read them all at once.
    pub(super) fn few_remaining(&self, first: usize) -> Option<Range<usize>> {
        let rest = &self.sorted[first..];
        let rows = rest.iter().map(Source::rows);
        (self.is_lookup && rest.len() <= FEW_SOURCES && rows.sum::<u64>() <= FEW_ROWS)
            .then_some(first..self.sorted.len())
    }

    /// Reports the progress up to and including this source.
    pub(super) fn count_examined(&self, index: usize) {
        self.planned.reach(self.rows_before[index + 1]);
    }

    pub(super) fn overlap(&self) -> Overlap<'_> {
        Overlap(self.shape.events.tables())
    }

    /// Whether these sources may be examined at once, after all earlier ones.
    pub(super) fn may_overlap(&self, indices: Range<usize>) -> bool {
        let before = |index: usize| self.bytes_before.get(index).copied();
        let Some((start, end)) = before(indices.start).zip(before(indices.end)) else {
            return false;
        };
        self.overlap().allows(indices.len(), end - start, start)
    }

    /// The size of a source's file; 0 for hot batches.
    pub(super) fn bytes(&self, index: usize) -> u64 {
        self.bytes_before[index + 1] - self.bytes_before[index]
    }

    /// A source's rows of at least this rank. Some may not satisfy the conditions.
    pub(super) async fn read(
        &self,
        index: usize,
        schema: &SchemaRef,
        to: Rank,
        conditions: &[Expr],
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let (mut ranges, mut files) = (
            Vec::new(),
            vec![Vec::new(); self.shape.events.tables().len()],
        );
        let mut filled = Vec::from_iter(0..schema.fields().len());
        let mut conditions = conditions.to_vec();
        match &self.sorted[index].data {
            Data::Hot(run) => ranges.push(*run),
            Data::Lake { table, file } => {
                files[*table].push(file.clone());
                // The statistics of a shared file must not decide which conditions are evaluated first.
                if file.owner.as_deref() == Some(self.shape.events.tenant.as_str()) {
                    conditions = conditions
                        .into_iter()
                        .map(|one| of_filled_columns(one, file))
                        .collect();
                }
                filled.retain(|index| {
                    Column::from_name(schema.field(*index).name()).is_none_or(|column| {
                        column.required() || !file.statistics.is_all_null(column)
                    })
                });
            }
        }
        let mut filters = Vec::from_iter(self.shape.at_least(to));
        filters.extend(conditions);
        let (events, predicates) = (
            self.shape.events.restricted(ranges, files),
            Predicates::of(&filters),
        );
        let (state, narrow) = (
            self.planner.state.as_ref(),
            Arc::new(schema.project(&filled)?),
        );
        let plan = events.plan(state, &narrow, &predicates, &filters).await?;
        let batches = Executable {
            plan,
            context: Arc::clone(&self.context),
        }
        .execute()?;
        let (schema, times) = (Arc::clone(schema), self.shape.times_us(to));
        Ok(batches
            .map(move |batch| with_nulls(&within(&batch?, &times)?, &filled, &schema))
            .boxed())
    }

    /// Adds a source's matches to the candidates. Returns the best one that reached the threshold.
    pub(super) async fn examine(
        &self,
        index: usize,
        candidates: &Mutex<Candidates>,
        on_error: OnError,
    ) -> Result<Option<Rank>> {
        let mut rows = self.sorted[index].rows();
        let are_rare = candidates.lock().are_rare(index, self.sorted.len());
        // To plan a scan costs more than to ask the index.
        if are_rare
            && let Data::Lake { table, file } = &self.sorted[index].data
            && let Some(words) = self.conditions.words()
        {
            let found = words.count(&self.shape.events.tables()[*table], file);
            rows = found.await.map_err(external)?;
        }
        if rows == 0 {
            return Ok(None);
        }
        let (mut best, mut below) = (None::<Rank>, None);
        for (at, floor) in self
            .floors(index, rows)
            .await?
            .into_iter()
            .chain([Rank::LAST])
            .enumerate()
        {
            if at >= EMPTY_FLOORS_MAX && best.is_none() && floor > Rank::LAST {
                continue;
            }
            let ranks = (floor, below.replace(floor));
            best = best.max(
                self.examine_ranks(index, ranks, candidates, on_error)
                    .await?,
            );
            if candidates.lock().threshold() >= Some(floor) {
                break;
            }
        }
        Ok(best)
    }

    /// The ranks at which the search in a file may stop: after its best slice, and after a few more.
    async fn floors(&self, index: usize, rows: u64) -> Result<Vec<Rank>> {
        let (shape, source) = (&self.shape, &self.sorted[index]);
        let Data::Lake { table, file } = &source.data else {
            return Ok(Vec::new());
        };
        let pinned = &shape.events.tables()[*table];
        if rows <= pinned.slice_rows_max() || self.bytes_before[index] > SLICED_BYTES_MAX {
            return Ok(Vec::new());
        }
        let slices = pinned.slices(file).await;
        let times = slices.map_err(external)?.into_iter();
        let ranks = times
            .filter_map(|slice| slice.times_us)
            .map(|(first, last)| {
                let (a, b) = (shape.rank(first), shape.rank(last));
                (a.min(b), a.max(b))
            });
        let mut ranks = Vec::from_iter(ranks.filter(|(worst, _)| *worst <= source.best_possible));
        ranks.sort_unstable_by_key(|ranks| Reverse(*ranks));
        // Row groups that overlap would be read again in each step.
        let apart = ranks.windows(2).filter(|pair| pair[0].0 > pair[1].1);
        let floors = apart.map(|pair| pair[0].0).enumerate();
        Ok(floors
            .filter_map(|(at, floor)| FLOORS.contains(&at).then_some(floor))
            .collect())
    }

    /// The same of the rows from the rank `floor` up to that of `below`, which is excluded.
    async fn examine_ranks(
        &self,
        index: usize,
        (floor, below): (Rank, Option<Rank>),
        candidates: &Mutex<Candidates>,
        on_error: OnError,
    ) -> Result<Option<Rank>> {
        let threshold = || candidates.lock().threshold().unwrap_or(floor).max(floor);
        let mut in_scan = match on_error {
            OnError::Fail => self.shape.filters.clone(),
            OnError::Match => self.conditions.comparisons.clone(),
        };
        in_scan.extend(below.map(|rank| self.shape.below(rank)));
        let is_file = matches!(self.sorted[index].data, Data::Lake { .. });
        let keys = (self.keys.as_ref()).filter(|_| is_file && on_error == OnError::Fail);
        let schema = keys.unwrap_or(&self.schema);
        let mut batches = self.read(index, schema, threshold(), &in_scan).await?;
        let mut best = None;
        while let Some(batch) = batches.try_next().await? {
            let mut batch = within(&batch, &self.shape.times_us(threshold()))?;
            if keys.is_none() {
                batch = self.conditions.matches(&batch, on_error)?;
            }
            let times = batch[Column::Timestamp.name()].as_primitive::<TimestampMicrosecondType>();
            let groups = self
                .shape
                .group
                .as_ref()
                .and_then(|name| batch.column_by_name(name));
            let groups = groups.map(|groups| groups.as_string::<i32>());
            let mut candidates = candidates.lock();
            for step in 0..times.len() {
                // Rows are often in time order; starting at the better end rejects the rest cheaply.
                let row = if self.shape.is_descending {
                    times.len() - 1 - step
                } else {
                    step
                };
                let rank = self.shape.rank(times.value(row));
                let group = groups.map(|groups| groups.is_valid(row).then(|| groups.value(row)));
                candidates.add(rank, group.map(|group| self.hasher.hash_one(group)));
                best = best.max(Some(rank));
            }
        }
        Ok(best)
    }
}

/// Free text without its tests of the columns that a file lacks. Each takes time to plan for every file.
fn of_filled_columns(condition: Expr, file: &FileToRead) -> Expr {
    let is_absent = |test: &&Expr| match test {
        Expr::ScalarFunction(call) if call.name() == SHOWS => (call.args.first())
            .and_then(|text| Column::from_name(&text.try_as_col()?.name))
            .is_some_and(|column| !column.required() && file.statistics.is_all_null(column)),
        _ => false,
    };
    let any = split_binary(&condition, Operator::Or).into_iter();
    disjunction(any.filter(|test| !is_absent(test)).cloned()).unwrap_or(condition)
}

fn within(batch: &RecordBatch, times_us: &RangeInclusive<i64>) -> Result<RecordBatch> {
    let times = batch[Column::Timestamp.name()].as_primitive::<TimestampMicrosecondType>();
    let needed = BooleanArray::from_unary(times, |time| times_us.contains(&time));
    Ok(filter_record_batch(batch, &needed)?)
}

/// Puts a batch's columns at the indices `filled` of the schema; the others are null.
fn with_nulls(batch: &RecordBatch, filled: &[usize], schema: &SchemaRef) -> Result<RecordBatch> {
    let mut nulls = BTreeMap::new();
    let columns = schema.fields().iter().enumerate().map(|(index, field)| {
        Arc::clone(match filled.binary_search(&index) {
            Ok(position) => batch.column(position),
            Err(_) => nulls
                .entry(field.data_type())
                .or_insert_with_key(|kind| new_null_array(kind, batch.num_rows())),
        })
    });
    Ok(RecordBatch::try_new(Arc::clone(schema), columns.collect())?)
}

fn best_possible(shape: &Shape, predicates: &Predicates, min_us: i64, max_us: i64) -> Rank {
    shape.rank(if shape.is_descending {
        predicates
            .to_us
            .map_or(max_us, |to| max_us.min(to.saturating_sub(1)))
    } else {
        predicates.from_us.map_or(min_us, |from| min_us.max(from))
    })
}

async fn hot_runs(shape: &Shape, predicates: &Predicates, range: HotRange) -> Result<Vec<Source>> {
    let (mut runs, mut run_events) = (Vec::new(), 0);
    let mut request = hot::request(&shape.events.tenant, predicates, &range);
    while request.from_seq < range.to {
        request.to_seq_exclusive = range.to.min(Seq(request.from_seq.0 + HEADER_EVENTS_MAX));
        for batch in shape
            .events
            .hot
            .time_bounds(range.shard, &request)
            .await
            .map_err(external)?
        {
            let from = batch.seqs.start.max(request.from_seq);
            let to = batch.seqs.end.min(request.to_seq_exclusive);
            let best = best_possible(shape, predicates, batch.min_us, batch.max_us);
            match runs.last_mut() {
                Some(Source {
                    best_possible,
                    data: Data::Hot(run),
                }) if run_events < RUN_EVENTS_MIN => {
                    (*best_possible, run.to) = (best.max(*best_possible), to);
                }
                _ => {
                    runs.push(Source {
                        best_possible: best,
                        data: Data::Hot(HotRange {
                            trimmed: from,
                            to,
                            ..range
                        }),
                    });
                    run_events = 0;
                }
            }
            run_events += to.0 - from.0;
        }
        request.from_seq = request.to_seq_exclusive;
    }
    Ok(runs)
}

fn external(error: impl std::error::Error + Send + Sync + 'static) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}
