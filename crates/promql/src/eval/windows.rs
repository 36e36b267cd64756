//! Finds the samples that belong to each step.

use std::ops::Range;
use std::sync::Arc;

use super::context::{Context, Lease};
use super::row::{Point, Sample, is_present};
use super::{Emit, Task};
use crate::error::Result;
use crate::number::seconds;
use crate::plan::Select;
use crate::steps::{Grid, Reach};
use crate::{Histogram, Samples, Series};

/// The positions of each step's samples. They are kept for as long as series have the same times.
pub(super) struct Windows {
    pub(super) ends: Grid,
    pub(super) range_ms: i64,
    times: Arc<[i64]>,
    pub(super) spans: Vec<Range<usize>>,
    _lease: Lease,
}

impl Windows {
    pub(super) fn new(task: Task<'_>, reach: Reach) -> Result<Self> {
        Ok(Self {
            _lease: task
                .context
                .lease(task.grid.len * size_of::<Range<usize>>())?,
            ends: reach.ends(task.grid),
            range_ms: reach.range_ms,
            times: Arc::default(),
            spans: vec![0..0; task.grid.len],
        })
    }

    /// Returns whether the times differ from those before.
    pub(super) fn find(&mut self, times: &Arc<[i64]>) -> bool {
        if Arc::ptr_eq(&self.times, times) || self.times == *times {
            return false;
        }
        self.times = Arc::clone(times);
        let (mut from, mut to) = (0, 0);
        for (span, end) in self.spans.iter_mut().zip(self.ends.times()) {
            while times.get(to).is_some_and(|time| *time <= end) {
                to += 1;
            }
            while from < to && times[from] <= end - self.range_ms {
                from += 1;
            }
            *span = from..to;
        }
        true
    }
}

/// The samples of one step.
#[derive(Clone, Copy)]
pub(super) struct Window<'a> {
    pub(super) float_times: &'a [i64],
    pub(super) floats: &'a [f64],
    pub(super) histogram_times: &'a [i64],
    pub(super) histograms: &'a [Histogram],
}

impl<'a> Window<'a> {
    pub(super) fn new(
        series: &'a Series,
        floats: &Range<usize>,
        histograms: &Range<usize>,
    ) -> Self {
        Self {
            float_times: &series.floats.times[floats.clone()],
            floats: &series.floats.values[floats.clone()],
            histogram_times: &series.histograms.times[histograms.clone()],
            histograms: &series.histograms.values[histograms.clone()],
        }
    }

    pub(super) fn count(self) -> usize {
        self.floats.len() + self.histograms.len()
    }

    pub(super) fn earliest(self) -> Option<(i64, Sample<'a>)> {
        match (self.float_times.first(), self.histogram_times.first()) {
            (Some(&time), other) if other.is_none_or(|other| time < *other) => {
                Some((time, Sample::Float(self.floats[0])))
            }
            (_, time) => Some((*time?, Sample::Histogram(&self.histograms[0]))),
        }
    }

    /// Removes and returns the latest sample.
    #[inline]
    pub(super) fn pop(&mut self) -> Option<(i64, Sample<'a>)> {
        if self.float_times.last() > self.histogram_times.last() {
            let value = Sample::Float(*self.floats.split_off_last()?);
            Some((*self.float_times.split_off_last()?, value))
        } else {
            let value = Sample::Histogram(self.histograms.split_off_last()?);
            Some((*self.histogram_times.split_off_last()?, value))
        }
    }
}

/// Evaluates an instant selector, to the values of its samples or to their times.
pub(super) fn select(task: Task<'_>, select: &Select, wants_times: bool, emit: Emit<'_>) -> Result {
    let mut floats = Windows::new(task, select.reach)?;
    let mut histograms = Windows::new(task, select.reach)?;
    for series in task.context.take(select.index)? {
        task.context
            .work(series.floats.values.len() + series.histograms.values.len())?;
        floats.find(&series.floats.times);
        histograms.find(&series.histograms.times);
        let mut row = task.row(series.labels.clone())?;
        row.drops_name = wants_times;
        for (step, (floats, histograms)) in floats.spans.iter().zip(&histograms.spans).enumerate() {
            match Window::new(&series, floats, histograms).pop() {
                None => {}
                Some((_, Sample::Float(value))) if !is_present(value) => {}
                Some((time, _)) if wants_times => row.floats[step] = seconds(time),
                Some((_, Sample::Float(value))) => row.floats[step] = value,
                Some((_, sample)) => row.put(task.context, step, Point::from(sample))?,
            }
        }
        drop(series);
        if !row.is_empty() {
            emit(row)?;
        }
    }
    Ok(())
}

/// The samples of a range selector as they are.
pub(super) fn samples(context: &Context<'_>, select: &Select, grid: Grid) -> Result<Vec<Series>> {
    let end = select.reach.ends(grid).start;
    let is_inside = |time| end - select.reach.range_ms < time && time <= end;
    let mut all: Vec<_> = context.take(select.index)?.collect();
    let mut lease = context.empty_lease();
    for series in &mut all {
        let is_kept = |time, value: &f64| is_inside(time) && is_present(*value);
        retain(context, &mut lease, &mut series.floats, is_kept)?;
        retain(context, &mut lease, &mut series.histograms, |time, _| {
            is_inside(time)
        })?;
    }
    all.retain(|series| series.floats.values.len() + series.histograms.values.len() > 0);
    Ok(all)
}

/// Keeps some samples. The times are copied only if any is removed.
pub(super) fn retain<T>(
    context: &Context<'_>,
    lease: &mut Lease,
    samples: &mut Samples<T>,
    is_kept: impl Fn(i64, &T) -> bool,
) -> Result {
    context.work(samples.values.len())?;
    let pairs = || samples.times.iter().copied().zip(&samples.values);
    if pairs().fold(true, |all, (time, value)| all & is_kept(time, value)) {
        return Ok(());
    }
    context.grow(lease, size_of_val(&*samples.times))?;
    let kept = pairs().filter(|(time, value)| is_kept(*time, value));
    let kept = kept.map(|(time, _)| time).collect();
    let mut times = samples.times.iter();
    samples
        .values
        .retain(|value| times.next().is_some_and(|time| is_kept(*time, value)));
    samples.times = kept;
    Ok(())
}
