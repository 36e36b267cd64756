//! Sums, differences and comparisons of histograms whose buckets may differ.

use std::borrow::Cow;
use std::sync::Arc;

use super::{Histogram, ResetHint};

/// The agreement between the buckets of two histograms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fit {
    Good,
    /// Only the custom bounds that both have remain.
    CommonBounds,
    /// One is exponential and one has custom bounds. There is no result.
    None,
}

impl Histogram {
    /// Adds the other histogram. Returns false, and changes nothing, if only one has custom bounds.
    pub fn try_add(&mut self, other: &Self) -> bool {
        self.add(other, 1.0) != Fit::None
    }

    /// Merges buckets until the schema is no finer than this one. Custom bounds stay as they are.
    pub fn reduce_to(&mut self, schema: i32) {
        if self.is_custom() || schema >= self.schema {
            return;
        }
        let halvings = self.schema.abs_diff(schema).min(32);
        for side in [&mut self.positive, &mut self.negative] {
            renumber(side, |index| {
                i32::try_from(((i64::from(index) - 1) >> halvings) + 1).unwrap_or(index)
            });
        }
        self.schema = schema;
    }

    /// Whether the same index means the same bucket in both.
    pub(super) fn has_layout_of(&self, other: &Self) -> bool {
        self.schema == other.schema
            && if self.is_custom() {
                Arc::ptr_eq(&self.bounds, &other.bounds) || self.bounds == other.bounds
            } else {
                self.zero_threshold == other.zero_threshold
            }
    }

    /// Gives this histogram the finest layout that both fit in, and returns the other in it.
    fn align<'a>(&mut self, other: &'a Self) -> (Fit, Cow<'a, Self>) {
        if self.has_layout_of(other) {
            return (Fit::Good, Cow::Borrowed(other));
        }
        if self.is_custom() != other.is_custom() {
            return (Fit::None, Cow::Borrowed(other));
        }
        let mut other = other.clone();
        if self.is_custom() {
            let is_common = |bound: &f64| {
                let at = other.bounds.partition_point(|known| known < bound);
                other.bounds.get(at) == Some(bound)
            };
            let common = self.bounds.iter().copied().filter(is_common).collect();
            self.keep_bounds(&common);
            other.keep_bounds(&common);
            return (Fit::CommonBounds, Cow::Owned(other));
        }
        let mut threshold = self.zero_threshold.max(other.zero_threshold);
        // The bounds of the coarser schema are bounds of the finer one, so two rounds settle it.
        for _ in 0..2 {
            threshold = other.uncut(self.uncut(threshold));
        }
        let schema = self.schema.min(other.schema);
        for histogram in [&mut *self, &mut other] {
            histogram.widen_zero(threshold);
            histogram.reduce_to(schema);
        }
        (Fit::Good, Cow::Owned(other))
    }

    fn keep_bounds(&mut self, kept: &Arc<[f64]>) {
        let mut buckets = std::mem::take(&mut self.positive);
        renumber(&mut buckets, |index| {
            let upper = self.edges(index).1;
            i32::try_from(kept.partition_point(|bound| *bound < upper)).unwrap_or(i32::MAX)
        });
        (self.positive, self.bounds) = (buckets, Arc::clone(kept));
    }

    /// The smallest zero threshold from this one on that cuts no bucket with observations.
    fn uncut(&self, threshold: f64) -> f64 {
        if threshold == self.zero_threshold {
            return threshold;
        }
        let buckets = self.positive.iter().chain(&self.negative);
        let filled = buckets.filter(|(_, count)| *count != 0.0);
        let edges = filled.map(|(index, _)| self.edges(*index));
        let inside = edges.filter(|(inner, _)| *inner < threshold);
        inside.fold(threshold, |widest, (_, outer)| widest.max(outer))
    }

    fn widen_zero(&mut self, threshold: f64) {
        if threshold == self.zero_threshold {
            return;
        }
        let is_inside = |(index, _): &(i32, f64)| self.edges(*index).0 < threshold;
        let ends = [&self.positive, &self.negative].map(|side| side.partition_point(is_inside));
        let moved = self
            .positive
            .drain(..ends[0])
            .chain(self.negative.drain(..ends[1]));
        self.zero_count += moved.map(|(_, count)| count).sum::<f64>();
        self.zero_threshold = threshold;
    }

    /// Adds the other histogram, or with a `sign` of −1 subtracts it.
    pub(crate) fn add(&mut self, other: &Self, sign: f64) -> Fit {
        let (fit, other) = self.align(other);
        if fit != Fit::None {
            self.count += sign * other.count;
            self.sum += sign * other.sum;
            self.zero_count += sign * other.zero_count;
            let add = |total: &mut f64, count| *total += sign * count;
            merge(&mut self.positive, &other.positive, add);
            merge(&mut self.negative, &other.negative, add);
            self.reset = self.reset.with(other.reset);
        }
        fit
    }

    /// Changes all counts and the sum, and removes the buckets that become empty.
    pub(crate) fn map(mut self, change: impl Fn(f64) -> f64) -> Self {
        for value in [&mut self.count, &mut self.sum, &mut self.zero_count] {
            *value = change(*value);
        }
        for side in [&mut self.positive, &mut self.negative] {
            let mut has_empty = false;
            for (_, count) in side.iter_mut() {
                *count = change(*count);
                has_empty |= *count == 0.0;
            }
            if has_empty {
                side.retain(|(_, count)| *count != 0.0);
            }
        }
        self
    }

    /// Whether the counter started again between the other sample and this one.
    pub(crate) fn is_reset_after(&self, before: &Self) -> bool {
        if self.reset == ResetHint::Reset || self.count < before.count {
            return true;
        }
        if self.has_layout_of(before) {
            return self.has_less_than(before);
        }
        let mut now = self.clone();
        let (fit, before) = now.align(before);
        // A running counter only ever moves to a coarser layout.
        fit == Fit::None
            || (fit == Fit::Good && !now.has_layout_of(self))
            || now.has_less_than(&before)
    }

    fn has_less_than(&self, other: &Self) -> bool {
        let falls = |mut now: &[(i32, f64)], before: &[(i32, f64)]| {
            let pairs = now.iter().zip(before);
            let is_plain =
                |all, (a, b): (&(i32, f64), &(i32, f64))| all & (a.0 == b.0) & (a.1 >= b.1);
            if now.len() == before.len() && pairs.fold(true, is_plain) {
                return false;
            }
            before.iter().any(|&(index, count)| {
                while let [(first, value), rest @ ..] = now
                    && *first <= index
                {
                    now = rest;
                    if *first == index {
                        return *value < count;
                    }
                }
                count != 0.0
            })
        };
        self.zero_count < other.zero_count
            || falls(&self.positive, &other.positive)
            || falls(&self.negative, &other.negative)
    }

    /// Whether layout and counts are identical. NaN equals itself.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let totals = |of: &Self| [of.count, of.sum, of.zero_count].map(f64::to_bits);
        let filled = |(place, count): (_, f64)| (count != 0.0).then_some((place, count.to_bits()));
        self.has_layout_of(other)
            && totals(self) == totals(other)
            && self
                .places()
                .filter_map(filled)
                .eq(other.places().filter_map(filled))
    }
}

impl ResetHint {
    /// The hint of a sum.
    pub(super) fn with(self, other: Self) -> Self {
        match (self, other) {
            (Self::Gauge, _) | (_, Self::Gauge) => Self::Gauge,
            _ if self == other => self,
            _ => Self::Unknown,
        }
    }
}

/// Changes indexes by a function that keeps their order, and adds up the buckets that meet.
fn renumber(buckets: &mut Vec<(i32, f64)>, change: impl Fn(i32) -> i32) {
    for (index, _) in buckets.iter_mut() {
        *index = change(*index);
    }
    buckets.dedup_by(|next, kept| {
        if next.0 == kept.0 {
            kept.1 += next.1;
        }
        next.0 == kept.0
    });
}

/// Applies each bucket of `from` to the one with its index, which is created if needed.
pub(super) fn merge<T: Default>(
    into: &mut Vec<(i32, T)>,
    from: &[(i32, f64)],
    apply: impl Fn(&mut T, f64),
) {
    let mut at = 0;
    for (total, bucket) in into.iter_mut().zip(from) {
        if total.0 != bucket.0 {
            break;
        }
        apply(&mut total.1, bucket.1);
        at += 1;
    }
    let known = into.len();
    for &(index, count) in &from[at..] {
        while at < known && into[at].0 < index {
            at += 1;
        }
        if at < known && into[at].0 == index {
            apply(&mut into[at].1, count);
        } else {
            let mut total = T::default();
            apply(&mut total, count);
            into.push((index, total));
        }
    }
    if into.len() > known {
        into.sort_by_key(|(index, _)| *index);
    }
}
