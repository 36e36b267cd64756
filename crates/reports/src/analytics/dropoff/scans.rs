//! Scans that visit the texts of events one by one.

use arrow::array::{Array as _, AsArray as _, RecordBatch, StringArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::TimestampMicrosecondType;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::logical_expr::Expr;
use datafusion::prelude::{DataFrame, col};
use futures::TryStreamExt as _;
use watershed_query::QueryError;
use watershed_query::analysis::source::Source;
use watershed_schema::Column;

/// Runs plans over one source, and accounts for what is kept of their rows.
pub(super) struct Scans<'a> {
    pub(super) source: &'a Source,
    held: MemoryReservation,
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
    async fn run(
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

    /// Visits the events that meet a condition. `take` returns the bytes that it adds.
    pub(super) async fn events(
        &mut self,
        condition: Expr,
        texts: Vec<Expr>,
        mut take: impl FnMut(&Event<'_>) -> usize + Send,
    ) -> Result<(), QueryError> {
        let texts = texts.into_iter().enumerate();
        let texts = texts.map(|(place, text)| text.alias(format!("_text{place}")));
        let columns = Vec::from_iter(std::iter::once(col(Column::Timestamp.name())).chain(texts));
        let plan = self.source.events.clone().filter(condition);
        let plan = plan.and_then(|events| events.select(columns));
        let mut bytes = 0;
        let take = |rows: &RecordBatch| {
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
        };
        self.run(plan.map_err(|error| QueryError::of(error, 0))?, take)
            .await
    }
}
