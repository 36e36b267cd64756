//! The actors that reached the previous step, and the scans that look at their events.

use arrow::array::{Array as _, AsArray as _, RecordBatch, StringArray};
use arrow::datatypes::TimestampMicrosecondType;
use datafusion::common::HashMap;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::logical_expr::Expr;
use datafusion::prelude::{DataFrame, col};
use futures::TryStreamExt as _;
use watershed_query::QueryError;
use watershed_query::analysis::Window;
use watershed_query::analysis::range::Range;
use watershed_query::analysis::run::{Analysis as _, total};
use watershed_query::analysis::source::{EVENTS, HOT, Source};
use watershed_schema::{Column, key_hash};

use crate::analytics::funnel::{ACTOR, Funnel, attempts};

/// An actor that left is followed for at most this long.
const FOLLOWED_US: i64 = 30 * 60 * 1_000_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Subject {
    pub(super) number: u32,
    /// Bits of the hash of its id, which decide whether it is sampled.
    lot: u16,
    pub(super) has_left: bool,
    /// Whether the features that nearly all actors have are counted for it.
    pub(super) is_sampled: bool,
    /// The time of the previous step.
    pub(super) reached_us: i64,
    /// The time of the step, or the end of the wait for it.
    pub(super) until_us: i64,
}

#[derive(Default)]
pub(super) struct Subjects {
    /// By the hash of the id.
    numbers: HashMap<u64, u32>,
    all: Vec<Subject>,
}

impl Subjects {
    /// Also returns the funnel's count of all events and of hot ones.
    pub(super) async fn of(
        funnel: &Funnel,
        scans: &mut Scans<'_>,
    ) -> Result<(Self, [u64; 2]), QueryError> {
        let (mut subjects, mut events, mut hot) = (Self::default(), 0, 0);
        let previous = funnel.rules.steps - 2;
        let window_start = if funnel.rules.window == Window::First {
            0
        } else {
            previous
        };
        let take = |rows: &RecordBatch| {
            events += total(rows, EVENTS);
            hot += total(rows, HOT);
            let ids = rows.column_by_name(ACTOR);
            let ids = ids.ok_or_else(|| QueryError::internal("the actors are missing"))?;
            for (row, (times, _)) in attempts(rows)?.enumerate() {
                let Some(reached_us) = times.get(previous).copied() else {
                    continue;
                };
                let deadline_us = times[window_start].saturating_add(funnel.rules.within_us);
                let went_on_us = times.get(previous + 1).copied();
                let number = u32::try_from(subjects.all.len()).map_err(QueryError::internal)?;
                let hash = key_hash(ids.as_string::<i32>().value(row));
                subjects.numbers.insert(hash, number);
                subjects.all.push(Subject {
                    number,
                    lot: (hash >> 48) as u16,
                    has_left: went_on_us.is_none(),
                    is_sampled: true,
                    reached_us,
                    until_us: went_on_us.unwrap_or(deadline_us.min(reached_us + FOLLOWED_US)),
                });
            }
            Ok(subjects.numbers.allocation_size() + subjects.all.capacity() * size_of::<Subject>())
        };
        scans.run(funnel.plan(scans.source)?, take).await?;
        Ok((subjects, [events, hot]))
    }

    pub(super) fn find(&self, id: &str) -> Option<Subject> {
        self.numbers
            .get(&key_hash(id))
            .map(|number| self.get(*number))
    }

    pub(super) fn find_sampled(&self, id: Option<&str>) -> Option<Subject> {
        self.find(id?).filter(|subject| subject.is_sampled)
    }

    /// Keeps about `wanted` of each side in the sample, and returns their numbers.
    pub(super) fn sample(&mut self, wanted: u64) -> [usize; 2] {
        let (sizes, mut sampled) = (self.sizes(), [0; 2]);
        for subject in &mut self.all {
            let side = usize::from(!subject.has_left);
            subject.is_sampled =
                u64::from(subject.lot) * (sizes[side] as u64) < wanted << u16::BITS;
            sampled[side] += usize::from(subject.is_sampled);
        }
        sampled
    }

    pub(super) fn get(&self, number: u32) -> Subject {
        self.all[number as usize]
    }

    /// The numbers of actors that left and that went on.
    pub(super) fn sizes(&self) -> [usize; 2] {
        let left = self.all.iter().filter(|one| one.has_left).count();
        [left, self.all.len() - left]
    }

    /// From the first arrival at the previous step to the end of the last wait.
    pub(super) fn range(&self) -> Range {
        Range {
            from_us: self.all.iter().map(|one| one.reached_us).min(),
            to_us: self.all.iter().map(|one| one.until_us).max(),
            ..Range::default()
        }
    }
}

/// Runs plans over one source, and accounts for what is kept of their rows.
pub(super) struct Scans<'a> {
    pub(super) source: &'a Source,
    held: MemoryReservation,
}

/// The time and the selected texts of an event.
pub(super) struct Event<'a> {
    pub(super) at_us: i64,
    columns: &'a [&'a StringArray],
    row: usize,
}

impl<'a> Event<'a> {
    #[inline]
    pub(super) fn text(&self, place: usize) -> Option<&'a str> {
        let texts = self.columns[place];
        texts.is_valid(self.row).then(|| texts.value(self.row))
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
            self.held.try_resize(before + take(&batch)?).map_err(of)?;
        }
        Ok(())
    }

    /// Visits the events of a range that meet a condition. `take` returns the bytes that it adds.
    pub(super) async fn events(
        &mut self,
        range: Range,
        condition: Expr,
        texts: Vec<Expr>,
        mut take: impl FnMut(&Event<'_>) -> usize + Send,
    ) -> Result<(), QueryError> {
        let texts = texts.into_iter().enumerate();
        let texts = texts.map(|(place, text)| text.alias(format!("_text{place}")));
        let columns = Vec::from_iter(std::iter::once(col(Column::Timestamp.name())).chain(texts));
        let condition = range.condition().into_iter().fold(condition, Expr::and);
        let plan = self.source.events.clone().filter(condition);
        let plan = plan.and_then(|events| events.select(columns));
        let mut bytes = 0;
        let take = |rows: &RecordBatch| {
            let times = rows.column(0).as_primitive::<TimestampMicrosecondType>();
            let columns = &Vec::from_iter(
                rows.columns()[1..]
                    .iter()
                    .map(|texts| texts.as_string::<i32>()),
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
