//! Gives the time columns of a typed result the unit that the statement declares.
//!
//! `date_bin` and casts to `TIMESTAMP` declare nanoseconds, and Arrow clients rely on that. They are
//! computed in microseconds (`times`). The schema precedes the rows, so the start of the
//! result is examined first: a column with a year that nanoseconds do not cover stays as it is.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::DataType::{self, Timestamp};
use arrow::datatypes::Schema;
use arrow::datatypes::TimeUnit::{Microsecond, Nanosecond};
use datafusion::common::{Result, exec_datafusion_err};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use crate::runtime::width;

const EXAMINED_BYTES: usize = 1 << 20;

pub(crate) async fn as_declared(
    declared: &Schema,
    mut rows: SendableRecordBatchStream,
) -> Result<SendableRecordBatchStream> {
    let mut fields = rows.schema().fields().to_vec();
    let changed: Vec<usize> = (0..fields.len().min(declared.fields().len()))
        .filter(|index| {
            let types = (
                declared.field(*index).data_type(),
                fields[*index].data_type(),
            );
            matches!(types, (Timestamp(Nanosecond, _), Timestamp(Microsecond, _)))
        })
        .collect();
    if changed.is_empty() {
        return Ok(rows);
    }
    rows = Box::pin(RecordBatchStreamAdapter::new(rows.schema(), rows.fuse()));
    let (mut first, mut bytes) = (Vec::new(), 0);
    while bytes < EXAMINED_BYTES
        && let Some(batch) = rows.try_next().await?
    {
        bytes += width::of_batch(&batch);
        first.push(batch);
    }
    for index in changed {
        let unit = declared.field(index).data_type();
        if first
            .iter()
            .all(|batch| convert(batch.column(index), unit).is_ok())
        {
            Arc::make_mut(&mut fields[index]).set_data_type(unit.clone());
        }
    }
    let schema = Arc::new(Schema::new(fields));
    let batches = stream::iter(first).map(Ok).chain(rows).map({
        let schema = Arc::clone(&schema);
        move |batch| {
            let batch = batch?;
            let columns = batch.columns().iter().zip(schema.fields());
            let columns = columns.map(|(values, field)| convert(values, field.data_type()));
            Ok(RecordBatch::try_new(
                Arc::clone(&schema),
                columns.collect::<Result<_>>()?,
            )?)
        }
    });
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, batches)))
}

fn convert(values: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    let exact = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    cast_with_options(values, to, &exact).map_err(|_overflow| {
        exec_datafusion_err!(
            "nanoseconds cover only the years 1677 to 2262: cast the result to TIMESTAMP(6)"
        )
    })
}
