//! The result of a statement, read by column name.

use arrow::array::{Array as _, ArrayRef, AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, Int64Type};

use crate::Error;

/// The memory for what is made of a row, besides copies of its values.
const ROW_BYTES: usize = 400;

/// The result of a statement.
#[derive(Default)]
pub struct Table {
    batches: Vec<RecordBatch>,
}

/// A row. A column that the statement does not have reads as null.
#[derive(Clone, Copy)]
pub(crate) struct Row<'a> {
    batch: &'a RecordBatch,
    index: usize,
}

impl Table {
    /// Keeps the batches, with one Arrow type each for texts, integers and other numbers.
    ///
    /// # Errors
    /// [`Error::Result`] when a column cannot be converted.
    pub fn new(batches: impl IntoIterator<Item = RecordBatch>) -> Result<Self, Error> {
        let batches: Result<_, _> = batches.into_iter().map(|batch| plain(&batch)).collect();
        Ok(Self { batches: batches? })
    }

    /// The memory to reserve for a batch. It can be a slice of a buffer, so only its own part counts, with a copy.
    #[must_use]
    pub fn bytes_for(batch: &RecordBatch) -> usize {
        let columns = batch.columns().iter();
        let bytes =
            columns.map(|values| values.to_data().get_slice_memory_size().unwrap_or_default());
        2 * bytes.sum::<usize>() + batch.num_rows() * ROW_BYTES
    }

    /// The number of rows.
    #[must_use]
    pub fn row_count(&self) -> usize {
        self.batches.iter().map(RecordBatch::num_rows).sum()
    }

    /// The texts in a column.
    pub fn texts(&self, column: &str) -> impl Iterator<Item = &str> {
        self.rows().filter_map(move |row| row.text(column))
    }

    pub(crate) fn batches(&self) -> &[RecordBatch] {
        &self.batches
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        (self.batches.iter())
            .flat_map(|batch| (0..batch.num_rows()).map(move |index| Row { batch, index }))
    }
}

fn plain(batch: &RecordBatch) -> Result<RecordBatch, Error> {
    let mut columns = Vec::new();
    for (field, values) in batch.schema_ref().fields().iter().zip(batch.columns()) {
        let wanted = match values.data_type() {
            DataType::Utf8View | DataType::LargeUtf8 | DataType::Dictionary(..) => DataType::Utf8,
            other if other.is_integer() => DataType::Int64,
            other if other.is_floating() => DataType::Float64,
            other => other.clone(),
        };
        columns.push((field.name(), cast(values, &wanted)?));
    }
    Ok(RecordBatch::try_from_iter(columns)?)
}

impl<'a> Row<'a> {
    fn column(self, name: &str) -> Option<&'a ArrayRef> {
        (self.batch.column_by_name(name)).filter(|values| values.is_valid(self.index))
    }

    pub(crate) fn text(self, name: &str) -> Option<&'a str> {
        Some(self.column(name)?.as_string_opt::<i32>()?.value(self.index))
    }

    pub(crate) fn int(self, name: &str) -> Option<i64> {
        let values = self.column(name)?.as_primitive_opt::<Int64Type>()?;
        Some(values.value(self.index))
    }

    /// A finite number.
    pub(crate) fn float(self, name: &str) -> Option<f64> {
        let values = self.column(name)?.as_primitive_opt::<Float64Type>()?;
        Some(values.value(self.index)).filter(|value| value.is_finite())
    }

    pub(crate) fn is(self, name: &str) -> bool {
        let values = self.column(name).and_then(|values| values.as_boolean_opt());
        values.is_some_and(|values| values.value(self.index))
    }
}
