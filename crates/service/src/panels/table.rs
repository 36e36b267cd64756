//! The bounded result of a statement in a frame, as JSON rows or as series.

use std::collections::BTreeMap;

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, SchemaRef, TimeUnit, TimestampMillisecondType};
use arrow::error::ArrowError;
use arrow::json::ArrayWriter;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use futures::TryStreamExt as _;
use serde_json::Value;
use watershed_access::{Caller, Refusal};
use watershed_panels::Labels;
use watershed_query::Frame;

use crate::{Service, Statement};

const BYTES_MAX: usize = 16 << 20;
const VALUE: &str = "value";

/// The points of each set of labels. Without a time, a point is at 0.
pub(crate) type Points = BTreeMap<Labels, Vec<(i64, f64)>>;

pub(crate) struct Table {
    pub(crate) schema: SchemaRef,
    batches: Vec<RecordBatch>,
    /// Whether the statement has more rows.
    pub(crate) is_cut: bool,
}

impl Service {
    pub(crate) async fn framed_table(
        &self,
        caller: &Caller,
        sql: &str,
        frame: Frame,
        rows_max: usize,
    ) -> Result<Table, Refusal> {
        let statement = Statement {
            sql: sql.to_owned(),
            ..Statement::default()
        };
        let mut rows = self
            .with_engine(self.engine.framed(frame))
            .execute(caller, statement)
            .await?;
        let mut table = Table {
            schema: rows.schema,
            batches: Vec::new(),
            is_cut: false,
        };
        let (mut left, mut bytes) = (rows_max, 0);
        while !table.is_cut
            && let Some(batch) = rows.batches.try_next().await?
        {
            let count = if bytes > BYTES_MAX {
                0
            } else {
                left.min(batch.num_rows())
            };
            let sizes = batch.columns().iter().map(|column| {
                column
                    .to_data()
                    .get_slice_memory_size()
                    .unwrap_or(BYTES_MAX)
            });
            bytes += sizes.sum::<usize>();
            table.is_cut = count < batch.num_rows();
            table.batches.push(batch.slice(0, count));
            left -= count;
        }
        Ok(table)
    }
}

fn unreadable(error: impl std::fmt::Display) -> Refusal {
    Refusal::Invalid(format!("sql: the result cannot be shown: {error}"))
}

impl Table {
    pub(crate) fn len(&self) -> usize {
        self.batches.iter().map(RecordBatch::num_rows).sum()
    }

    pub(crate) fn to_json(&self) -> Result<Vec<Value>, Refusal> {
        let mut json = ArrayWriter::new(Vec::new());
        let written = self.batches.iter().try_for_each(|batch| json.write(batch));
        written.and_then(|()| json.finish()).map_err(unreadable)?;
        serde_json::from_slice(&json.into_inner()).map_err(unreadable)
    }

    /// The index of the first column of times.
    pub(crate) fn time(&self) -> Option<usize> {
        let mut types = self.schema.fields().iter().map(|field| field.data_type());
        types.position(|kind| matches!(kind, DataType::Timestamp(..) | DataType::Date32))
    }

    /// The column `value`, or else every number, is a value, and the other columns but `time` are labels.
    pub(crate) fn series(&self) -> Result<Points, Refusal> {
        let fields = self.schema.fields();
        let numbers = (0..fields.len()).filter(|at| fields[*at].data_type().is_numeric());
        let values = self
            .schema
            .index_of(VALUE)
            .map_or_else(|_none| numbers.collect(), |at| vec![at]);
        if values.is_empty() {
            return Err(Refusal::Invalid(
                "sql: needs a column of numbers".to_owned(),
            ));
        }
        self.points(self.time(), &values).map_err(unreadable)
    }

    /// Each row, with all columns but `value` as its labels. Without a value it has 1.
    pub(crate) fn rows(&self) -> Result<Points, Refusal> {
        let values = Vec::from_iter(self.schema.index_of(VALUE));
        self.points(None, &values).map_err(unreadable)
    }

    /// The last `count` columns are values. If there are several, the label `column` has their names.
    pub(crate) fn last_values(&self, count: usize) -> Result<Points, Refusal> {
        let end = self.schema.fields().len();
        self.points(None, &Vec::from_iter(end - count..end))
            .map_err(unreadable)
    }

    fn points(&self, time: Option<usize>, values: &[usize]) -> Result<Points, ArrowError> {
        let (mut all, options) = (Points::new(), FormatOptions::default());
        let name = |at: usize| self.schema.field(at).name().clone();
        for batch in &self.batches {
            let to_ms = DataType::Timestamp(TimeUnit::Millisecond, None);
            let times = time.map(|at| cast(batch.column(at), &to_ms)).transpose()?;
            let times = times
                .as_ref()
                .map(|times| times.as_primitive::<TimestampMillisecondType>());
            let numbers = values
                .iter()
                .map(|at| Ok((*at, cast(batch.column(*at), &DataType::Float64)?)));
            let numbers = numbers.collect::<Result<Vec<_>, ArrowError>>()?;
            let others =
                (0..batch.num_columns()).filter(|at| Some(*at) != time && !values.contains(at));
            let texts = others.map(|at| {
                Ok((
                    at,
                    batch.column(at).logical_nulls(),
                    ArrayFormatter::try_new(batch.column(at), &options)?,
                ))
            });
            let texts = texts.collect::<Result<Vec<_>, ArrowError>>()?;
            for row in
                (0..batch.num_rows()).filter(|row| times.is_none_or(|times| times.is_valid(*row)))
            {
                let present = texts
                    .iter()
                    .filter(|(_, nulls, _)| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)));
                let labels =
                    present.map(|(at, _, text)| Ok((name(*at), text.value(row).try_to_string()?)));
                let labels = labels.collect::<Result<Labels, ArrowError>>()?;
                let ms = times.map_or(0, |times| times.value(row));
                for (at, column) in &numbers {
                    let mut labels = labels.clone();
                    labels.extend((values.len() > 1).then(|| ("column".to_owned(), name(*at))));
                    let column = column.as_primitive::<Float64Type>();
                    let value = if column.is_valid(row) {
                        column.value(row)
                    } else {
                        f64::NAN
                    };
                    all.entry(labels).or_default().push((ms, value));
                }
                if numbers.is_empty() {
                    all.entry(labels).or_default().push((ms, 1.0));
                }
            }
        }
        all.values_mut()
            .for_each(|points| points.sort_by_key(|(ms, _)| *ms));
        Ok(all)
    }
}
