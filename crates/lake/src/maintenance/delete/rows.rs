//! The rows of a file that a filter matches.

use arrow::array::BooleanBufferBuilder;
use arrow::buffer::BooleanBuffer;
use iceberg::table::Table;

use super::DeleteFilter;
use super::links::Links;
use crate::LakeError;
use crate::maintenance::compact::cleared::Cleared;
use crate::maintenance::compact::live::LiveFile;
use crate::read::columns::each_batch;
use crate::storage::Files;

/// The effect of a filter on a file.
pub(crate) struct Matched {
    pub(crate) gone: BooleanBuffer,
    /// The expired rows that persons need, and that still have other values.
    pub(crate) cleared: Vec<Cleared>,
}

/// Marks the rows to delete, reading only the filter's columns.
pub(crate) async fn matching_rows(
    table: &Table,
    files: &Files,
    file: &LiveFile,
    delete_filter: &DeleteFilter,
) -> Result<Matched, LakeError> {
    let (mut gone, mut links) = (BooleanBufferBuilder::new(0), Links::default());
    let columns = Vec::from_iter(delete_filter.columns());
    each_batch(table, files, (&file.path, file.bytes), &columns, |batch| {
        let mask = delete_filter.mask(batch)?;
        if delete_filter.has_types() {
            links.add(delete_filter, batch, mask.values(), gone.len())?;
        }
        gone.append_buffer(mask.values());
        Ok(())
    })
    .await?;
    let cleared = links.spare(&mut gone);
    Ok(Matched {
        gone: gone.finish(),
        cleared,
    })
}
