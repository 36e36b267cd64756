//! Rewrites the values of a result for display.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, StringArray};
use arrow::datatypes::DataType;
use arrow::error::Result;

use crate::time::{self, Zone};

/// Converts times to text in the zone of `--tz`.
pub(super) fn local_times(batch: RecordBatch) -> Result<RecordBatch> {
    if !Zone::is_selected() {
        return Ok(batch);
    }
    let mut columns = Vec::new();
    for (field, column) in batch.schema_ref().fields().iter().zip(batch.columns()) {
        let mut column: ArrayRef = Arc::clone(column);
        if matches!(field.data_type(), DataType::Timestamp(_, Some(_))) {
            let texts = arrow::compute::cast(&column, &DataType::Utf8)?;
            let changed = texts
                .as_string::<i32>()
                .iter()
                .map(|text| text.map(time::localize));
            column = Arc::new(changed.collect::<StringArray>());
        }
        columns.push((field.name(), column));
    }
    RecordBatch::try_from_iter(columns)
}
