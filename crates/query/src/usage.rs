//! The table function `usage(days)`: the tenant's usage in its last days (`docs/reference/usage.md`).

use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::streaming::StreamingTable;
use datafusion::catalog::{TableFunctionArgs, TableFunctionImpl, TableProvider};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::Expr;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::future::BoxFuture;
use futures::{FutureExt as _, stream};
use watershed_schema::TenantId;
use watershed_schema::proto::UsageRow;

use crate::QueryError;
use crate::runtime::Scope;

/// Name of the function.
pub(crate) const USAGE: &str = "usage";
const DAYS_MAX: i64 = 1_831;

type Count = (&'static str, fn(&UsageRow) -> u64);
const COUNTS: [Count; 5] = [
    ("received_events", |row| row.received_events),
    ("received_bytes", |row| row.received_bytes),
    ("dropped_events", |row| row.dropped_events),
    ("dropped_bytes", |row| row.dropped_bytes),
    ("stored_events", |row| row.stored_events),
];

static SCHEMA: LazyLock<SchemaRef> = LazyLock::new(|| {
    let keys = [
        ("day", DataType::Date32),
        ("event_type", DataType::Utf8),
        ("service_name", DataType::Utf8),
    ];
    let all = keys
        .into_iter()
        .chain(COUNTS.map(|(name, _)| (name, DataType::Int64)));
    Arc::new(Schema::new(Vec::from_iter(
        all.map(|(name, kind)| Field::new(name, kind, true)),
    )))
});

/// The node's counts of events.
pub trait UsageSource: std::fmt::Debug + Send + Sync {
    /// A tenant's rows for so many days up to today.
    fn last_days(
        &self,
        tenant: TenantId,
        days: i64,
    ) -> BoxFuture<'static, Result<Vec<UsageRow>, QueryError>>;
}

/// The function, for one tenant.
#[derive(Clone, Debug)]
pub(crate) struct UsageFunction {
    pub(crate) source: Arc<dyn UsageSource>,
    pub(crate) tenant: TenantId,
}

#[derive(Debug)]
struct Call(UsageFunction, i64);

impl TableFunctionImpl for UsageFunction {
    fn call_with_args(&self, args: TableFunctionArgs) -> Result<Arc<dyn TableProvider>> {
        let days = match args.exprs() {
            [Expr::Literal(days, _)] if days.data_type().is_integer() => {
                days.cast_to(&DataType::Int64)?
            }
            _ => ScalarValue::Null,
        };
        let ScalarValue::Int64(Some(days @ 1..=DAYS_MAX)) = days else {
            return plan_err!(
                "{USAGE} takes a constant number of days, 1 to {DAYS_MAX}; 1 is today"
            );
        };
        let call = Arc::new(Call(self.clone(), days));
        Ok(Arc::new(StreamingTable::try_new(
            Arc::clone(&SCHEMA),
            vec![call],
        )?))
    }
}

impl PartitionStream for Call {
    fn schema(&self) -> &SchemaRef {
        &SCHEMA
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let rows = self.0.source.last_days(self.0.tenant.clone(), self.1);
        let rows = rows.map(|rows| batch(&rows.map_err(|error| Scope::current().fail(error))?));
        Box::pin(RecordBatchStreamAdapter::new(
            Arc::clone(&SCHEMA),
            stream::once(rows),
        ))
    }
}

fn batch(rows: &[UsageRow]) -> Result<RecordBatch> {
    let texts = |text: fn(&UsageRow) -> &str| -> ArrayRef {
        let texts = rows
            .iter()
            .map(|row| Some(text(row)).filter(|text| !text.is_empty()));
        Arc::new(StringArray::from_iter(texts))
    };
    let days = cast(&texts(|row| &row.day), &DataType::Date32)?;
    let mut columns = vec![
        days,
        texts(|row| &row.event_type),
        texts(|row| &row.service),
    ];
    for (_, count) in COUNTS {
        let counts = rows.iter().map(|row| count(row).cast_signed());
        columns.push(Arc::new(Int64Array::from_iter_values(counts)));
    }
    Ok(RecordBatch::try_new(Arc::clone(&SCHEMA), columns)?)
}
