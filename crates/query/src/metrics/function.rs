//! The table function `promql(query [, time])` or `promql(query, start, end, step)`: a row for each sample.

use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, Float64Array, RecordBatch, StringArray, TimestampMicrosecondArray};
use arrow::compute::kernels::cast_utils::string_to_timestamp_nanos;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::streaming::StreamingTable;
use datafusion::catalog::{TableFunctionArgs, TableFunctionImpl, TableProvider};
use datafusion::common::{
    DFSchema, DataFusionError, Result, ScalarValue, plan_datafusion_err, plan_err,
};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::optimizer::simplify_expressions::ExprSimplifier;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::{FutureExt as _, TryStreamExt as _, stream};
use watershed_documents::duration::prometheus_ms;
use watershed_execution::metrics::{Charged, PromQuery, Reader, evaluate};
use watershed_promql::{Answer, NAME, Query, Series, Steps, Value};
use watershed_schema::arrow::data_type;
use watershed_schema::{Kind, TenantId};
use watershed_series::json;

use crate::Engine;
use crate::runtime::Scope;

/// Name of the function.
pub(crate) const PROMQL: &str = "promql";
const USAGE: &str =
    "promql takes a query as text and then a time, or a start, an end and a step, all constant";
const BATCH_ROWS: usize = 1024;
const DAY_MS: i64 = 86_400_000;

static SCHEMA: LazyLock<SchemaRef> = LazyLock::new(|| {
    Arc::new(Schema::new(vec![
        Field::new("name", DataType::Utf8, true),
        Field::new("labels", DataType::Utf8, false),
        Field::new("timestamp", data_type(Kind::Time), false),
        Field::new("value", DataType::Float64, true),
        Field::new("histogram", DataType::Utf8, true),
        Field::new("warnings", DataType::Utf8, true),
    ]))
});

/// The function, for one tenant.
#[derive(Clone, Debug)]
pub(crate) struct PromqlFunction {
    pub(crate) engine: Engine,
    pub(crate) tenant: TenantId,
}

#[derive(Debug)]
struct Call(PromqlFunction, PromQuery);

impl TableFunctionImpl for PromqlFunction {
    fn call_with_args(&self, args: TableFunctionArgs) -> Result<Arc<dyn TableProvider>> {
        let now = chrono::Utc::now();
        let context = SimplifyContext::builder()
            .with_query_execution_start_time(Some(now))
            .build();
        let simplifier = ExprSimplifier::new(context);
        let constant = |expr: &Expr| match simplifier
            .simplify(simplifier.coerce(expr.clone(), &DFSchema::empty())?)?
        {
            Expr::Literal(value, _) if !value.is_null() => Ok(value),
            _ => plan_err!("{USAGE}"),
        };
        let values = args
            .exprs()
            .iter()
            .map(constant)
            .collect::<Result<Vec<_>>>()?;
        let steps = match &values[..] {
            [_] => Steps::instant(now.timestamp_millis()),
            [_, at] => Steps::instant(time_ms(at)?),
            [_, start, end, step] => Steps {
                start_ms: time_ms(start)?,
                end_ms: time_ms(end)?,
                step_ms: step_ms(step)?,
            },
            _ => return plan_err!("{USAGE}"),
        };
        let Some(text) = values[0].try_as_str().flatten() else {
            return plan_err!("{USAGE}");
        };
        let parsed = Query::parse(text, steps, 1)
            .map_err(|error| plan_datafusion_err!("{PROMQL}: {error}"))?;
        if parsed.kind() == watershed_promql::Kind::String {
            return plan_err!("{PROMQL}: the result is a string, which has no samples");
        }
        let query = PromQuery {
            text: text.to_owned(),
            steps,
            lookback_ms: None,
            deadline: None,
        };
        let call = Arc::new(Call(self.clone(), query));
        Ok(Arc::new(StreamingTable::try_new(
            Arc::clone(&SCHEMA),
            vec![call],
        )?))
    }
}

fn time_ms(value: &ScalarValue) -> Result<i64> {
    match (value, value.try_as_str().flatten()) {
        (ScalarValue::TimestampSecond(Some(s), _), _) => Ok(s.saturating_mul(1000)),
        (ScalarValue::TimestampMillisecond(Some(ms), _), _) => Ok(*ms),
        (ScalarValue::TimestampMicrosecond(Some(us), _), _) => Ok(us.div_euclid(1000)),
        (ScalarValue::TimestampNanosecond(Some(ns), _), _) => Ok(ns.div_euclid(1_000_000)),
        (_, Some(text)) => match string_to_timestamp_nanos(text) {
            Ok(ns) => Ok(ns.div_euclid(1_000_000)),
            Err(error) => plan_err!("{PROMQL}: '{text}' is not a time: {error}"),
        },
        _ => plan_err!("{PROMQL}: {value} is not a time"),
    }
}

fn step_ms(value: &ScalarValue) -> Result<i64> {
    let ms = match value {
        ScalarValue::IntervalMonthDayNano(Some(step)) if step.months == 0 => {
            Some(i64::from(step.days) * DAY_MS + step.nanoseconds / 1_000_000)
        }
        other => other.try_as_str().flatten().and_then(prometheus_ms),
    };
    let wrong = || {
        plan_datafusion_err!(
            "{PROMQL}: the step {value} is not a positive duration, such as '30s' or INTERVAL '1 minute'"
        )
    };
    ms.filter(|ms| *ms > 0).ok_or_else(wrong)
}

impl PartitionStream for Call {
    fn schema(&self) -> &SchemaRef {
        &SCHEMA
    }

    fn execute(&self, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let (PromqlFunction { engine, tenant }, query) = (self.0.clone(), self.1.clone());
        let (pool, time_ms) = (Arc::clone(context.memory_pool()), query.steps.start_ms);
        let answer = Reader::run(engine.backend(), tenant, pool, move |reader| {
            evaluate::run(reader, query.clone())
        });
        let rows = stream::once(answer.boxed()).map_err(|error| Scope::current().fail(error));
        let rows = rows
            .map_ok(move |answer| stream::iter(batches(answer, time_ms)))
            .try_flatten();
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&SCHEMA), rows))
    }
}

/// A series, its labels as JSON, and the position of a sample among its floats and then its histograms.
type Sample = (Arc<(Series, String)>, usize);

fn batches(
    answer: Charged<Answer>,
    time_ms: i64,
) -> impl Iterator<Item = Result<RecordBatch>> + Send {
    let (answer, memory) = answer.into_parts();
    let series = match answer.value {
        Value::Vector(series) | Value::Matrix(series) => series,
        Value::Scalar(value) => {
            let floats = watershed_promql::Samples {
                times: [time_ms].into(),
                values: vec![value],
            };
            vec![Series {
                floats,
                ..Series::default()
            }]
        }
        Value::String(_) => Vec::new(),
    };
    let warnings = Some(answer.warnings.join("\n")).filter(|text| !text.is_empty());
    let mut samples = series.into_iter().flat_map(|series| {
        let count = series.floats.times.len() + series.histograms.times.len();
        let labels = json::labels_text(&series.labels.with(NAME, ""));
        let series = Arc::new((series, labels));
        (0..count).map(move |at| (Arc::clone(&series), at))
    });
    std::iter::from_fn(move || {
        let (_held, mut bytes) = (&memory, 0);
        let mut rows = Vec::new();
        while rows.len() < BATCH_ROWS && bytes < 1 << 20 {
            let Some(sample) = samples.next() else { break };
            bytes += sample.0.1.len();
            rows.push(sample);
        }
        (!rows.is_empty()).then(|| batch(&rows, warnings.as_deref()))
    })
}

fn batch(rows: &[Sample], warnings: Option<&str>) -> Result<RecordBatch> {
    let series = || rows.iter().map(|(series, at)| (&series.0, *at));
    let names =
        series().map(|(series, _)| Some(series.labels.get(NAME)).filter(|name| !name.is_empty()));
    let times = series().map(|(series, at)| {
        let floats = &series.floats.times;
        floats
            .get(at)
            .unwrap_or_else(|| &series.histograms.times[at - floats.len()])
            .saturating_mul(1000)
    });
    let histograms = series().map(|(series, at)| {
        Some(json::histogram_text(
            &series.histograms.values[at.checked_sub(series.floats.times.len())?],
        ))
    });
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from_iter(names)),
        Arc::new(StringArray::from_iter_values(
            rows.iter().map(|(series, _)| &series.1),
        )),
        Arc::new(
            TimestampMicrosecondArray::from_iter_values(times)
                .with_data_type(data_type(Kind::Time)),
        ),
        Arc::new(Float64Array::from_iter(
            series().map(|(series, at)| series.floats.values.get(at).copied()),
        )),
        Arc::new(StringArray::from_iter(histograms)),
        Arc::new(StringArray::from_iter(rows.iter().map(|_| warnings))),
    ];
    RecordBatch::try_new(Arc::clone(&SCHEMA), columns).map_err(DataFusionError::from)
}
