//! The events of each actor in order, cut into sessions. Session counts and paths are made of them.

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::datatypes::{DataType, Int32Type, Int64Type, TimestampMicrosecondType};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, cast};
use datafusion::prelude::{DataFrame, col, lit};
use watershed_query::QueryError;
use watershed_query::analysis::range::{self, Range};
use watershed_query::analysis::run::Analysis;
use watershed_query::analysis::source::Source;
use watershed_query::analysis::{Needs, Texts, filter, is_product_event};
use watershed_schema::Column;

use super::step::Step;

/// The events to collect.
#[derive(Debug)]
pub(super) struct Journeys {
    pub(super) actor: Expr,
    /// A text to keep of each event.
    pub(super) label: Option<Expr>,
    /// Events to mark. They are collected whatever their type is.
    pub(super) marked: Option<Step>,
    pub(super) filters: Vec<String>,
    pub(super) needs: Needs,
    pub(super) range: Range,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) actor: u32,
    pub(super) at_us: i64,
    shard: i32,
    seq: i64,
    /// A number of [`Collected::labels`].
    pub(super) label: u32,
    pub(super) is_marked: bool,
}

#[derive(Default)]
pub(super) struct Collected {
    entries: Vec<Entry>,
    actors: Texts,
    pub(super) labels: Texts,
}

/// The longest pause within a session.
pub(super) fn gap_us(text: &str) -> Result<i64, QueryError> {
    range::duration_us("gap", if text.is_empty() { "30m" } else { text })
}

impl Collected {
    pub(super) fn sort(&mut self) {
        (self.entries)
            .sort_unstable_by_key(|entry| (entry.actor, entry.at_us, entry.shard, entry.seq));
    }

    /// The sessions, those of one actor together. The entries must be sorted.
    pub(super) fn sessions(&self, gap_us: i64) -> impl Iterator<Item = &[Entry]> {
        self.entries.chunk_by(move |one, next| {
            one.actor == next.actor && next.at_us.saturating_sub(one.at_us) <= gap_us
        })
    }
}

impl Analysis for Journeys {
    type Fold = Collected;

    fn needs(&self) -> &Needs {
        &self.needs
    }

    fn plan(&self, source: &Source) -> Result<DataFrame, QueryError> {
        let is_marked = match &self.marked {
            Some(step) => step.condition(source)?,
            None => lit(false),
        };
        let counts = is_product_event().or(is_marked.clone());
        let conditions = (self.range.condition().into_iter())
            .chain(filter::all_of("filters", &self.filters, source)?)
            .fold(counts, Expr::and)
            .and(self.actor.clone().is_not_null());
        let label = self.label.clone().unwrap_or(lit(ScalarValue::Utf8(None)));
        let columns = [
            self.actor.clone().alias("_actor"),
            col(Column::Timestamp.name()),
            cast(col(Column::Shard.name()), DataType::Int32),
            cast(col(Column::Sequence.name()), DataType::Int64),
            label.alias("_label"),
            is_marked.is_true().alias("_marked"),
        ];
        let events = source.events.clone().filter(conditions);
        events
            .and_then(|events| events.select(columns.into_iter().chain(Source::row_tallies())))
            .map_err(|error| QueryError::of(error, 0))
    }

    fn take(&self, all: &mut Collected, rows: &RecordBatch) -> Result<(), QueryError> {
        let actors = rows.column(0).as_string::<i32>();
        let times = rows.column(1).as_primitive::<TimestampMicrosecondType>();
        let shards = rows.column(2).as_primitive::<Int32Type>();
        let seqs = rows.column(3).as_primitive::<Int64Type>();
        let (labels, marked) = (
            rows.column(4).as_string::<i32>(),
            rows.column(5).as_boolean(),
        );
        // Doubling would waste up to half of the query's memory.
        if all.entries.capacity() - all.entries.len() < rows.num_rows() {
            (all.entries).reserve_exact(rows.num_rows().max(all.entries.len() / 8));
        }
        for row in (0..rows.num_rows()).filter(|row| times.is_valid(*row)) {
            all.entries.push(Entry {
                actor: all.actors.code(actors, row),
                at_us: times.value(row),
                shard: shards.value(row),
                seq: seqs.value(row),
                label: all.labels.code(labels, row),
                is_marked: marked.value(row),
            });
        }
        Ok(())
    }

    /// An answer keeps at most one slice for each entry.
    fn bytes(&self, all: &Collected) -> usize {
        let each = size_of::<Entry>() + size_of::<&[Entry]>();
        all.entries.capacity() * each + all.actors.size() + all.labels.size()
    }
}
