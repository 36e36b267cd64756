//! Live queries: aggregates over tumbling windows of event time, each sent once when it closes.
//!
//! A query is planned once, and the parts of its plan are then applied to events as they arrive.
//! DataFusion's `AggregateExec` is not used, because it cannot emit one window before its input ends.
//!
//! A window's state is one accumulator for each aggregate, DataFusion's own, over its groups: events are added to it and not
//! kept. Must not know where events come from, or what time it is.

mod compile;
mod shape;
mod window;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow::array::{AsArray as _, RecordBatch, UInt32Array};
use arrow::compute::filter_record_batch;
use arrow::datatypes::{SchemaRef, TimestampMicrosecondType};
use watershed_memory::Reservation;
use watershed_schema::{Column, Row, Seq, ShardId};

use crate::runtime::Scope;
use crate::{QueryError, condition};
use compile::internal;
use window::Window;

pub use compile::LiveQuery;

/// The closed windows whose rows are computed at once.
const TAKEN_MAX: usize = 256;

/// Limits on the open windows of a live query.
#[derive(Clone, Copy, Debug)]
pub struct LiveLimits {
    /// Groups of all windows.
    pub groups: usize,
    /// Bytes of accumulators and groups.
    pub bytes: usize,
}

impl Default for LiveLimits {
    fn default() -> Self {
        Self {
            groups: 100_000,
            bytes: 64 << 20,
        }
    }
}

/// The open windows of a live query.
#[derive(Debug)]
pub struct Windows {
    query: Arc<LiveQuery>,
    every_us: i64,
    limits: LiveLimits,
    /// By their begin. Those that have closed stay until their rows are taken.
    open: BTreeMap<i64, Window>,
    /// Windows that begin before are closed.
    closed_us: i64,
    late: u64,
    /// The sums over `open`.
    groups: usize,
    bytes: usize,
    /// From the budget of the stream step in which the windows were created.
    memory: Reservation,
}

impl Windows {
    /// Windows of `every_us` microseconds, which begin at its multiples since 1970, like those of
    /// `date_bin(INTERVAL …, timestamp)`.
    ///
    /// # Panics
    /// When `every_us` is not positive.
    #[must_use]
    pub fn new(query: LiveQuery, every_us: i64, limits: LiveLimits) -> Self {
        assert!(every_us > 0, "a window has a length");
        let mut memory = Scope::current().reservation();
        memory.force_grow(query.bytes);
        Self {
            query: Arc::new(query),
            every_us,
            limits,
            open: BTreeMap::new(),
            closed_us: i64::MIN,
            late: 0,
            groups: 0,
            bytes: 0,
            memory,
        }
    }

    /// The same, of a query that ran before: windows that begin before `closed_us` are closed, `late` events were late.
    #[must_use]
    pub fn resumed(self, closed_us: i64, late: u64) -> Self {
        Self {
            closed_us,
            late,
            ..self
        }
    }

    /// Windows that begin before this time are closed.
    #[must_use]
    pub fn closed_us(&self) -> i64 {
        self.closed_us
    }

    /// Columns of the rows: `window_start`, `window_end`, then what is selected.
    #[must_use]
    pub fn schema(&self) -> SchemaRef {
        self.query.schema()
    }

    /// Events that met the condition after their window was closed, since the beginning: they are in no row.
    #[must_use]
    pub fn late(&self) -> u64 {
        self.late
    }

    /// The ends of the first and the last window.
    #[must_use]
    pub fn ends_us(&self) -> Option<RangeInclusive<i64>> {
        let ends = || self.open.keys().map(|start| start + self.every_us);
        Some(ends().next()?..=ends().next_back()?)
    }

    /// Adds events.
    ///
    /// # Errors
    /// [`QueryError::InvalidSql`] when an expression cannot be computed, [`QueryError::LiveLimit`] and
    /// [`QueryError::Memory`] when there are too many groups.
    pub fn add<'a>(
        &mut self,
        rows: impl IntoIterator<Item = (ShardId, Seq, Row<'a>)>,
    ) -> Result<(), QueryError> {
        let mut rows = rows.into_iter().peekable();
        while rows.peek().is_some() {
            let some = rows.by_ref().take(self.query.batch_rows);
            self.add_batch(condition::next_batch(self.query.columns(), some)?)?;
        }
        Ok(())
    }

    fn add_batch(&mut self, rows: RecordBatch) -> Result<(), QueryError> {
        let rows = filter_record_batch(&rows, &self.query.condition(&rows)?).map_err(internal)?;
        for (start, rows) in self.by_window(&rows)? {
            let mut window = self
                .remove(start)
                .map_or_else(|| Window::new(&self.query), Ok)?;
            window.add(&self.query, &rows)?;
            self.groups += window.groups();
            self.bytes += window.bytes();
            self.open.insert(start, window);
            self.check()?;
        }
        Ok(())
    }

    /// Parts rows by window; those that are late are counted.
    fn by_window(&mut self, rows: &RecordBatch) -> Result<BTreeMap<i64, RecordBatch>, QueryError> {
        let times = rows
            .column_by_name(Column::Timestamp.name())
            .expect("invariant: a live query reads the time");
        let mut places: BTreeMap<i64, Vec<u32>> = BTreeMap::new();
        for (place, at) in (0..).zip(times.as_primitive::<TimestampMicrosecondType>().values()) {
            let start = at - at.rem_euclid(self.every_us);
            if start < self.closed_us {
                self.late += 1;
            } else {
                places.entry(start).or_default().push(place);
            }
        }
        let part = |(start, places): (i64, Vec<u32>)| {
            let part = arrow::compute::take_record_batch(rows, &UInt32Array::from(places))
                .map_err(internal)?;
            Ok((start, part))
        };
        places.into_iter().map(part).collect()
    }

    fn remove(&mut self, start: i64) -> Option<Window> {
        let window = self.open.remove(&start)?;
        self.groups -= window.groups();
        self.bytes -= window.bytes();
        Some(window)
    }

    fn check(&mut self) -> Result<(), QueryError> {
        let LiveLimits { groups, bytes } = self.limits;
        if self.groups > groups {
            return Err(QueryError::LiveLimit {
                what: "groups",
                limit: groups,
            });
        }
        if self.bytes > bytes {
            return Err(QueryError::Memory {
                limit: bytes,
                message: "state of the open windows".to_owned(),
            });
        }
        Ok(self.memory.try_resize(self.query.bytes + self.bytes)?)
    }

    /// Closes the windows that end at or before a time.
    pub fn close(&mut self, until_us: i64) {
        let start = until_us.saturating_sub(until_us.rem_euclid(self.every_us));
        self.closed_us = self.closed_us.max(start);
    }

    /// Windows that begin before this time are closed, and their rows were taken.
    #[must_use]
    pub fn returned_us(&self) -> i64 {
        let first = self.open.keys().next();
        first.map_or(self.closed_us, |start| self.closed_us.min(*start))
    }

    /// Whether [`Windows::take_closed`] has rows.
    #[must_use]
    pub fn has_closed(&self) -> bool {
        self.returned_us() < self.closed_us
    }

    /// The rows of the next closed windows, in the order of windows and groups.
    ///
    /// # Errors
    /// [`QueryError::InvalidSql`] when what is selected cannot be computed.
    pub fn take_closed(&mut self) -> Result<Vec<RecordBatch>, QueryError> {
        let mut taken = Vec::new();
        while taken.len() < TAKEN_MAX && self.has_closed() {
            let start = self.returned_us();
            let window = self.remove(start).expect("invariant: it is the first");
            self.memory.shrink(window.bytes());
            taken.push(window.rows(&self.query, start..start + self.every_us)?);
        }
        Ok(taken)
    }
}
