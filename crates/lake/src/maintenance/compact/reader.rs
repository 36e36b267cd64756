//! Columns of one file, a batch at a time, as the table has them.
//!
//! String batches are views of their pages, and an open reader retains its current page. When
//! memory is short, the reader is closed and the batch copied, so many inputs cost time instead of
//! memory.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray as _, ListArray, MapArray, StructArray, new_null_array,
};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, FieldRef, Fields};
use arrow::error::ArrowError;
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;

use super::source::{Batch, Batches, Chunks, Source};
use crate::LakeError;

/// Columns of one file; what the file is too old to have is empty.
pub(crate) struct Reader<'a> {
    source: &'a Source,
    chunks: &'a Chunks,
    columns: &'a [(i32, FieldRef)],
    /// Where the next batch begins.
    batch: Batch,
    open: Option<Open>,
}

/// Of each column its place in a batch, and the batches.
type Open = (Vec<Option<usize>>, Batches);

impl<'a> Reader<'a> {
    pub(crate) fn new(
        source: &'a Source,
        chunks: &'a Chunks,
        columns: &'a [(i32, FieldRef)],
        batch: Batch,
    ) -> Self {
        Self {
            source,
            chunks,
            columns,
            batch,
            open: None,
        }
    }

    /// The next rows.
    pub(crate) fn next(&mut self) -> Result<Option<Vec<ArrayRef>>, LakeError> {
        let (places, batches) = match &mut self.open {
            Some(open) => open,
            None => self
                .open
                .insert(opened(self.source, self.chunks, self.columns, self.batch)?),
        };
        for batch in batches.by_ref() {
            let batch = batch?;
            if batch.num_rows() > 0 {
                self.batch.from_row += batch.num_rows();
                let column = |(place, (_, field)): (&Option<usize>, &(i32, FieldRef))| match place {
                    Some(place) => as_type(batch.column(*place), field),
                    None => Ok(new_null_array(field.data_type(), batch.num_rows())),
                };
                return Ok(Some(
                    places
                        .iter()
                        .zip(self.columns)
                        .map(column)
                        .collect::<Result<_, _>>()?,
                ));
            }
        }
        Ok(None)
    }

    /// Lets go of the page that it is in; the next batch decodes that once more.
    pub(crate) fn rest(&mut self) {
        self.open = None;
    }
}

fn opened(
    source: &Source,
    chunks: &Chunks,
    columns: &[(i32, FieldRef)],
    batch: Batch,
) -> Result<Open, LakeError> {
    let ids: Vec<i32> = columns.iter().map(|(id, _)| *id).collect();
    source.read(chunks, &ids, batch)
}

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

/// The same values without the pages that they are views of.
pub(crate) fn copied(column: &ArrayRef) -> ArrayRef {
    match column.data_type() {
        DataType::Utf8View => Arc::new(column.as_string_view().gc()),
        DataType::BinaryView => Arc::new(column.as_binary_view().gc()),
        _ => Arc::clone(column),
    }
}
