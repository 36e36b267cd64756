//! The size that values have when they are copied, whatever buffers they share now.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray as _, OffsetSizeTrait, RecordBatch};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;

/// The bytes of some rows of an array.
pub(crate) fn of_rows(array: &dyn Array, rows: Range<usize>) -> usize {
    fn span<O: OffsetSizeTrait>(offsets: &[O], rows: &Range<usize>) -> Range<usize> {
        offsets[rows.start].as_usize()..offsets[rows.end].as_usize()
    }
    let viewed = |views: &[u128]| -> usize {
        let length = |view: &u128| (view & 0xffff_ffff) as usize;
        views[rows.clone()].iter().map(length).sum()
    };
    let contents = match array.data_type() {
        DataType::Utf8 => span(array.as_string::<i32>().offsets(), &rows).len(),
        DataType::LargeUtf8 => span(array.as_string::<i64>().offsets(), &rows).len(),
        DataType::Binary => span(array.as_binary::<i32>().offsets(), &rows).len(),
        DataType::LargeBinary => span(array.as_binary::<i64>().offsets(), &rows).len(),
        DataType::Utf8View => viewed(array.as_string_view().views()),
        DataType::BinaryView => viewed(array.as_binary_view().views()),
        DataType::List(_) => {
            let list = array.as_list::<i32>();
            of_rows(list.values(), span(list.offsets(), &rows))
        }
        DataType::LargeList(_) => {
            let list = array.as_list::<i64>();
            of_rows(list.values(), span(list.offsets(), &rows))
        }
        DataType::Map(..) => of_rows(
            array.as_map().entries(),
            span(array.as_map().offsets(), &rows),
        ),
        DataType::Struct(fields) => {
            // Every format of text repeats the names for each value.
            let names: usize = fields.iter().map(|field| field.name().len()).sum();
            let values = array.as_struct().columns().iter();
            names * rows.len() + values.map(|one| of_rows(one, rows.clone())).sum::<usize>()
        }
        DataType::Dictionary(..) => {
            let values = array.as_any_dictionary().values();
            of_array(values) / values.len().max(1) * rows.len()
        }
        fixed if is_fixed(fixed) => 0,
        _ => array.get_buffer_memory_size() / array.len().max(1) * rows.len(),
    };
    contents + rows.len() * array.data_type().primitive_width().unwrap_or(4)
}

/// Whether all values of a type have the same small size.
pub(crate) fn is_fixed(data_type: &DataType) -> bool {
    data_type.is_primitive() || matches!(data_type, DataType::Boolean | DataType::Null)
}

pub(crate) fn of_array(array: &dyn Array) -> usize {
    of_rows(array, 0..array.len())
}

/// The bytes of a batch's values when they are copied, with the names in its structs.
#[must_use]
pub fn of_batch(batch: &RecordBatch) -> usize {
    batch.columns().iter().map(|column| of_array(column)).sum()
}

/// The bytes of the largest value.
pub(crate) fn of_widest(array: &dyn Array) -> usize {
    if let Some(texts) = array.as_string_opt::<i32>() {
        return texts.offsets().lengths().max().map_or(0, |bytes| bytes + 4);
    }
    let is_uniform = is_fixed(array.data_type()) || array.null_count() == array.len();
    let rows = if is_uniform {
        array.len().min(1)
    } else {
        array.len()
    };
    (0..rows)
        .map(|row| of_rows(array, row..row + 1))
        .max()
        .unwrap_or(0)
}

/// The bytes of the copies that are made when `lists` of the list columns are unnested.
pub(crate) fn of_unnested(batch: &RecordBatch, lists: usize) -> usize {
    let (mut elements, mut copied_bytes, mut list_bytes) = (0, 0, Vec::new());
    for column in batch.columns() {
        match column.as_list_opt::<i32>() {
            Some(list) => {
                elements = elements.max(list.offsets().lengths().sum());
                list_bytes.push(of_widest(column));
            }
            None => copied_bytes += of_widest(column),
        }
    }
    list_bytes.sort_unstable();
    elements * (copied_bytes + list_bytes.iter().skip(lists).sum::<usize>())
}

/// A slice of string views refers to all buffers of its batch, and Arrow IPC would send them all.
pub fn compact(batch: RecordBatch) -> Result<RecordBatch, ArrowError> {
    if batch
        .columns()
        .iter()
        .all(|column| column.as_string_view_opt().is_none())
    {
        return Ok(batch);
    }
    let columns = batch
        .columns()
        .iter()
        .map(|column| match column.as_string_view_opt() {
            Some(views) => Arc::new(views.gc()) as ArrayRef,
            None => Arc::clone(column),
        });
    RecordBatch::try_new(batch.schema(), columns.collect())
}
