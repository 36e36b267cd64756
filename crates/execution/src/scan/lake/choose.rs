//! Finds the rows of a [`Subset`] in the files of a scan.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use arrow::array::AsArray as _;
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::parquet::file::metadata::ParquetMetaData;
use datafusion::parquet::file::page_index::column_index::ColumnIndexMetaData;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use watershed_schema::{Column, TenantId};

use super::tenant_file::{TenantFile, row_groups};
use super::tenant_rows::{add, page_starts};
use crate::QueryError;
use crate::runtime::{BATCH_ROWS_MAX, check_cancelled};
use crate::scan::predicates::Predicates;
use crate::scan::subset::{Chosen, FileRows, HotRows, SampleSize, Subset, TracePart, runs, within};

/// The files whose requests overlap.
const FILES_AT_ONCE: usize = 16;
const ALL_TIME: Times = (i64::MIN, i64::MAX);

/// The first and the last microsecond.
type Times = (i64, i64);

/// `None` if the subset has all events.
pub(crate) async fn rows(
    subset: &Subset,
    mut files: Vec<TenantFile>,
    tenant: &TenantId,
    predicates: &Predicates,
) -> Result<Option<Chosen>, QueryError> {
    // Even steps through this order are even for each type of event, and in time.
    files.sort_by_cached_key(|TenantFile { file, .. }| {
        let kind = file
            .statistics
            .only_value(Column::EventType)
            .map(str::to_owned);
        (kind, file.statistics.times_us(), file.path.clone())
    });
    let (rows, hot) = match subset {
        Subset::Sample { size, runs } => {
            let all = of_each(&files, &|file| in_range(file, tenant, predicates).boxed()).await?;
            let Some(sample) = sample(all, size, *runs) else {
                return Ok(None);
            };
            sample
        }
        Subset::Traces(all) => {
            let traces = &Traces::of(all);
            let rows = of_each(&files, &|file| traces.rows(file, tenant).boxed()).await?;
            (
                rows,
                HotRows::Traces(all.iter().map(|one| one.id.clone()).collect()),
            )
        }
        Subset::Times(all) => {
            let has = &|(first, last): Times| all.iter().any(|at| (first..=last).contains(at));
            let rows = of_each(&files, &|file| in_slices(file, tenant, has).boxed()).await?;
            (rows, HotRows::HashAtMost(u64::MAX))
        }
    };
    let paths = files.into_iter().map(|one| one.file.path);
    let files = BTreeMap::from_iter(paths.zip(rows).filter(|(_, rows)| !rows.is_empty()));
    Ok(Some(Chosen { files, hot }))
}

type Finding<'a> = BoxFuture<'a, Result<FileRows, QueryError>>;

fn of_each<'a>(
    files: &'a [TenantFile],
    find: &(dyn Fn(&'a TenantFile) -> Finding<'a> + Sync),
) -> BoxFuture<'a, Result<Vec<FileRows>, QueryError>> {
    let all = stream::iter(Vec::from_iter(files.iter().map(find)));
    all.buffered(FILES_AT_ONCE).try_collect().boxed()
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the share is between 0 and 1"
)]
fn sample(
    mut files: Vec<FileRows>,
    size: &SampleSize,
    count: usize,
) -> Option<(Vec<FileRows>, HotRows)> {
    let total: usize = files.iter().flatten().map(Range::len).sum();
    let share = match size {
        SampleSize::Share(share) => *share,
        SampleSize::Rows(rows, found) => {
            let share = (*rows as f64 / total as f64).min(1.0);
            *found.lock() = share;
            share
        }
    };
    let (runs, mut before) = (
        runs(total, (total as f64 * share).round() as usize, count),
        0,
    );
    for rows in &mut files {
        for range in std::mem::take(rows) {
            let row = |position: usize| position - before + range.start;
            let own = within(&runs, before..before + range.len());
            rows.extend(own.map(|run| row(run.start)..row(run.end)));
            before += range.len();
        }
    }
    (share < 1.0).then_some((files, HotRows::HashAtMost((u64::MAX as f64 * share) as u64)))
}

fn times_of(file: &TenantFile) -> Times {
    file.file.statistics.times_us().unwrap_or(ALL_TIME)
}

/// The tenant's rows in the slices of a range. A file of its own within the range is not opened.
async fn in_range(
    file: &TenantFile,
    tenant: &TenantId,
    predicates: &Predicates,
) -> Result<FileRows, QueryError> {
    let (from, to) = (
        predicates.from_us.unwrap_or(i64::MIN),
        predicates.to_us.unwrap_or(i64::MAX),
    );
    match times_of(file) {
        (first, last) if from <= first && last < to => file.rows(tenant).await,
        _ => in_slices(file, tenant, &|(first, last)| from <= last && first < to).await,
    }
}

async fn in_slices(
    file: &TenantFile,
    tenant: &TenantId,
    is_wanted: &(dyn Fn(Times) -> bool + Sync),
) -> Result<FileRows, QueryError> {
    if !is_wanted(times_of(file)) {
        return Ok(Vec::new());
    }
    let (slices, own) = (slices(file).await?, file.rows(tenant).await?);
    let wanted = slices.into_iter().filter(|(_, times)| is_wanted(*times));
    Ok(wanted.flat_map(|(rows, _)| within(&own, rows)).collect())
}

/// The rows and the times of each row group.
async fn slices(
    TenantFile { pinned, file, .. }: &TenantFile,
) -> Result<Vec<(Range<usize>, Times)>, QueryError> {
    let footer = pinned.scan_footer(&file.path, file.size).await?;
    // Row groups that are out of order are one slice.
    let slices = pinned.slices(file).await?.into_iter().cycle();
    let times = slices.map(|slice| slice.times_us.unwrap_or(ALL_TIME));
    Ok(row_groups(&footer).into_iter().zip(times).collect())
}

struct Traces<'a> {
    by_start: Vec<&'a TracePart>,
    longest_us: i64,
}

impl<'a> Traces<'a> {
    fn of(all: &'a [TracePart]) -> Self {
        let mut by_start = Vec::from_iter(all);
        by_start.sort_by_key(|one| one.from_us);
        let lengths = all.iter().map(|one| one.to_us.saturating_sub(one.from_us));
        Self {
            by_start,
            longest_us: lengths.max().unwrap_or_default(),
        }
    }

    fn ids(&self, (first, last): Times) -> BTreeSet<&'a [u8]> {
        let start = (self.by_start)
            .partition_point(|one| one.from_us < first.saturating_sub(self.longest_us));
        let near = self.by_start[start..]
            .iter()
            .copied()
            .take_while(|one| one.from_us <= last);
        near.filter(|one| first <= one.to_us)
            .map(|one| one.id.as_bytes())
            .collect()
    }

    /// Reads the ids of the pages whose bounds have a trace of their slice's time.
    async fn rows(&self, file: &TenantFile, tenant: &TenantId) -> Result<FileRows, QueryError> {
        let (ids, mut possible, mut found) = (self.ids(times_of(file)), Vec::new(), Vec::new());
        if ids.is_empty() {
            return Ok(found);
        }
        let footer = file
            .pinned
            .scan_footer(&file.file.path, file.file.size)
            .await?;
        let own = file.rows(tenant).await?;
        for (group, (rows, times)) in slices(file).await?.into_iter().enumerate() {
            let ids = self.ids(times);
            if !ids.is_empty() {
                let pages =
                    pages_with(&footer, group, &rows, &ids).unwrap_or_else(|| Vec::from([rows]));
                possible.extend(pages.into_iter().flat_map(|page| within(&own, page)));
            }
        }
        let mut batches = file
            .read(possible.clone(), &[Column::TraceId], BATCH_ROWS_MAX)
            .await?;
        let mut numbers = possible.into_iter().flatten();
        while let Some(batch) = batches.try_next().await? {
            check_cancelled().map_err(|error| QueryError::of(error, 0))?;
            let Some(texts) = batch.columns().first() else {
                break;
            };
            let texts = cast(texts, &DataType::Utf8).map_err(QueryError::internal)?;
            let (mut last, mut is_wanted) = (None, false);
            for (id, row) in texts.as_string::<i32>().iter().zip(&mut numbers) {
                if id != last {
                    (last, is_wanted) = (id, id.is_some_and(|id| ids.contains(id.as_bytes())));
                }
                if is_wanted {
                    add(&mut found, row..row + 1);
                }
            }
        }
        Ok(found)
    }
}

/// `None` without a usable page index.
fn pages_with(
    footer: &ParquetMetaData,
    group: usize,
    rows: &Range<usize>,
    ids: &BTreeSet<&[u8]>,
) -> Option<FileRows> {
    let mut leaves = footer.file_metadata().schema_descr().columns().iter();
    let leaf = leaves.position(|leaf| leaf.name() == Column::TraceId.name())?;
    let ColumnIndexMetaData::BYTE_ARRAY(bounds) = footer.column_index()?.get(group)?.get(leaf)?
    else {
        return None;
    };
    let starts = page_starts(footer, group, leaf, rows.len())?;
    let ids = Vec::from_iter(ids.iter().copied());
    let has_id = |page: &usize| {
        let bounds = bounds.min_value(*page).zip(bounds.max_value(*page));
        bounds.is_some_and(|(min, max)| {
            ids.get(ids.partition_point(|id| *id < min))
                .is_some_and(|id| *id <= max)
        })
    };
    let pages = (0..starts.len() - 1).filter(has_id);
    (bounds.num_pages() + 1 == starts.len() as u64).then(|| {
        pages
            .map(|page| rows.start + starts[page]..rows.start + starts[page + 1])
            .collect()
    })
}
