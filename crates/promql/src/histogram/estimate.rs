//! Estimates of the observations behind a native histogram.
//!
//! Observations are taken to be spread evenly in the zero bucket and between custom bounds, and
//! evenly on a logarithmic scale in the other buckets.

use super::buckets::Place;
use super::{Bucket, Histogram};
use crate::number::{Sum, quantile_out_of_range};

impl Histogram {
    /// A bucket that includes zero ends there if all other buckets are on one side.
    fn narrowed(&self, mut bucket: Bucket) -> Bucket {
        if bucket.lower <= 0.0 && bucket.upper >= 0.0 {
            match (self.negative.is_empty(), self.positive.is_empty()) {
                (true, false) => bucket.lower = 0.0,
                (false, true) => bucket.upper = 0.0,
                _ => {}
            }
        }
        bucket
    }

    fn is_linear(&self, bucket: Bucket) -> bool {
        self.is_custom() || (bucket.lower <= 0.0 && bucket.upper >= 0.0)
    }

    /// The part of a bucket that is below a value inside it.
    fn share_below(&self, bucket: Bucket, value: f64) -> f64 {
        let scale = |x: f64| {
            if self.is_linear(bucket) {
                x
            } else {
                x.abs().log2()
            }
        };
        (scale(value) - scale(bucket.lower)) / (scale(bucket.upper) - scale(bucket.lower))
    }

    /// The typical observation from `lower` to `upper` in a bucket.
    fn middle(&self, bucket: Bucket, lower: f64, upper: f64) -> f64 {
        if self.is_linear(bucket) {
            (lower + upper) / 2.0
        } else {
            (lower * upper).sqrt().copysign(upper)
        }
    }

    fn in_buckets(&self) -> f64 {
        self.places().map(|(_, count)| count).sum()
    }

    /// Whether NaN was observed, which is counted but is in no bucket.
    pub(crate) fn has_nan(&self) -> bool {
        self.sum.is_nan() && self.in_buckets() < self.count
    }

    pub(crate) fn quantile(&self, q: f64) -> f64 {
        if let Some(result) = quantile_out_of_range(q) {
            return result;
        }
        if self.count == 0.0 {
            return f64::NAN;
        }
        // Counting from the nearer end is more exact, but NaN is above all buckets.
        let is_upwards = q < 0.5 || self.sum.is_nan();
        let rank = self.count * if is_upwards { q } else { 1.0 - q };
        let (mut passed, mut last) = (0.0, (Place::Zero, 0.0));
        let reaches = |(place, count): (Place, f64)| {
            (passed, last) = (passed + count, (place, count));
            count != 0.0 && passed >= rank
        };
        let is_found = if is_upwards {
            self.places().any(reaches)
        } else {
            self.places().rev().any(reaches)
        };
        let mut bucket = self.bucket(last.0, last.1);
        match (bucket.lower, bucket.upper) {
            _ if !self.is_custom() => bucket = self.narrowed(bucket),
            (f64::NEG_INFINITY, ..=0.0) => return bucket.upper,
            (f64::NEG_INFINITY, _) => bucket.lower = 0.0,
            (_, f64::INFINITY) => return bucket.lower,
            _ => {}
        }
        if !is_found {
            return if self.sum.is_nan() {
                f64::NAN
            } else {
                bucket.upper
            };
        }
        let beyond = passed.min(self.count) - rank;
        let share = if is_upwards {
            bucket.count - beyond
        } else {
            beyond
        } / bucket.count;
        if self.is_linear(bucket) {
            return bucket.lower + (bucket.upper - bucket.lower) * share;
        }
        let [from, to] = [bucket.lower, bucket.upper].map(|bound| bound.abs().log2());
        (from + (to - from) * share).exp2().copysign(bucket.upper)
    }

    /// The part of all observations that is between two values.
    pub(crate) fn fraction(&self, lower: f64, upper: f64) -> f64 {
        if self.count == 0.0 || lower.is_nan() || upper.is_nan() {
            return f64::NAN;
        }
        if lower >= upper {
            return 0.0;
        }
        (self.rank(upper) - self.rank(lower)) / self.count
    }

    /// The number of observations below a value.
    fn rank(&self, value: f64) -> f64 {
        let all = if self.sum.is_nan() {
            self.in_buckets()
        } else {
            self.count
        };
        let mut passed = 0.0;
        for (place, count) in self.places() {
            let bucket = self.narrowed(self.bucket(place, count));
            if bucket.lower >= value {
                return all.min(passed);
            }
            if bucket.upper > value {
                let is_open = bucket.lower == f64::NEG_INFINITY;
                let share = if is_open {
                    1.0
                } else {
                    self.share_below(bucket, value)
                };
                return all.min(passed + count * share);
            }
            passed += count;
        }
        all
    }

    pub(crate) fn variance(&self) -> f64 {
        let mean = self.sum / self.count;
        let squares = self.buckets().into_iter().map(|bucket| {
            let distance = self.middle(bucket, bucket.lower, bucket.upper) - mean;
            bucket.count * distance * distance
        });
        squares.collect::<Sum>().get() / self.count
    }

    /// Keeps the observations on one side of a limit. If that removes any, the sum is an estimate.
    pub(crate) fn trim(&self, limit: f64, keeps_below: bool) -> Self {
        let filled = self.clone().map(|count| count);
        let mut kept = Self {
            count: 0.0,
            sum: 0.0,
            zero_count: 0.0,
            positive: Vec::new(),
            negative: Vec::new(),
            ..filled.clone()
        };
        let mut is_changed = false;
        for (place, all) in filled.places() {
            let mut bucket = filled.bucket(place, all);
            if place == Place::Zero {
                bucket = filled.narrowed(bucket);
            }
            let (share, typical) = filled.part(bucket, limit, keeps_below);
            is_changed |= share != 1.0;
            if share == 0.0 {
                continue;
            }
            let count = all * share;
            kept.count += count;
            kept.sum += count * typical;
            match place {
                Place::Negative(index) => kept.negative.push((index, count)),
                Place::Zero => kept.zero_count = count,
                Place::Positive(index) => kept.positive.push((index, count)),
            }
        }
        kept.negative.reverse();
        if is_changed { kept } else { filled }
    }

    /// The share of a bucket that is on one side of a limit, and its typical observation.
    fn part(&self, mut bucket: Bucket, limit: f64, keeps_below: bool) -> (f64, f64) {
        let (is_whole, is_cut) = if keeps_below {
            (bucket.upper <= limit, bucket.lower < limit)
        } else {
            (bucket.lower >= limit, bucket.upper > limit)
        };
        let (all, none) = ((1.0, limit), (0.0, 0.0));
        // The observations of a bucket with an infinite bound count as infinitely far out,
        // except that a first bucket with a positive bound starts at zero.
        match (bucket.lower, bucket.upper) {
            _ if !is_whole && !is_cut => return none,
            (f64::NEG_INFINITY, f64::INFINITY) => return (is_whole.into(), 0.0),
            (lower, f64::INFINITY) if is_whole => return (1.0, lower),
            (_, f64::INFINITY) => return if keeps_below { none } else { all },
            (f64::NEG_INFINITY, upper @ ..=0.0) if is_whole => return (1.0, upper),
            (f64::NEG_INFINITY, ..=0.0) => return if keeps_below { all } else { none },
            (f64::NEG_INFINITY, _) if !is_whole && limit < 0.0 => return none,
            (f64::NEG_INFINITY, _) => bucket.lower = 0.0,
            _ => {}
        }
        if is_whole {
            return (1.0, self.middle(bucket, bucket.lower, bucket.upper));
        }
        let below = self.share_below(bucket, limit);
        if keeps_below {
            (below, self.middle(bucket, bucket.lower, limit))
        } else {
            (1.0 - below, self.middle(bucket, limit, bucket.upper))
        }
    }
}
