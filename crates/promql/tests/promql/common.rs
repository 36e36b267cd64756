//! Runs queries over series in memory.

use std::cell::Cell;

use watershed_promql::{Answer, Error, Query, Samples, Selector, Series, Steps, Value, Watch};

use crate::notation;

pub(crate) const LOOKBACK_MS: i64 = 300_000;

/// Records what the evaluator requests, and refuses beyond its limits.
#[derive(Default)]
pub(crate) struct Limits {
    pub(crate) bytes_max: Option<usize>,
    pub(crate) checks_max: Option<usize>,
    pub(crate) peak_bytes: Cell<usize>,
    pub(crate) checks: Cell<usize>,
}

impl Watch for Limits {
    fn is_cancelled(&self) -> bool {
        self.checks.update(|checks| checks + 1);
        self.checks_max.is_some_and(|max| self.checks.get() > max)
    }

    fn resize(&self, bytes: usize) -> bool {
        self.peak_bytes.update(|peak| peak.max(bytes));
        self.bytes_max.is_none_or(|max| bytes <= max)
    }
}

fn cut<T: Clone>(samples: &Samples<T>, selector: &Selector) -> Samples<T> {
    let from = samples
        .times
        .partition_point(|time| *time < selector.from_ms);
    let to = samples
        .times
        .partition_point(|time| *time <= selector.to_ms);
    Samples {
        times: samples.times[from..to].into(),
        values: samples.values[from..to].to_vec(),
    }
}

/// Exactly the samples that a query requests for some steps.
pub(crate) fn read(query: &Query, steps: Steps, data: &[Series]) -> Vec<Vec<Series>> {
    let read = |selector: Selector| {
        let matches = |series: &&Series| {
            let mut matchers = selector.matchers.iter();
            matchers.all(|matcher| matcher.matches(series.labels.get(matcher.name())))
        };
        let series = data.iter().filter(matches).map(|series| Series {
            labels: series.labels.clone(),
            floats: cut(&series.floats, &selector),
            histograms: cut(&series.histograms, &selector),
            is_delta: series.is_delta,
            started_ms: None,
            writers: Vec::new(),
        });
        series.collect()
    };
    query.selectors(steps).into_iter().map(read).collect()
}

pub(crate) fn evaluate(
    query: &Query,
    steps: Steps,
    data: &[Series],
    limits: &Limits,
) -> Result<Answer, Error> {
    query.evaluate(steps, read(query, steps, data), limits)
}

pub(crate) fn run(text: &str, steps: Steps, data: &[Series]) -> Result<Answer, Error> {
    let query = Query::parse(text, steps, LOOKBACK_MS)?;
    evaluate(&query, steps, data, &Limits::default())
}

pub(crate) fn range(start_ms: i64, end_ms: i64, step_ms: i64) -> Steps {
    Steps {
        start_ms,
        end_ms,
        step_ms,
    }
}

/// Series with a sample each minute from time 0.
pub(crate) fn minutely(lines: &[&str]) -> Vec<Series> {
    lines
        .iter()
        .map(|line| notation::series(line, 0, 60_000))
        .collect()
}

/// A value as series; a scalar is one without labels.
pub(crate) fn series_of(value: Value, time_ms: i64) -> Vec<Series> {
    match value {
        Value::Vector(series) | Value::Matrix(series) => series,
        Value::Scalar(value) => vec![notation::series(&value.to_string(), time_ms, 0)],
        Value::String(_) => Vec::new(),
    }
}

/// The message with which a query is refused before it is evaluated.
pub(crate) fn refusal(text: &str, steps: Steps) -> String {
    match Query::parse(text, steps, LOOKBACK_MS) {
        Err(Error::Invalid(message)) => message,
        other => panic!("{text} was not refused: {other:?}"),
    }
}

/// Whether two lists have the same labels, times and values, up to a relative tolerance.
pub(crate) fn are_equal(a: &[Series], b: &[Series], tolerance: f64) -> bool {
    let near = |a: &f64, b: &f64| {
        a == b
            || (a.is_nan() && b.is_nan())
            || (a - b).abs() / (a.abs() / 2.0 + b.abs() / 2.0) < tolerance
    };
    let numbers = |series: &Series| {
        let mut numbers = series.floats.values.clone();
        for of in &series.histograms.values {
            numbers.extend([
                of.schema.into(),
                of.zero_threshold,
                of.zero_count,
                of.count,
                of.sum,
            ]);
            numbers.extend(of.bounds.iter());
            for side in [&of.positive, &of.negative] {
                let filled = side.iter().filter(|(_, count)| *count != 0.0);
                numbers.extend(filled.flat_map(|&(index, count)| [index.into(), count]));
                numbers.push(f64::INFINITY);
            }
        }
        numbers
    };
    a.len() == b.len()
        && a.iter().zip(b).all(|(a, b)| {
            let (left, right) = (numbers(a), numbers(b));
            (&a.labels, &a.floats.times, &a.histograms.times)
                == (&b.labels, &b.floats.times, &b.histograms.times)
                && left.len() == right.len()
                && left.iter().zip(&right).all(|(a, b)| near(a, b))
        })
}
