//! The columns of a batch, in whichever type its file has them. A missing column is null.

use arrow::array::{
    Array as _, AsArray as _, Int32Array, PrimitiveArray, RecordBatch, StringArray,
};
use arrow::compute::cast;
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Int32Type, TimeUnit, TimestampMicrosecondType,
};
use watershed_schema::Column;

use crate::QueryError;

/// A column of texts.
pub(super) enum Texts {
    Null,
    Plain(StringArray),
    Keyed(Int32Array, StringArray),
}

impl Texts {
    pub(super) fn of(batch: &RecordBatch, column: Column) -> Result<Self, QueryError> {
        let Some(values) = batch.column_by_name(column.name()) else {
            return Ok(Self::Null);
        };
        if let Some(keyed) = values.as_dictionary_opt::<Int32Type>()
            && let Some(texts) = keyed.values().as_string_opt()
        {
            return Ok(Self::Keyed(keyed.keys().clone(), texts.clone()));
        }
        let texts = cast(values, &DataType::Utf8).map_err(QueryError::internal)?;
        Ok(Self::Plain(texts.as_string().clone()))
    }

    pub(super) fn all<const N: usize>(
        batch: &RecordBatch,
        columns: [Column; N],
    ) -> Result<[Self; N], QueryError> {
        let mut all = [const { Self::Null }; N];
        for (texts, column) in all.iter_mut().zip(columns) {
            *texts = Self::of(batch, column)?;
        }
        Ok(all)
    }

    pub(super) fn get(&self, row: usize) -> Option<&str> {
        let (texts, at) = match self {
            Self::Null => return None,
            Self::Plain(texts) => (texts, row),
            Self::Keyed(keys, texts) => (texts, usize::try_from(value(keys, row)?).ok()?),
        };
        texts.is_valid(at).then(|| texts.value(at))
    }

    /// The text, empty for null.
    pub(super) fn text(&self, row: usize) -> &str {
        self.get(row).unwrap_or_default()
    }

    /// The end of the rows that are known to have the value of `row`, at most `end`.
    pub(super) fn run_end(&self, row: usize, end: usize) -> usize {
        let mut rows = row + 1..end;
        let other = match self {
            Self::Null => None,
            Self::Keyed(keys, _) if keys.null_count() == 0 => {
                let keys = keys.values();
                rows.find(|other| keys[*other] != keys[row])
            }
            Self::Keyed(keys, _) => rows.find(|other| value(keys, *other) != value(keys, row)),
            Self::Plain(_) => {
                let text = self.get(row);
                rows.find(|other| self.get(*other) != text)
            }
        };
        other.unwrap_or(end)
    }
}

/// A column of numbers.
pub(super) fn numbers<T: ArrowPrimitiveType>(
    batch: &RecordBatch,
    column: Column,
) -> Result<PrimitiveArray<T>, QueryError> {
    let Some(values) = batch.column_by_name(column.name()) else {
        return Ok(PrimitiveArray::new_null(batch.num_rows()));
    };
    if let Some(numbers) = values.as_primitive_opt() {
        return Ok(numbers.clone());
    }
    let wanted = match values.data_type() {
        DataType::Timestamp(_, zone) => DataType::Timestamp(TimeUnit::Microsecond, zone.clone()),
        _ => T::DATA_TYPE,
    };
    let numbers = cast(values, &wanted).map_err(QueryError::internal)?;
    let wrong = || QueryError::internal(format!("{} is a {wanted}", column.name()));
    numbers.as_primitive_opt().cloned().ok_or_else(wrong)
}

/// `timestamp`.
pub(super) fn times(
    batch: &RecordBatch,
) -> Result<PrimitiveArray<TimestampMicrosecondType>, QueryError> {
    numbers(batch, Column::Timestamp)
}

pub(super) fn value<T: ArrowPrimitiveType>(
    numbers: &PrimitiveArray<T>,
    row: usize,
) -> Option<T::Native> {
    numbers.is_valid(row).then(|| numbers.value(row))
}
