//! The values of one series at all steps.

use std::sync::Arc;

use super::context::{Context, Lease};
use crate::error::Result;
use crate::{Histogram, Labels, NAME, STALE_BITS, Samples, Series};

/// Marks a step without a float. It is a signalling NaN, which arithmetic never returns.
pub(super) const ABSENT: f64 = f64::from_bits(STALE_BITS);

pub(super) fn is_present(value: f64) -> bool {
    value.to_bits() != STALE_BITS
}

/// A value of the input or of a row.
#[derive(Clone, Copy)]
pub(super) enum Sample<'a> {
    Float(f64),
    Histogram(&'a Histogram),
}

/// A computed value.
#[derive(Clone)]
pub(super) enum Point {
    None,
    Float(f64),
    Histogram(Histogram),
}

impl From<Sample<'_>> for Point {
    fn from(sample: Sample<'_>) -> Self {
        match sample {
            Sample::Float(value) => Self::Float(value),
            Sample::Histogram(histogram) => Self::Histogram(histogram.clone()),
        }
    }
}

impl From<Option<Histogram>> for Point {
    fn from(histogram: Option<Histogram>) -> Self {
        histogram.map_or(Self::None, Self::Histogram)
    }
}

pub(crate) struct Row {
    pub(super) labels: Labels,
    /// Whether the name is removed from the answer. Until then, operations can read it.
    pub(super) drops_name: bool,
    /// One for each step, or [`ABSENT`].
    pub(crate) floats: Vec<f64>,
    /// One for each step, or empty.
    pub(super) histograms: Vec<Option<Histogram>>,
    pub(super) lease: Lease,
}

impl Row {
    pub(super) fn new(context: &Context<'_>, labels: Labels, steps: usize) -> Result<Self> {
        let bytes = 2 * size_of::<Self>() + labels.bytes() + steps * size_of::<f64>();
        context.work(bytes / size_of::<f64>())?;
        Ok(Self {
            lease: context.lease(bytes)?,
            labels,
            drops_name: false,
            floats: vec![ABSENT; steps],
            histograms: Vec::new(),
        })
    }

    pub(super) fn name(&self) -> &str {
        self.labels.get(NAME)
    }

    pub(super) fn get(&self, step: usize) -> Option<Sample<'_>> {
        if is_present(self.floats[step]) {
            return Some(Sample::Float(self.floats[step]));
        }
        self.histograms.get(step)?.as_ref().map(Sample::Histogram)
    }

    pub(super) fn has(&self, step: usize) -> bool {
        self.get(step).is_some()
    }

    /// The steps that have a value.
    pub(super) fn steps(&self) -> impl Iterator<Item = usize> {
        (0..self.floats.len()).filter(|&step| self.has(step))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.steps().next().is_none()
    }

    pub(super) fn has_histograms(&self) -> bool {
        self.histograms.iter().any(Option::is_some)
    }

    /// Removes and returns the value of a step.
    pub(super) fn take(&mut self, step: usize) -> Point {
        match std::mem::replace(&mut self.floats[step], ABSENT) {
            value if is_present(value) => Point::Float(value),
            _ => self.histograms.get_mut(step).and_then(Option::take).into(),
        }
    }

    /// Fills a step that has no value.
    #[inline]
    pub(super) fn put(&mut self, context: &Context<'_>, step: usize, point: Point) -> Result {
        match point {
            Point::None => {}
            Point::Float(value) => self.floats[step] = value,
            Point::Histogram(histogram) => {
                if self.histograms.is_empty() {
                    context.grow(&mut self.lease, self.floats.len() * size_of::<Histogram>())?;
                    self.histograms.resize(self.floats.len(), None);
                }
                context.work(histogram.cost())?;
                context.grow(&mut self.lease, histogram.bytes())?;
                self.histograms[step] = Some(histogram);
            }
        }
        Ok(())
    }

    /// Removes the name if that is due.
    pub(super) fn settle_name(&mut self) {
        if std::mem::take(&mut self.drops_name) && !self.name().is_empty() {
            self.labels = self.labels.only(|name| name != NAME);
        }
    }

    /// The values with the times of their steps.
    pub(super) fn into_series(
        mut self,
        context: &Context<'_>,
        times: &Arc<[i64]>,
    ) -> Result<(Series, Lease)> {
        context.work(times.len())?;
        let mut times_of = |count: usize, has: &dyn Fn(usize) -> bool| -> Result<Arc<[i64]>> {
            if count == 0 {
                return Ok(Arc::default());
            }
            if count == times.len() {
                return Ok(Arc::clone(times));
            }
            context.grow(&mut self.lease, count * size_of::<i64>())?;
            Ok((0..times.len())
                .filter(|&step| has(step))
                .map(|step| times[step])
                .collect())
        };
        let count = self
            .floats
            .iter()
            .filter(|value| is_present(**value))
            .count();
        let float_times = times_of(count, &|step| is_present(self.floats[step]))?;
        let count = self.histograms.iter().flatten().count();
        let histogram_times = times_of(count, &|step| self.histograms[step].is_some())?;
        self.floats.retain(|value| is_present(*value));
        self.floats.shrink_to_fit();
        let series = Series {
            labels: self.labels,
            floats: Samples {
                times: float_times,
                values: self.floats,
            },
            histograms: Samples {
                times: histogram_times,
                values: self.histograms.into_iter().flatten().collect(),
            },
            is_delta: false,
            started_ms: None,
            writers: Vec::new(),
        };
        Ok((series, self.lease))
    }
}
