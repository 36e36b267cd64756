//! The values that a rewrite leaves out of rows that stay.

use arrow::array::{BooleanArray, BooleanBufferBuilder};
use arrow::buffer::BooleanBuffer;
use watershed_schema::Column;

use crate::schema;

/// Rows of a file that keep only some columns. They lose those of other engines too.
#[derive(Clone)]
pub(crate) struct Cleared {
    rows: BooleanBuffer,
    kept_ids: Vec<i32>,
}

impl Cleared {
    /// The rows with these numbers in a file of `file_rows`.
    pub(crate) fn new(numbers: &[usize], file_rows: usize, kept: &[Column]) -> Self {
        let mut rows = BooleanBufferBuilder::new(file_rows);
        rows.append_n(file_rows, false);
        numbers.iter().for_each(|row| rows.set_bit(*row, true));
        // The file stays sorted.
        let kept = kept.iter().copied().chain(schema::SORT_KEYS);
        Self {
            rows: rows.finish(),
            kept_ids: kept.map(schema::id).collect(),
        }
    }

    /// The same for one row group.
    pub(super) fn slice(&self, from_row: usize, rows: usize) -> Self {
        Self {
            rows: self.rows.slice(from_row, rows),
            kept_ids: self.kept_ids.clone(),
        }
    }

    /// The rows that lose the column with this field id, if any may.
    pub(super) fn rows_without(&self, id: i32) -> Option<BooleanArray> {
        (!self.kept_ids.contains(&id)).then(|| self.rows.clone().into())
    }
}
