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
    rewrite(
        &batch,
        |kind| matches!(kind, DataType::Timestamp(_, Some(_))),
        time::localize,
    )
}

/// Puts `'` before text that starts like a spreadsheet formula. Numbers keep their sign.
pub(super) fn without_formulas(batch: &RecordBatch) -> Result<RecordBatch> {
    rewrite(batch, is_text, |text| {
        let is_formula = text.starts_with(['=', '+', '-', '@', '\t', '\r', '\n']);
        format!("{}{text}", if is_formula { "'" } else { "" })
    })
}

fn is_text(kind: &DataType) -> bool {
    match kind {
        DataType::Dictionary(_, values) => is_text(values),
        _ => matches!(
            kind,
            DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View
        ),
    }
}

/// Applies `change` to all column names, and to the values of the selected types.
fn rewrite(
    batch: &RecordBatch,
    selects: fn(&DataType) -> bool,
    change: fn(&str) -> String,
) -> Result<RecordBatch> {
    let mut columns = Vec::new();
    for (field, column) in batch.schema_ref().fields().iter().zip(batch.columns()) {
        let mut column: ArrayRef = Arc::clone(column);
        if selects(field.data_type()) {
            let texts = arrow::compute::cast(&column, &DataType::Utf8)?;
            let changed = texts.as_string::<i32>().iter().map(|text| text.map(change));
            column = Arc::new(changed.collect::<StringArray>());
        }
        columns.push((change(field.name()), column));
    }
    RecordBatch::try_from_iter(columns)
}
