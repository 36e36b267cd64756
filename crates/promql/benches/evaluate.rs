//! The queries of a dashboard over an hour of samples, without reading them.

use std::sync::Arc;

use criterion::{BatchSize, Criterion, criterion_group, criterion_main};
use watershed_promql::{Histogram, Query, Samples, Series, Steps, Watch};

const SAMPLES: u32 = 240;
const STEPS: Steps = Steps {
    start_ms: 300_000,
    end_ms: 3_600_000,
    step_ms: 15_000,
};

struct Unlimited;

impl Watch for Unlimited {
    fn is_cancelled(&self) -> bool {
        false
    }

    fn resize(&self, _: usize) -> bool {
        true
    }
}

/// Each instance is scraped at times of its own.
fn samples<T>(instance: u32, value: impl Fn(f64) -> T) -> Samples<T> {
    let times: Arc<[i64]> = (0..SAMPLES)
        .map(|at| (at * 15_000 + instance).into())
        .collect();
    let values = (0..SAMPLES).map(|at| value(f64::from(at + 1000))).collect();
    Samples { times, values }
}

/// A series for each instance and each value of two more labels.
fn series(
    instances: u32,
    [(outer, outers), (inner, inners)]: [(&str, u32); 2],
    is_native: bool,
) -> Vec<Series> {
    let mut all: Vec<Series> = Vec::new();
    for at in 0..instances * outers * inners {
        let (instance, position) = (at / inners / outers, at % inners);
        let is_top = inner == "le" && position + 1 == inners;
        let labels = [
            ("__name__", "x_total".into()),
            ("job", "api".into()),
            ("instance", format!("10.0.0.{instance}:9100")),
            (outer, (at / inners % outers).to_string()),
            (
                inner,
                if is_top {
                    "+Inf".into()
                } else {
                    position.to_string()
                },
            ),
        ];
        let mut series = Series {
            labels: labels.into_iter().collect(),
            ..Series::default()
        };
        if is_native {
            series.histograms = samples(instance, |level| Histogram {
                schema: 3,
                count: level * 60.0,
                sum: level,
                positive: (0..60).map(|index| (index, level)).collect(),
                ..Histogram::default()
            });
        } else {
            series.floats = samples(instance, |level| level * f64::from(position + 1));
        }
        // The series of a classic histogram share their times.
        if let Some(before) = all.last().filter(|_| inner == "le" && position > 0) {
            series.floats.times = Arc::clone(&before.floats.times);
        }
        all.push(series);
    }
    all
}

fn evaluate(criterion: &mut Criterion) {
    let rate = "sum by (mode) (rate(x_total[5m]))";
    let classic = "histogram_quantile(0.99, sum by (le, route) (rate(x_total[5m])))";
    let native = "histogram_quantile(0.99, sum by (route) (rate(x_total[5m])))";
    for (name, text, input) in [
        (
            "rate/640",
            rate,
            series(10, [("cpu", 8), ("mode", 8)], false),
        ),
        (
            "rate/6400",
            rate,
            series(100, [("cpu", 8), ("mode", 8)], false),
        ),
        (
            "rate/640 with different times",
            rate,
            series(640, [("cpu", 1), ("mode", 1)], false),
        ),
        (
            "classic/3200",
            classic,
            series(10, [("route", 20), ("le", 16)], false),
        ),
        (
            "native/200",
            native,
            series(10, [("route", 20), ("code", 1)], true),
        ),
    ] {
        let query = Query::parse(text, STEPS, 300_000).expect("a valid query");
        let run = |input| query.evaluate(STEPS, input, &Unlimited).expect("an answer");
        criterion.bench_function(name, |bencher| {
            bencher.iter_batched(|| vec![input.clone()], run, BatchSize::PerIteration);
        });
    }
}

criterion_group!(benches, evaluate);
criterion_main!(benches);
