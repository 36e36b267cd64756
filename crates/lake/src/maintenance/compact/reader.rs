//! Columns of one file, a batch at a time, as the table has them.
//!
//! String batches are views of their pages, and an open reader retains its current page. When
//! memory is short, the reader is closed and the batch copied, so many inputs cost time instead of
//! memory.

use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, new_null_array};
use arrow::compute::nullif;
use arrow::datatypes::{DataType, FieldRef};

use super::source::{Batch, Batches, Chunks, Source};
use crate::LakeError;
use crate::format::column_types::as_type;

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
            let batch = batch.map_err(|error| self.source.file.blame(error.into()))?;
            if batch.num_rows() > 0 {
                let (from_row, rows) = (self.batch.from_row, batch.num_rows());
                self.batch.from_row += rows;
                let column = |(place, (id, field)): (&Option<usize>, &(i32, FieldRef))| {
                    let Some(place) = place else {
                        return Ok(new_null_array(field.data_type(), rows));
                    };
                    let mut values = as_type(batch.column(*place), field)?;
                    for cleared in self.source.cleared.iter().filter(|_| field.is_nullable()) {
                        if let Some(without) = cleared.rows_without(*id) {
                            values = nullif(&values, &without.slice(from_row, rows))?;
                        }
                    }
                    Ok::<_, LakeError>(values)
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

/// The same values without the pages that they are views of.
pub(crate) fn copied(column: &ArrayRef) -> ArrayRef {
    match column.data_type() {
        DataType::Utf8View => Arc::new(column.as_string_view().gc()),
        DataType::BinaryView => Arc::new(column.as_binary_view().gc()),
        _ => Arc::clone(column),
    }
}
