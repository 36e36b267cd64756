//! The change of a series within a window: `rate`, `increase`, `delta`, `irate` and `idelta`.

use std::ops::Range;

use super::Task;
use super::context::{Context, Lease};
use super::notes::Note;
use super::row::{ABSENT, Point, Row, Sample, is_present};
use super::windows::{Window, Windows};
use crate::error::Result;
use crate::number::seconds;
use crate::plan::Over;
use crate::{Histogram, NAME, ResetHint, Series};

/// The extrapolation from the samples of a window to its whole range, in seconds.
#[derive(Clone, Copy, Default)]
struct Stretch {
    sampled: f64,
    before: f64,
    after: f64,
    divisor: f64,
    factor: f64,
}

impl Stretch {
    /// For at least two samples.
    fn new(times: &[i64], end: i64, range_ms: i64, divisor: f64) -> Self {
        let (first, last) = (times[0], times[times.len() - 1]);
        let sampled = seconds(last - first);
        let interval = sampled / (times.len() - 1) as f64;
        // A gap that would have had another sample means that the series starts or ends in it.
        let covered = |gap: f64| {
            if gap >= interval * 1.1 {
                interval / 2.0
            } else {
                gap
            }
        };
        let before = covered(seconds(first - (end - range_ms)));
        let after = covered(seconds(end - last));
        Self {
            sampled,
            before,
            after,
            divisor,
            factor: (sampled + before + after) / sampled / divisor,
        }
    }

    /// The factor for a counter, which is not extrapolated to below zero.
    #[inline]
    fn of_counter(&self, first: f64, change: f64) -> f64 {
        if self.sampled * first < self.before * change {
            return self.down_to_zero(first, change);
        }
        self.factor
    }

    #[cold]
    fn down_to_zero(&self, first: f64, change: f64) -> f64 {
        if change <= 0.0 || first < 0.0 {
            return self.factor;
        }
        (self.sampled + self.sampled * (first / change) + self.after) / self.sampled / self.divisor
    }
}

/// Computes `rate`, `increase` or `delta` of running totals.
pub(super) struct Rates {
    function: Over,
    /// For each step of the floats; empty when their times have changed.
    stretches: Vec<Stretch>,
    _lease: Lease,
}

impl Rates {
    pub(super) fn new(task: Task<'_>, function: Over) -> Result<Self> {
        let is_used = matches!(function, Over::Rate | Over::Increase | Over::Delta);
        let steps = if is_used { task.grid.len } else { 0 };
        Ok(Self {
            function,
            _lease: task.context.lease(steps * size_of::<Stretch>())?,
            stretches: Vec::with_capacity(steps),
        })
    }

    pub(super) fn forget(&mut self) {
        self.stretches.clear();
    }

    fn divisor(&self, windows: &Windows) -> f64 {
        if self.function == Over::Rate {
            seconds(windows.range_ms)
        } else {
            1.0
        }
    }

    pub(super) fn fill(
        &mut self,
        context: &Context<'_>,
        series: &Series,
        [floats, histograms]: [&Windows; 2],
        row: &mut Row,
    ) -> Result {
        let name = series.labels.get(NAME);
        if !series.floats.values.is_empty() {
            self.of_floats(context, series, floats, row)?;
        }
        if !series.histograms.values.is_empty() {
            self.of_histograms(context, series, [floats, histograms], row)?;
        }
        let suffixes = ["_total", "_sum", "_count", "_bucket"];
        let is_counter = name.is_empty() || suffixes.iter().any(|end| name.ends_with(end));
        if !is_counter && self.function != Over::Delta && row.floats.iter().any(|x| is_present(*x))
        {
            context.note(Note::CounterName, name);
        }
        Ok(())
    }

    fn of_floats(
        &mut self,
        context: &Context<'_>,
        series: &Series,
        windows: &Windows,
        row: &mut Row,
    ) -> Result {
        let (times, values) = (&series.floats.times, &series.floats.values);
        if self.stretches.is_empty() {
            let divisor = self.divisor(windows);
            let spans = windows.spans.iter().zip(windows.ends.times());
            self.stretches
                .extend(spans.map(|(span, end)| match span.len() {
                    0 | 1 => Stretch::default(),
                    _ => Stretch::new(&times[span.clone()], end, windows.range_ms, divisor),
                }));
        }
        let is_counter = self.function != Over::Delta;
        let mut resets = Vec::new();
        let pairs = || {
            values
                .iter()
                .zip(&values[1..])
                .map(|(before, now)| now < before)
        };
        if is_counter && pairs().fold(false, |any, falls| any | falls) {
            resets.extend(
                (1..)
                    .zip(pairs())
                    .filter(|(_, falls)| *falls)
                    .map(|(at, _)| at),
            );
        }
        if is_counter && resets.is_empty() {
            of_rising(values, &windows.spans, &self.stretches, &mut row.floats);
            return Ok(());
        }
        let mut ahead = resets.as_slice();
        let steps = row
            .floats
            .iter_mut()
            .zip(&windows.spans)
            .zip(&self.stretches);
        for ((slot, span), stretch) in steps.filter(|((_, span), _)| span.len() >= 2) {
            let (first, inside) = (values[span.start], resets_in(&mut ahead, span));
            context.work(inside.len())?;
            let lost = inside.iter().map(|at| values[at - 1]);
            let change = lost.fold(values[span.end - 1] - first, |change, lost| change + lost);
            *slot = change
                * if is_counter {
                    stretch.of_counter(first, change)
                } else {
                    stretch.factor
                };
        }
        Ok(())
    }

    fn of_histograms(
        &self,
        context: &Context<'_>,
        series: &Series,
        [floats, windows]: [&Windows; 2],
        row: &mut Row,
    ) -> Result {
        let (times, values) = (&series.histograms.times, &series.histograms.values);
        let (name, is_counter) = (series.labels.get(NAME), self.function != Over::Delta);
        let mut resets = Vec::new();
        for at in (1..values.len()).filter(|_| is_counter) {
            context.work(values[at].cost())?;
            if values[at].is_reset_after(&values[at - 1]) {
                resets.push(at);
            }
        }
        let has_gauge = values.iter().any(is_gauge);
        let mut ahead = resets.as_slice();
        for (step, span) in windows.spans.iter().enumerate() {
            if !span.is_empty() && !floats.spans[step].is_empty() {
                context.note(Note::FloatsAndHistograms, name);
                row.floats[step] = ABSENT;
                continue;
            }
            let inside @ [first, .., last] = &values[span.clone()] else {
                continue;
            };
            context.work(inside.len())?;
            if is_counter && has_gauge && inside.iter().any(is_gauge) {
                context.note(Note::NotCounter, name);
            }
            // The counts of the first sample are lost anyway if a reset follows it, so its layout
            // need not fit.
            let (subtracted, resets) = match resets_in(&mut ahead, span) {
                [at, rest @ ..] if *at == span.start + 1 => (None, rest),
                all => (Some((first, -1.0)), all),
            };
            let (mut change, mut is_valid) = (last.clone(), true);
            let added = resets.iter().map(|at| (&values[at - 1], 1.0));
            for (term, sign) in subtracted.into_iter().chain(added) {
                context.work(term.cost() + change.cost())?;
                is_valid = is_valid && context.accepts(change.add(term, sign), name);
            }
            if !is_valid {
                continue;
            }
            if !(is_counter || is_gauge(first) && is_gauge(last)) {
                context.note(Note::NotGauge, name);
            }
            let end = windows.ends.time(step);
            let stretch = Stretch::new(
                &times[span.clone()],
                end,
                windows.range_ms,
                self.divisor(windows),
            );
            let factor = if is_counter {
                stretch.of_counter(first.count, change.count)
            } else {
                stretch.factor
            };
            change.reset = ResetHint::Gauge;
            row.put(
                context,
                step,
                Point::Histogram(change.map(|count| count * factor)),
            )?;
        }
        Ok(())
    }
}

/// The usual case, a counter without resets, in a loop of its own.
#[inline(never)]
fn of_rising(values: &[f64], spans: &[Range<usize>], stretches: &[Stretch], slots: &mut [f64]) {
    for ((slot, span), stretch) in slots.iter_mut().zip(spans).zip(stretches) {
        if let Some([first, .., last]) = values.get(span.clone()) {
            *slot = (last - first) * stretch.of_counter(*first, last - first);
        }
    }
}

fn is_gauge(histogram: &Histogram) -> bool {
    histogram.reset == ResetHint::Gauge
}

/// The resets after the first sample of a window. Those before it are removed from `ahead`.
fn resets_in<'a>(ahead: &mut &'a [usize], span: &Range<usize>) -> &'a [usize] {
    while ahead.first().is_some_and(|at| *at <= span.start) {
        *ahead = &ahead[1..];
    }
    &ahead[..ahead.iter().take_while(|at| **at < span.end).count()]
}

/// Divides a change, which as a histogram is a gauge.
pub(super) fn divide(change: Point, divisor: f64) -> Point {
    match change {
        Point::None => Point::None,
        Point::Float(value) => Point::Float(value / divisor),
        Point::Histogram(mut histogram) => {
            histogram.reset = ResetHint::Gauge;
            Point::Histogram(histogram.map(|count| count / divisor))
        }
    }
}

/// Computes `irate` or `idelta`.
pub(super) fn of_last_two(
    context: &Context<'_>,
    series: &Series,
    mut window: Window<'_>,
    is_rate: bool,
) -> Point {
    let (Some((end, last)), Some((start, before))) = (window.pop(), window.pop()) else {
        return Point::None;
    };
    let name = || series.labels.get(NAME);
    let change = match (before, last) {
        _ if is_rate && series.is_delta => last.into(),
        (Sample::Float(before), Sample::Float(last)) => Point::Float(if is_rate && last < before {
            last
        } else {
            last - before
        }),
        (Sample::Histogram(before), Sample::Histogram(last)) => {
            if is_gauge(before) == is_rate || is_gauge(last) == is_rate {
                context.note(
                    if is_rate {
                        Note::NotCounter
                    } else {
                        Note::NotGauge
                    },
                    name(),
                );
            }
            let mut change = last.clone();
            let is_reset = is_rate && last.is_reset_after(before);
            (is_reset || context.accepts(change.add(before, -1.0), name()))
                .then_some(change)
                .into()
        }
        _ => {
            context.note(Note::FloatsAndHistograms, name());
            Point::None
        }
    };
    divide(change, if is_rate { seconds(end - start) } else { 1.0 })
}
