//! The functions behind the figures of spans. The state of the aggregates is [`Tallies`].

use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, AsArray as _, BooleanArray, Float64Array, Int64Array};
use arrow::datatypes::DataType::{self, Binary, Boolean, Float64, Int64, Utf8};
use arrow::datatypes::{Float64Type, Int64Type};
use bincode::Options as _;
use datafusion::common::{Result, ScalarValue, exec_datafusion_err};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, ColumnarValue, ScalarUDF, Volatility, create_udaf, create_udf,
};
use watershed_traces::series::BOUNDS_S;
use watershed_traces::{Requests, Tallies, span_kind, span_weight};

use super::map_values;

/// OTLP's numbers of the kinds of spans. A receiver may read an unspecified one as internal.
pub const SERVER: i64 = 2;
pub const CLIENT: i64 = 3;
pub const PRODUCER: i64 = 4;
pub const CONSUMER: i64 = 5;

/// Takes a span's kind, and the results for a consumer and for an internal span. None of them is
/// null. `CASE` would copy the rows of each branch, at several times the cost.
pub static IS_REQUEST: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    let invoke = |arguments: &[ColumnarValue]| {
        let columns = ColumnarValue::values_to_arrays(arguments)?;
        let kinds = columns[0].as_primitive::<Int64Type>();
        let [consumer, internal] = [1, 2].map(|at| columns[at].as_boolean().values());
        let is = |kind| {
            BooleanArray::from_unary(kinds, |one| one == kind)
                .into_parts()
                .0
        };
        let (server, is_consumer) = (is(SERVER), is(CONSUMER));
        let is_internal = !&(&(&server | &is_consumer) | &(&is(CLIENT) | &is(PRODUCER)));
        let all = &(&server | &(&is_consumer & consumer)) | &(&is_internal & internal);
        Ok(ColumnarValue::Array(Arc::new(BooleanArray::from(all))))
    };
    let (takes, invoke) = (vec![Int64, Boolean, Boolean], Arc::new(invoke));
    Arc::new(create_udf(
        "_is_request",
        takes,
        Boolean,
        Volatility::Immutable,
        invoke,
    ))
});
/// OTLP's number of the kind in a span's `data`.
pub static SPAN_KIND: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    of_data("_span_kind", Int64, |data| {
        let kinds = texts(data).map(|data| i64::from(span_kind(data)));
        Arc::new(Int64Array::from_iter_values(kinds))
    })
});
/// The number of spans that the one with this `data` represents.
pub static SPAN_WEIGHT: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    of_data("_span_weight", Float64, |data| {
        Arc::new(Float64Array::from_iter_values(texts(data).map(span_weight)))
    })
});

/// The number of bounds of the histograms of spans that are below a duration.
pub(super) fn duration_bucket() -> ScalarUDF {
    let bounds_ms = BOUNDS_S.map(|bound| (bound * 1000.0).round());
    let below = move |ms: f64| {
        bounds_ms
            .iter()
            .map(|bound| i64::from(*bound < ms))
            .sum::<i64>()
    };
    let invoke = move |durations: &[ColumnarValue]| {
        map_values(&durations[0], |durations| {
            let durations = durations.as_primitive::<Float64Type>().iter();
            let buckets = durations.map(|ms| ms.map_or(0, below));
            Ok(Arc::new(Int64Array::from_iter_values(buckets)))
        })
    };
    create_udf(
        "_duration_bucket",
        vec![Float64],
        Int64,
        Volatility::Immutable,
        Arc::new(invoke),
    )
}

fn texts(data: &ArrayRef) -> impl Iterator<Item = &str> {
    data.as_string::<i32>()
        .iter()
        .map(Option::unwrap_or_default)
}

fn of_data(name: &str, returns: DataType, read: fn(&ArrayRef) -> ArrayRef) -> Arc<ScalarUDF> {
    let invoke = move |data: &[ColumnarValue]| map_values(&data[0], |data| Ok(read(data)));
    let invoke = Arc::new(invoke);
    Arc::new(create_udf(
        name,
        vec![Utf8],
        returns,
        Volatility::Immutable,
        invoke,
    ))
}

/// Adds the arguments of an aggregate to its state.
type Update = fn(&mut Tallies, &[ArrayRef]) -> Result<()>;

pub(super) fn aggregates() -> [AggregateUDF; 2] {
    let request = [Utf8, Utf8, Utf8, Int64, Float64, Boolean];
    let with = |more: &[DataType]| [&request[..], more].concat();
    [
        // It takes whether a span counts: as a condition, that would cut every column into short runs.
        aggregate(
            "_requests",
            with(&[Boolean, Float64]),
            |tallies, columns| {
                let weights = columns[6]
                    .as_boolean()
                    .iter()
                    .zip(columns[7].as_primitive::<Float64Type>());
                let weights =
                    weights.map(|(is_counted, weight)| weight.filter(|_| is_counted == Some(true)));
                tallies.add(&requests(columns, &weights.collect()));
                Ok(())
            },
        ),
        // `watershed services` of release 0.1.2 passes all spans, whether each is a root, and its `data`.
        aggregate(
            "_request_tallies",
            with(&[Boolean, Utf8]),
            |tallies, columns| {
                let spans = columns[6].as_boolean().iter().zip(texts(&columns[7]));
                let weights = spans.map(|(is_root, data)| {
                    let is_counted = is_root == Some(true) || matches!(span_kind(data), 2 | 5);
                    is_counted.then(|| span_weight(data))
                });
                tallies.add(&requests(columns, &weights.collect()));
                Ok(())
            },
        ),
    ]
}

fn requests<'a>(columns: &'a [ArrayRef], weight: &'a Float64Array) -> Requests<'a> {
    Requests {
        group: [0, 1, 2].map(|at| columns[at].as_string()),
        step: columns[3].as_primitive(),
        duration_ms: columns[4].as_primitive(),
        is_failed: columns[5].as_boolean(),
        weight,
    }
}

/// The result is the state as JSON.
fn aggregate(name: &str, takes: Vec<DataType>, update: Update) -> AggregateUDF {
    let start = move |_: datafusion::logical_expr::function::AccumulatorArgs<'_>| {
        let tallies = Tallies::default();
        Ok(Box::new(Counter { tallies, update }) as Box<dyn Accumulator>)
    };
    let (returns, state) = (Arc::new(Utf8), Arc::new(vec![Binary]));
    create_udaf(
        name,
        takes,
        returns,
        Volatility::Immutable,
        Arc::new(start),
        state,
    )
}

fn encoded(value: &impl serde::Serialize) -> Result<ScalarValue> {
    let bytes = bincode::options().serialize(value);
    Ok(ScalarValue::Binary(Some(bytes.map_err(|error| {
        exec_datafusion_err!("tallies: {error}")
    })?)))
}

fn decoded<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let value = bincode::options().deserialize(bytes);
    value.map_err(|error| exec_datafusion_err!("tallies: {error}"))
}

#[derive(Debug)]
struct Counter {
    tallies: Tallies,
    update: Update,
}

impl Accumulator for Counter {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        (self.update)(&mut self.tallies, columns)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for state in states[0].as_binary::<i32>().iter().flatten() {
            self.tallies.merge(&decoded(state)?);
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![encoded(&self.tallies)?])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let json = serde_json::to_string(&self.tallies);
        Ok((json.map_err(|error| exec_datafusion_err!("tallies: {error}"))?).into())
    }

    fn size(&self) -> usize {
        // The JSON exists beside the lists.
        size_of::<Self>() + 2 * self.tallies.bytes()
    }
}
