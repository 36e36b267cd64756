//! Statistics of the floats in a window.

use super::windows::Window;
use crate::Error;
use crate::error::Result;
use crate::number::{Sum, format_float, quantile, seconds};
use crate::plan::Statistic;

/// The window has at least one float.
pub(super) fn compute(
    statistic: Statistic,
    window: Window<'_>,
    now_ms: i64,
    scalars: [f64; 2],
) -> Result<Option<f64>> {
    let (times, values) = (window.float_times, window.floats);
    Ok(Some(match statistic {
        Statistic::Min => values[best(values, |value, best| value < best)],
        Statistic::Max => values[best(values, |value, best| value > best)],
        Statistic::MinTime => seconds(times[best(values, |value, best| value <= best)]),
        Statistic::MaxTime => seconds(times[best(values, |value, best| value >= best)]),
        Statistic::Stdvar => variance(values),
        Statistic::Stddev => variance(values).sqrt(),
        Statistic::Quantile => quantile(scalars[0], &mut values.to_vec()),
        Statistic::Mad if values.iter().any(|value| value.is_nan()) => f64::NAN,
        Statistic::Mad => {
            let mut values = values.to_vec();
            let median = quantile(0.5, &mut values);
            for value in &mut values {
                *value = (*value - median).abs();
            }
            quantile(0.5, &mut values)
        }
        Statistic::Smooth => return smooth(values, scalars),
        Statistic::Deriv | Statistic::Predict if values.len() < 2 => return Ok(None),
        Statistic::Deriv => line(times, values, times[0]).0,
        Statistic::Predict => {
            let (slope, now) = line(times, values, now_ms);
            slope * scalars[0] + now
        }
    }))
}

/// The position of the value that beats the others. Every value beats NaN.
fn best(values: &[f64], beats: impl Fn(f64, f64) -> bool) -> usize {
    let mut best = (0, f64::NAN);
    for (at, &value) in values.iter().enumerate() {
        if beats(value, best.1) || best.1.is_nan() {
            best = (at, value);
        }
    }
    best.0
}

/// Welford's method.
fn variance(values: &[f64]) -> f64 {
    let (mut mean, mut squares) = (Sum::default(), Sum::default());
    for (before, value) in values.iter().enumerate() {
        let distance = value - mean.get();
        mean.add(distance / (before + 1) as f64);
        squares.add(distance * (value - mean.get()));
    }
    squares.get() / values.len() as f64
}

/// The slope of the line of least squares, and its value at `origin_ms`.
fn line(times: &[i64], values: &[f64], origin_ms: i64) -> (f64, f64) {
    if values[0].is_finite() && values.iter().all(|value| *value == values[0]) {
        return (0.0, values[0]);
    }
    let mut sums = [Sum::default(); 4];
    for (time, &y) in times.iter().zip(values) {
        let x = seconds(time - origin_ms);
        for (sum, term) in sums.iter_mut().zip([x, y, x * y, x * x]) {
            sum.add(term);
        }
    }
    let ([x, y, xy, xx], n) = (sums.map(Sum::get), values.len() as f64);
    let slope = (xy - x * y / n) / (xx - x * x / n);
    (slope, y / n - slope * x / n)
}

/// Holt's linear method.
fn smooth(values: &[f64], factors: [f64; 2]) -> Result<Option<f64>> {
    if let Some(factor) = factors.into_iter().find(|x| *x <= 0.0 || *x >= 1.0) {
        return Err(Error::Execution(format!(
            "a factor of double_exponential_smoothing is {}; it must be above 0 and below 1",
            format_float(factor)
        )));
    }
    let [first, second, ..] = *values else {
        return Ok(None);
    };
    let [of_level, of_trend] = factors;
    let (mut level, mut trend) = (first, second - first);
    for value in &values[1..] {
        let next = of_level * value + (1.0 - of_level) * (level + trend);
        trend = of_trend * (next - level) + (1.0 - of_trend) * trend;
        level = next;
    }
    Ok(Some(level))
}
