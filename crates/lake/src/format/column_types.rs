//! Conversions of columns whose type has changed since their file was written.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray as _, ListArray, MapArray, StructArray, new_null_array,
};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, FieldRef, Fields};
use arrow::error::ArrowError;
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;

/// Converts a column of a file to the type that the table has for it now.
pub(crate) fn as_type(column: &ArrayRef, field: &FieldRef) -> Result<ArrayRef, ArrowError> {
    let nulls = || column.nulls().cloned();
    Ok(match (column.data_type(), field.data_type()) {
        (from, to) if from == to => Arc::clone(column),
        (DataType::Struct(_), DataType::Struct(members)) => {
            Arc::new(with_members(column.as_struct(), members)?)
        }
        (DataType::List(_), DataType::List(item)) => {
            let list = column.as_list::<i32>();
            let (offsets, values) = (list.offsets().clone(), as_type(list.values(), item)?);
            Arc::new(ListArray::try_new(
                Arc::clone(item),
                offsets,
                values,
                nulls(),
            )?)
        }
        (DataType::Map(..), DataType::Map(entry, is_sorted)) => {
            let map = column.as_map();
            let entries = as_type(&(Arc::new(map.entries().clone()) as _), entry)?;
            let (offsets, entries) = (map.offsets().clone(), entries.as_struct().clone());
            Arc::new(MapArray::try_new(
                Arc::clone(entry),
                offsets,
                entries,
                nulls(),
                *is_sorted,
            )?)
        }
        (_, to) => {
            // A value that does not fit is an error, not an empty field.
            let strict = CastOptions {
                safe: false,
                ..CastOptions::default()
            };
            cast_with_options(column, to, &strict)?
        }
    })
}

/// Matches the members of a struct by field id, or by name in a file without ids.
fn with_members(stored: &StructArray, members: &Fields) -> Result<StructArray, ArrowError> {
    let member = |wanted: &FieldRef| {
        let is_wanted = |field: &FieldRef| match field.metadata().get(PARQUET_FIELD_ID_META_KEY) {
            Some(id) => wanted.metadata().get(PARQUET_FIELD_ID_META_KEY) == Some(id),
            None => field.name() == wanted.name(),
        };
        match stored.fields().iter().position(is_wanted) {
            Some(index) => as_type(stored.column(index), wanted),
            None => Ok(new_null_array(wanted.data_type(), stored.len())),
        }
    };
    let columns = members.iter().map(member).collect::<Result<_, _>>()?;
    StructArray::try_new(members.clone(), columns, stored.nulls().cloned())
}
