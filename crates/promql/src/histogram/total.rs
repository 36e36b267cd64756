//! The sum or mean of many histograms.

use super::arithmetic::{Fit, merge};
use super::{Histogram, ResetHint};
use crate::number::{HUGE, SHRINK, Sum};

/// Adds histograms, and keeps the rounding errors for as long as their layout is the same.
pub(crate) struct Total {
    /// Without buckets.
    layout: Histogram,
    /// Count, sum and zero count.
    totals: [Sum; 3],
    positive: Vec<(i32, Sum)>,
    negative: Vec<(i32, Sum)>,
    /// The number of terms, if the mean is wanted.
    terms: Option<f64>,
    is_shrunk: bool,
    has_reset: bool,
    has_no_reset: bool,
    pub(crate) fit: Fit,
}

impl Total {
    /// An empty total in the layout of its first term.
    pub(crate) fn new(first: &Histogram, is_mean: bool) -> Self {
        Self {
            layout: layout(first),
            totals: Default::default(),
            positive: Vec::with_capacity(first.positive.len()),
            negative: Vec::with_capacity(first.negative.len()),
            terms: is_mean.then_some(0.0),
            is_shrunk: false,
            has_reset: false,
            has_no_reset: false,
            fit: Fit::Good,
        }
    }

    pub(crate) fn add(&mut self, term: &Histogram) {
        self.has_reset |= term.reset == ResetHint::Reset;
        self.has_no_reset |= term.reset == ResetHint::NotReset;
        if let Some(terms) = &mut self.terms {
            *terms += 1.0;
            let counts = term.places().map(|(_, count)| count);
            if !self.is_shrunk && counts.chain([term.count, term.sum]).any(|x| x.abs() > HUGE) {
                self.is_shrunk = true;
                let buckets = self.positive.iter_mut().chain(&mut self.negative);
                let sums = buckets.map(|(_, sum)| sum).chain(&mut self.totals);
                sums.for_each(|sum| sum.scale(SHRINK));
            }
        }
        let unit = self.unit();
        if self.layout.has_layout_of(term) {
            return self.add_aligned(term, unit);
        }
        let mut total = self.rounded(Sum::get);
        self.fit = self.fit.max(total.add(term, unit));
        (self.layout, self.totals) = (layout(&total), Default::default());
        self.positive.clear();
        self.negative.clear();
        self.add_aligned(&total, 1.0);
    }

    fn add_aligned(&mut self, term: &Histogram, unit: f64) {
        let add = |sum: &mut Sum, value: f64| sum.add(value * unit);
        for (sum, value) in self
            .totals
            .iter_mut()
            .zip([term.count, term.sum, term.zero_count])
        {
            add(sum, value);
        }
        merge(&mut self.positive, &term.positive, add);
        merge(&mut self.negative, &term.negative, add);
        self.layout.reset = self.layout.reset.with(term.reset);
    }

    fn unit(&self) -> f64 {
        if self.is_shrunk { SHRINK } else { 1.0 }
    }

    fn rounded(&self, round: impl Fn(Sum) -> f64) -> Histogram {
        let side = |sums: &[(i32, Sum)]| {
            let mut buckets: Vec<_> = sums
                .iter()
                .map(|&(index, sum)| (index, round(sum)))
                .collect();
            buckets.retain(|(_, count)| *count != 0.0);
            buckets
        };
        let [count, sum, zero_count] = self.totals.map(&round);
        Histogram {
            count,
            sum,
            zero_count,
            positive: side(&self.positive),
            negative: side(&self.negative),
            ..self.layout.clone()
        }
    }

    /// The result, unless the terms do not go together.
    pub(crate) fn get(&self) -> Option<Histogram> {
        (self.fit != Fit::None).then(|| match self.terms {
            Some(terms) => self.rounded(|sum| sum.over(terms) / self.unit()),
            None => self.rounded(Sum::get),
        })
    }

    /// Whether one term is marked as a reset and another as none.
    pub(crate) fn has_conflict(&self) -> bool {
        self.has_reset && self.has_no_reset
    }

    /// The memory of its buckets.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<(i32, Sum)>() * (self.positive.capacity() + self.negative.capacity())
    }
}

fn layout(of: &Histogram) -> Histogram {
    Histogram {
        schema: of.schema,
        zero_threshold: of.zero_threshold,
        bounds: of.bounds.clone(),
        reset: of.reset,
        ..Histogram::default()
    }
}
