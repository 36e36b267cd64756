//! Scans that visit the texts of events one by one.

use arrow::array::{Array as _, AsArray as _, RecordBatch, StringArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::TimestampMicrosecondType;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::logical_expr::Expr;
use datafusion::prelude::{DataFrame, col};
use futures::TryStreamExt as _;
use watershed_query::analysis::source::Source;
use watershed_query::{QueryError, batch_bytes};
use watershed_schema::Column;

/// The rows of a scan are kept for a second visit while they take at most this fraction of the memory.
const KEPT_SHARE: usize = 8;

/// Runs plans over one source, and accounts for what is kept of their rows.
pub(super) struct Scans<'a> {
    pub(super) source: &'a Source,
    held: MemoryReservation,
}

/// A scan that can be visited again.
pub(super) struct Kept {
    plan: DataFrame,
    /// None if they were too many.
    rows: Option<Vec<RecordBatch>>,
    _memory: MemoryReservation,
}

/// The time and the selected texts of an event.
pub(super) struct Event<'a> {
    pub(super) at_us: i64,
    columns: &'a [(&'a StringArray, Option<&'a NullBuffer>)],
    row: usize,
}

impl<'a> Event<'a> {
    #[inline]
    pub(super) fn text(&self, place: usize) -> Option<&'a str> {
        let (texts, nulls) = self.columns[place];
        nulls
            .is_none_or(|nulls| nulls.is_valid(self.row))
            .then(|| texts.value(self.row))
    }

    pub(super) fn texts<const N: usize>(&self) -> [Option<&'a str>; N] {
        std::array::from_fn(|place| self.text(place))
    }
}

impl<'a> Scans<'a> {
    pub(super) fn new(source: &'a Source) -> Self {
        let held =
            MemoryConsumer::new("answer").register(&source.session.runtime_env().memory_pool);
        Self { source, held }
    }

    /// Sets the bytes that are kept of all scans so far.
    pub(super) fn hold(&mut self, bytes: usize) -> Result<(), QueryError> {
        self.held
            .try_resize(bytes)
            .map_err(|error| QueryError::of(error, self.source.memory_bytes))
    }

    /// `take` returns the bytes that it has kept since the scan began.
    pub(super) async fn run(
        &mut self,
        plan: DataFrame,
        mut take: impl FnMut(&RecordBatch) -> Result<usize, QueryError> + Send,
    ) -> Result<(), QueryError> {
        let (memory_bytes, before) = (self.source.memory_bytes, self.held.size());
        let of = |error| QueryError::of(error, memory_bytes);
        let mut rows = self.source.rows(plan).await?;
        while let Some(batch) = rows.try_next().await.map_err(of)? {
            self.hold(before + take(&batch)?)?;
        }
        Ok(())
    }

    fn plan(&self, condition: Expr, texts: Vec<Expr>) -> Result<DataFrame, QueryError> {
        let texts = texts.into_iter().enumerate();
        let texts = texts.map(|(place, text)| text.alias(format!("_text{place}")));
        let columns = Vec::from_iter(std::iter::once(col(Column::Timestamp.name())).chain(texts));
        let plan = self.source.events.clone().filter(condition);
        (plan.and_then(|events| events.select(columns))).map_err(|error| QueryError::of(error, 0))
    }

    /// Whether any event meets a condition.
    pub(super) async fn has(&mut self, condition: Expr) -> Result<bool, QueryError> {
        let first = self.plan(condition, Vec::new())?.limit(0, Some(1));
        let mut count = 0;
        let take = |rows: &RecordBatch| {
            count += rows.num_rows();
            Ok(0)
        };
        self.run(first.map_err(QueryError::internal)?, take).await?;
        Ok(count > 0)
    }

    /// Visits the events that meet a condition. `take` returns the bytes that it adds.
    pub(super) async fn events(
        &mut self,
        condition: Expr,
        texts: Vec<Expr>,
        take: impl FnMut(&Event<'_>) -> usize + Send,
    ) -> Result<(), QueryError> {
        self.run(self.plan(condition, texts)?, each(take)).await
    }

    /// The same, and [`Self::again`] visits them once more.
    pub(super) async fn kept(
        &mut self,
        condition: Expr,
        texts: Vec<Expr>,
        take: impl FnMut(&Event<'_>) -> usize + Send,
    ) -> Result<Kept, QueryError> {
        let (plan, memory) = (self.plan(condition, texts)?, self.held.new_empty());
        let (mut rows, mut take) = (Some(Vec::new()), each(take));
        let bytes_max = self.source.memory_bytes / KEPT_SHARE;
        let keep = |more: &RecordBatch| {
            if let Some(all) = &mut rows {
                all.push(more.clone());
                if memory.try_grow(batch_bytes(more)).is_err() || memory.size() > bytes_max {
                    rows = None;
                    memory.free();
                }
            }
            take(more)
        };
        self.run(plan.clone(), keep).await?;
        Ok(Kept {
            plan,
            rows,
            _memory: memory,
        })
    }

    pub(super) async fn again(
        &mut self,
        kept: Kept,
        take: impl FnMut(&Event<'_>) -> usize + Send,
    ) -> Result<(), QueryError> {
        let (mut take, before) = (each(take), self.held.size());
        let Some(all) = &kept.rows else {
            return self.run(kept.plan, take).await;
        };
        watershed_memory::request::compute(|| {
            (all.iter()).try_for_each(|rows| self.hold(before + take(rows)?))
        })
    }
}

/// Shows each row to `take`, and returns the sum of its results so far.
fn each(
    mut take: impl FnMut(&Event<'_>) -> usize + Send,
) -> impl FnMut(&RecordBatch) -> Result<usize, QueryError> + Send {
    let mut bytes = 0;
    move |rows| {
        let times = rows.column(0).as_primitive::<TimestampMicrosecondType>();
        let columns = &Vec::from_iter(
            rows.columns()[1..]
                .iter()
                .map(|texts| (texts.as_string::<i32>(), texts.nulls())),
        );
        for (row, at_us) in times.values().iter().copied().enumerate() {
            bytes += take(&Event {
                at_us,
                columns,
                row,
            });
        }
        Ok(bytes)
    }
}
