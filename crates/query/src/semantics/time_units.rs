//! Gives the time columns of a typed result the unit that the statement declares.
//!
//! `date_bin` and casts to `TIMESTAMP` declare nanoseconds, and Arrow clients rely on that. They are
//! computed in microseconds (`times`). The schema precedes the rows, so the start of the
//! result is examined first: a column with a year that nanoseconds do not cover stays as it is.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::DataType::{self, Timestamp};
use arrow::datatypes::TimeUnit::{Microsecond, Nanosecond};
use arrow::datatypes::{Schema, SchemaRef};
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
    if declared_schema(declared, rows.schema(), &[]) == rows.schema() {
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
    let schema = declared_schema(declared, rows.schema(), &first);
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

/// The `computed` schema, with the declared unit for each time column whose `first` rows fit it.
pub(crate) fn declared_schema(
    declared: &Schema,
    computed: SchemaRef,
    first: &[RecordBatch],
) -> SchemaRef {
    let mut fields = computed.fields().to_vec();
    for (index, (field, declared)) in fields.iter_mut().zip(declared.fields()).enumerate() {
        let unit = declared.data_type();
        if matches!(
            (unit, field.data_type()),
            (Timestamp(Nanosecond, _), Timestamp(Microsecond, _))
        ) && first
            .iter()
            .all(|batch| convert(batch.column(index), unit).is_ok())
        {
            Arc::make_mut(field).set_data_type(unit.clone());
        }
    }
    Arc::new(Schema::new_with_metadata(
        fields,
        computed.metadata().clone(),
    ))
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
