//! The result of a statement in a frame, as JSON rows or as series. Both are bounded while they are read.

use std::collections::{BTreeMap, HashMap};
use std::fmt::{self, Write as _};

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, Schema, TimeUnit, TimestampMillisecondType};
use arrow::error::ArrowError;
use arrow::json::ArrayWriter;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use futures::TryStreamExt as _;
use serde_json::value::RawValue;
use watershed_access::{Caller, Refusal};
use watershed_memory::request;
use watershed_panels::Labels;
use watershed_query::{Frame, batch_bytes};

use crate::{Rows, Service, Statement};

/// The values that are read of one result.
const BYTES_MAX: usize = 16 << 20;
const VALUE: &str = "value";
/// The memory of a set of labels besides its texts.
const GROUP_BYTES: usize = 128;

/// The points of each set of labels. Without a time, a point is at 0.
pub(crate) type Points = BTreeMap<Labels, Vec<(i64, f64)>>;

/// The columns that are values. The others are labels.
#[derive(Clone, Copy)]
pub(crate) enum Layout {
    /// The column `value`, or else every number. The first column of times is the time.
    Series,
    /// The column `value`. Without it, each row has 1.
    Rows,
    /// So many columns at the end.
    Last(usize),
}

/// The part of a result that is wanted.
#[derive(Clone, Copy)]
pub(crate) struct Bounds {
    pub(crate) rows_max: usize,
    /// Beyond it, the series with the smallest values are left out.
    pub(crate) series_max: usize,
    /// Longer labels are cut.
    pub(crate) label_bytes_max: usize,
}

/// A result as series. If there are several columns of values, the label `column` has their names.
pub(crate) struct Table {
    pub(crate) points: Points,
    pub(crate) has_time: bool,
    pub(crate) rows: usize,
    /// Whether the statement has more rows.
    pub(crate) is_cut: bool,
    pub(crate) series_left_out: usize,
}

/// A result as a JSON array of objects.
pub(crate) struct JsonTable {
    pub(crate) columns: Vec<String>,
    pub(crate) json: Box<RawValue>,
    pub(crate) rows: usize,
    pub(crate) is_cut: bool,
}

fn unreadable(error: impl fmt::Display) -> Refusal {
    Refusal::Invalid(format!("sql: the result cannot be shown: {error}"))
}

fn too_wide() -> Refusal {
    unreadable(format_args!(
        "its first row has more than {BYTES_MAX} bytes, which is the limit"
    ))
}

impl Service {
    async fn framed_rows(&self, caller: &Caller, sql: &str, frame: Frame) -> Result<Rows, Refusal> {
        let statement = Statement {
            sql: sql.to_owned(),
            ..Statement::default()
        };
        let service = self.with_engine(self.engine.framed(frame));
        service.execute(caller, statement).await
    }

    pub(crate) async fn framed_json(
        &self,
        caller: &Caller,
        sql: &str,
        frame: Frame,
        rows_max: usize,
    ) -> Result<JsonTable, Refusal> {
        let Rows {
            schema,
            mut batches,
        } = self.framed_rows(caller, sql, frame).await?;
        let columns = Vec::from_iter(schema.fields().iter().map(|field| field.name().clone()));
        let name_bytes: usize = columns.iter().map(String::len).sum();
        let (mut json, mut rows, mut bytes, mut is_cut) =
            (ArrayWriter::new(Vec::new()), 0, 0, false);
        while !is_cut && let Some(all) = batches.try_next().await? {
            let mut batch = all.slice(0, all.num_rows().min(rows_max - rows));
            bytes += batch_bytes(&batch) + name_bytes * batch.num_rows();
            match (bytes > BYTES_MAX, rows) {
                (true, 0) => return Err(too_wide()),
                (true, _) => batch = all.slice(0, 0),
                (false, _) => {}
            }
            (rows, is_cut) = (rows + batch.num_rows(), batch.num_rows() < all.num_rows());
            json.write(&batch).map_err(unreadable)?;
            request::check()?;
        }
        json.finish().map_err(unreadable)?;
        let json = String::from_utf8(json.into_inner()).map_err(unreadable)?;
        Ok(JsonTable {
            columns,
            json: RawValue::from_string(json).map_err(unreadable)?,
            rows,
            is_cut,
        })
    }

    pub(crate) async fn framed_table(
        &self,
        caller: &Caller,
        sql: &str,
        frame: Frame,
        layout: Layout,
        bounds: Bounds,
    ) -> Result<Table, Refusal> {
        let Rows {
            schema,
            mut batches,
        } = self.framed_rows(caller, sql, frame).await?;
        let mut groups = Groups::new(&schema, layout, bounds)?;
        while !groups.is_cut
            && let Some(batch) = batches.try_next().await?
        {
            request::check()?;
            groups.add(&batch).map_err(unreadable)?;
        }
        drop(batches);
        if groups.is_cut && groups.rows == 0 {
            return Err(too_wide());
        }
        groups.finish(&schema)
    }
}

/// A text that takes no more once it has this length.
struct Limited<'a>(&'a mut String, usize);

impl fmt::Write for Limited<'_> {
    fn write_str(&mut self, more: &str) -> fmt::Result {
        let fitting = &more[..more.floor_char_boundary(self.1.saturating_sub(self.0.len()))];
        self.0.push_str(fitting);
        (fitting.len() == more.len())
            .then_some(())
            .ok_or(fmt::Error)
    }
}

/// The texts of a row's labels one after another, and the column and the end of each.
type Key = (String, Vec<(usize, usize)>);

/// The rows that have the same labels.
#[derive(Default)]
struct Group {
    times: Vec<i64>,
    /// Row by row.
    values: Vec<f64>,
}

/// Rows by their labels. Labels are made only for the series that are kept in the end.
struct Groups {
    time: Option<usize>,
    values: Vec<usize>,
    bounds: Bounds,
    positions: HashMap<Key, usize>,
    groups: Vec<Group>,
    rows: usize,
    bytes: usize,
    is_cut: bool,
}

impl Groups {
    fn new(schema: &Schema, layout: Layout, bounds: Bounds) -> Result<Self, Refusal> {
        let (all, named) = (0..schema.fields().len(), schema.index_of(VALUE).ok());
        let kind = |at: &usize| schema.field(*at).data_type();
        let is_time = |at: &usize| matches!(kind(at), DataType::Timestamp(..) | DataType::Date32);
        let first_time = all.clone().find(is_time);
        let (time, values) = match (layout, named) {
            (Layout::Series, Some(at)) => (first_time, vec![at]),
            (Layout::Series, None) => {
                let numbers = Vec::from_iter(all.filter(|at| kind(at).is_numeric()));
                if numbers.is_empty() {
                    return Err(Refusal::Invalid(
                        "sql: needs a column of numbers".to_owned(),
                    ));
                }
                (first_time, numbers)
            }
            (Layout::Rows, _) => (None, Vec::from_iter(named)),
            (Layout::Last(count), _) => (None, Vec::from_iter(all.end - count..all.end)),
        };
        Ok(Self {
            time,
            values,
            bounds,
            positions: HashMap::new(),
            groups: Vec::new(),
            rows: 0,
            bytes: 0,
            is_cut: false,
        })
    }

    fn add(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        let to_ms = DataType::Timestamp(TimeUnit::Millisecond, None);
        let times = self
            .time
            .map(|at| cast(batch.column(at), &to_ms))
            .transpose()?;
        let times = times
            .as_ref()
            .map(|times| times.as_primitive::<TimestampMillisecondType>());
        let numbers = self
            .values
            .iter()
            .map(|at| cast(batch.column(*at), &DataType::Float64));
        let numbers = numbers.collect::<Result<Vec<_>, _>>()?;
        let numbers = Vec::from_iter(numbers.iter().map(|one| one.as_primitive::<Float64Type>()));
        let (options, mut texts) = (FormatOptions::default(), Vec::new());
        for (at, column) in batch.columns().iter().enumerate() {
            let is_label = Some(at) != self.time && self.values.binary_search(&at).is_err();
            if is_label && column.logical_null_count() < column.len() {
                texts.push((
                    at,
                    column.logical_nulls(),
                    ArrayFormatter::try_new(column, &options)?,
                ));
            }
        }
        let mut key = Key::default();
        for row in 0..batch.num_rows() {
            key.0.clear();
            key.1.clear();
            for (at, nulls, text) in &texts {
                if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)) {
                    let end = key.0.len().saturating_add(self.bounds.label_bytes_max);
                    let mut out = Limited(&mut key.0, end.min(BYTES_MAX + 4));
                    // The only error is that of a text which is cut.
                    write!(out, "{}", text.value(row)).ok();
                    key.1.push((*at, key.0.len()));
                }
            }
            let known = self.positions.get(&key).copied();
            let key_bytes = GROUP_BYTES + key.0.len() + size_of_val(&key.1[..]);
            self.bytes += 8 * (1 + numbers.len()) + known.map_or(key_bytes, |_| 0);
            self.is_cut = self.rows == self.bounds.rows_max || self.bytes > BYTES_MAX;
            if self.is_cut {
                break;
            }
            self.rows += 1;
            if times.is_some_and(|times| times.is_null(row)) {
                continue;
            }
            let position = known.unwrap_or_else(|| {
                self.positions.insert(key.clone(), self.groups.len());
                self.groups.push(Group::default());
                self.groups.len() - 1
            });
            let group = &mut self.groups[position];
            group.times.push(times.map_or(0, |times| times.value(row)));
            let values = numbers.iter().map(|all| {
                if all.is_valid(row) {
                    all.value(row)
                } else {
                    f64::NAN
                }
            });
            (group.values).extend(values.chain(numbers.is_empty().then_some(1.0)));
        }
        Ok(())
    }

    fn finish(self, schema: &Schema) -> Result<Table, Refusal> {
        let (width, groups) = (self.values.len().max(1), &self.groups);
        let values = |series: usize| {
            let all = &groups[series / width].values;
            all.iter().skip(series % width).step_by(width).copied()
        };
        let (count, limit) = (groups.len() * width, self.bounds.series_max);
        let size = |series| {
            values(series)
                .map(|value| value.abs().max(0.0))
                .sum::<f64>()
        };
        let mut kept = Vec::from_iter((0..count).map(|series| (size(series), series)));
        if count > limit {
            kept.select_nth_unstable_by(limit, |a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
            kept.truncate(limit);
        }
        let mut keys = Vec::from_iter(self.positions);
        keys.sort_unstable_by_key(|(_, position)| *position);
        let (name, mut points) = (|at: usize| schema.field(at).name().clone(), Points::new());
        for (_, series) in kept {
            request::check()?;
            let (((texts, ends), _), mut start) = (&keys[series / width], 0);
            let mut labels = Labels::from_iter(ends.iter().map(|(at, end)| {
                (
                    name(*at),
                    texts[std::mem::replace(&mut start, *end)..*end].to_owned(),
                )
            }));
            labels.extend(
                (width > 1).then(|| ("column".to_owned(), name(self.values[series % width]))),
            );
            let own = points.entry(labels).or_default();
            own.extend(
                groups[series / width]
                    .times
                    .iter()
                    .copied()
                    .zip(values(series)),
            );
            own.sort_by_key(|(ms, _)| *ms);
        }
        Ok(Table {
            points,
            has_time: self.time.is_some(),
            rows: self.rows,
            is_cut: self.is_cut,
            series_left_out: count.saturating_sub(limit),
        })
    }
}
