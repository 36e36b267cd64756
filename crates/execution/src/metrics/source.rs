//! The places that hold a tenant's rows, files and hot batches, behind one way of reading.
//!
//! **Invariant:** every row that is read comes from [`Source::rows`], which has only the tenant's.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use watershed_schema::arrow::ColumnsBuilder;
use watershed_schema::{Column, EventBatch, EventType, Seq, ShardId, TenantId};
use xxhash_rust::xxh3::xxh3_128;

use crate::runtime::check_cancelled;
use crate::scan::events::Events;
use crate::scan::lake::tenant_file::TenantFile;
use crate::scan::predicates::Predicates;
use crate::{HotRange, QueryError, scan};

/// Keeps times in microseconds far from overflow: 9 000 years.
pub(super) const TIME_MS_MAX: i64 = 1 << 48;

pub(super) type Batches = BoxStream<'static, Result<RecordBatch, QueryError>>;

pub(super) enum Source {
    File(Box<TenantFile>),
    Batch {
        shard: ShardId,
        first: Seq,
        batch: Arc<EventBatch>,
        /// Those that the query sees in the hot tier.
        rows: Range<usize>,
    },
}

impl Source {
    /// The sources that may have events of a type in a range, roughly the oldest first.
    pub(super) async fn all(
        events: &Arc<Events>,
        kind: EventType,
        (from_ms, to_ms): (i64, i64),
    ) -> Result<BoxStream<'static, Result<Self, QueryError>>, QueryError> {
        let [from_ms, to_ms] = [from_ms, to_ms].map(|ms| ms.clamp(-TIME_MS_MAX, TIME_MS_MAX));
        let predicates = Predicates {
            from_us: Some(from_ms * 1000),
            to_us: Some((to_ms + 1) * 1000),
            event_types: vec![kind],
            ..Predicates::default()
        };
        let mut events = events.select(&predicates).await?;
        let mut files = events.take_files();
        let events = &Arc::new(events);
        files.sort_by_key(|(_, file)| file.statistics.range(Column::Timestamp));
        let hot = events
            .ranges
            .iter()
            .map(|range| batches(events, &predicates, *range));
        let (hot, events) = (
            stream::iter(Vec::from_iter(hot)).flatten(),
            Arc::clone(events),
        );
        let open = move |(table, file)| {
            Ok(Self::File(Box::new(TenantFile::new(
                &events.tables()[table],
                file,
            ))))
        };
        Ok(stream::iter(files).map(open).chain(hot).boxed())
    }

    /// The same for the same rows, and otherwise different.
    pub(super) fn key(&self) -> u128 {
        match self {
            Self::File(file) => xxh3_128(file.file.path.as_bytes()),
            Self::Batch {
                shard, first, rows, ..
            } => {
                let place = [
                    shard.0.into(),
                    first.0 + rows.start as u64,
                    rows.start as u64,
                    rows.end as u64,
                ];
                xxh3_128(place.map(u64::to_le_bytes).as_flattened())
            }
        }
    }

    /// Whether all of its rows are known to be in the range.
    pub(super) fn is_within(&self, (from_ms, to_ms): (i64, i64)) -> bool {
        let bounds = match self {
            Self::File(file) => file.file.statistics.range(Column::Timestamp),
            Self::Batch { batch, .. } => Some((
                batch.header().min_timestamp_us,
                batch.header().max_timestamp_us,
            )),
        };
        bounds.is_some_and(|(first, last)| {
            from_ms <= first.div_euclid(1000) && last.div_euclid(1000) <= to_ms
        })
    }

    /// The tenant's rows, in order.
    pub(super) async fn rows(&self, tenant: &TenantId) -> Result<Vec<Range<usize>>, QueryError> {
        match self {
            Self::File(file) => file.rows(tenant).await,
            Self::Batch { rows, .. } => Ok(Vec::from_iter([rows.clone()])),
        }
    }

    /// These rows, which must be in order.
    pub(super) async fn read(
        &self,
        rows: Vec<Range<usize>>,
        columns: &[Column],
        batch_rows: usize,
    ) -> Result<Batches, QueryError> {
        check_cancelled().map_err(QueryError::internal)?;
        match self {
            _ if rows.is_empty() => Ok(stream::empty().boxed()),
            Self::File(file) => {
                let batches = file.read(rows, columns, batch_rows).await?;
                let checked = |batch| async {
                    tokio::task::consume_budget().await;
                    check_cancelled()
                        .map(|()| batch)
                        .map_err(QueryError::internal)
                };
                Ok(batches.and_then(checked).boxed())
            }
            Self::Batch {
                shard,
                first,
                batch,
                ..
            } => {
                let mut builder = ColumnsBuilder::new(columns);
                let row = |index: usize| (*shard, Seq(first.0 + index as u64), batch.row(index));
                (builder.extend(rows.into_iter().flatten().map(row)))
                    .map_err(QueryError::internal)?;
                Ok(stream::iter([Ok(builder.finish())]).boxed())
            }
        }
    }
}

/// The batches of a range of the hot tier.
fn batches(
    events: &Events,
    predicates: &Predicates,
    range: HotRange,
) -> BoxStream<'static, Result<Source, QueryError>> {
    let request = scan::hot::request(&events.tenant, predicates, &range);
    let pages = stream::try_unfold(
        (Arc::clone(&events.hot), request),
        move |(hot, mut request)| async move {
            if request.from_seq >= range.to {
                return Ok::<_, QueryError>(None);
            }
            let page = hot.page(range.shard, &request).await?;
            let from = std::mem::replace(&mut request.from_seq, page.next);
            let sources = page.blocks.into_iter().map(move |(first, batch)| {
                let row = |seq: Seq| {
                    usize::try_from(seq.0.saturating_sub(first.0))
                        .map_or(batch.len(), |row| row.min(batch.len()))
                };
                let rows = row(from)..row(range.to);
                Ok(Source::Batch {
                    shard: range.shard,
                    first,
                    batch,
                    rows,
                })
            });
            Ok(Some((stream::iter(sources), (hot, request))))
        },
    );
    pages.try_flatten().boxed()
}

/// Adds rows to ranges that are in order.
pub(super) fn add_rows(ranges: &mut Vec<Range<usize>>, rows: Range<usize>) {
    match ranges.last_mut() {
        Some(last) if last.end == rows.start => last.end = rows.end,
        _ => ranges.push(rows),
    }
}
