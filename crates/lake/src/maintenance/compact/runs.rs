//! The runs of rows of one series in a row group, and the values that describe each.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use arrow::array::{Array as _, ArrayRef, AsArray as _, Float64Builder, StringViewBuilder};
use arrow::datatypes::{DataType, FieldRef, Float64Type, TimestampMicrosecondType};
use watershed_schema::Column;

use super::encode::Window;
use super::target::Target;
use crate::{LakeError, RUN_ROWS, schema};

/// A tenant with fewer rows is indexed only at the ends of a row group, where it may have more beyond.
const TENANT_ROWS_MIN: usize = 1_024;
/// With fewer rows in an average run, the index would be a large part of the file.
const RUN_ROWS_MIN: usize = 4;

pub(super) struct Runs {
    /// Each with its positions in `rows`, if it is indexed.
    pub(super) tenants: Vec<(String, Option<Range<usize>>)>,
    rows: Vec<Range<usize>>,
    columns: Vec<Column>,
    /// The memory that the values of all columns may still take.
    left_bytes: AtomicUsize,
}

/// Visits the rows in which a column of texts is null or has a new value.
fn changes(
    window: &Window<'_>,
    column: Option<&(i32, FieldRef)>,
    mut visit: impl FnMut(usize, &str),
) -> Result<(), LakeError> {
    let Some(column) = column.filter(|(_, field)| field.data_type() == &DataType::Utf8View) else {
        return Ok(());
    };
    let (mut row, mut last) = (0, None::<String>);
    window.each_slice(column, |texts| {
        for text in texts.as_string_view() {
            if text.is_none() || text != last.as_deref() {
                visit(row, text.unwrap_or_default());
                last = text.map(str::to_owned);
            }
            row += 1;
        }
        Ok(())
    })
}

impl Runs {
    /// The window has `ns` and `metric_series`. The values of `columns` are kept, up to `bytes_max`.
    pub(super) fn of(
        window: &Window<'_>,
        to: &Target,
        columns: Vec<Column>,
        bytes_max: usize,
    ) -> Result<Self, LakeError> {
        let field = |column| to.fields().iter().find(|(id, _)| *id == schema::id(column));
        let (total, mut names) = (window.part.rows, Vec::new());
        let mut is_start = vec![false; total];
        changes(window, field(Column::Ns), |row, name| {
            names.push((row, name.to_owned()));
        })?;
        changes(window, field(Column::MetricSeries), |row, _| {
            is_start[row] = true;
        })?;
        let (mut tenants, mut rows) = (Vec::new(), Vec::<Range<usize>>::new());
        let mut names = names.into_iter().peekable();
        while let Some((from, name)) = names.next() {
            let (before, to) = (rows.len(), names.peek().map_or(total, |(next, _)| *next));
            for (row, is_start) in (from..to).zip(&is_start[from..]) {
                match rows[before..].last_mut() {
                    Some(run) if !is_start && run.len() < RUN_ROWS.into() => run.end += 1,
                    _ => rows.push(row..row + 1),
                }
            }
            let is_indexed = match to - from {
                ..TENANT_ROWS_MIN => from == 0 || to == total,
                count => count >= RUN_ROWS_MIN * (rows.len() - before),
            };
            tenants.push((name, is_indexed.then_some(before..rows.len())));
            rows.truncate(if is_indexed { rows.len() } else { before });
        }
        Ok(Self {
            tenants,
            rows,
            columns,
            left_bytes: bytes_max.into(),
        })
    }

    /// `None` for a column that the index does not need.
    pub(super) fn collector(&self, (id, field): &(i32, FieldRef)) -> Option<Collector<'_>> {
        let column = schema::column(*id)?;
        let values = match field.data_type() {
            _ if column == Column::Timestamp => Values::Times(Vec::new()),
            _ if !self.columns.contains(&column) => return None,
            DataType::Utf8View => {
                Values::Texts(StringViewBuilder::new().with_deduplicate_strings())
            }
            DataType::Float64 => Values::Fractions(Float64Builder::new()),
            _ => Values::Missing,
        };
        Some(Collector {
            runs: self,
            left: &self.rows,
            row: 0,
            bytes: 0,
            values,
        })
    }
}

/// Takes the values of a column in their order.
pub(super) struct Collector<'a> {
    runs: &'a Runs,
    /// The runs that have not ended.
    left: &'a [Range<usize>],
    row: usize,
    bytes: usize,
    values: Values,
}

enum Values {
    Texts(StringViewBuilder),
    Fractions(Float64Builder),
    Times(Vec<(i64, i64)>),
    Missing,
}

/// A value for each run.
pub(super) enum Collected {
    Firsts(ArrayRef),
    Times(Vec<(i64, i64)>),
    /// The values did not fit into memory, or have an unknown type.
    Missing,
}

impl Collector<'_> {
    pub(super) fn add(&mut self, values: &ArrayRef) {
        let (from, to) = (self.row, self.row + values.len());
        for run in self.left.iter().take_while(|run| run.start < to) {
            let inside = run.start.max(from) - from..run.end.min(to) - from;
            let (is_new, first) = (run.start >= from, inside.start);
            let is_valid = values.is_valid(first);
            match &mut self.values {
                Values::Texts(texts) if is_new => {
                    texts.append_option(is_valid.then(|| values.as_string_view().value(first)));
                }
                Values::Fractions(numbers) if is_new => numbers.append_option(
                    is_valid.then(|| values.as_primitive::<Float64Type>().value(first)),
                ),
                Values::Times(all) => {
                    let times = values.as_primitive_opt::<TimestampMicrosecondType>();
                    let Some(times) = times.filter(|times| times.null_count() == 0) else {
                        self.values = Values::Missing;
                        continue;
                    };
                    let before = all.pop_if(|_| !is_new).unwrap_or((i64::MAX, i64::MIN));
                    let widen =
                        |(first, last): (i64, i64), us: &i64| (first.min(*us), last.max(*us));
                    all.push(times.values()[inside].iter().fold(before, widen));
                }
                _ => {}
            }
        }
        self.left = &self.left[self.left.partition_point(|run| run.end <= to)..];
        self.row = to;
        if let Values::Texts(texts) = &self.values {
            let more = texts.allocated_size().saturating_sub(self.bytes);
            self.bytes += more;
            let take = |left: usize| left.checked_sub(more);
            if (self.runs.left_bytes.try_update(Relaxed, Relaxed, take)).is_err() {
                self.values = Values::Missing;
            }
        }
    }

    pub(super) fn finish(self) -> Collected {
        match self.values {
            Values::Texts(mut texts) => Collected::Firsts(Arc::new(texts.finish())),
            Values::Fractions(mut numbers) => Collected::Firsts(Arc::new(numbers.finish())),
            Values::Times(times) => Collected::Times(times),
            Values::Missing => Collected::Missing,
        }
    }
}
