//! The bounds of buckets.

use super::Histogram;

/// A bucket with its bounds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Bucket {
    /// Its lower bound.
    pub lower: f64,
    /// Its upper bound.
    pub upper: f64,
    /// The bounds that belong to it: 0 the upper one, 1 the lower one, 3 both.
    pub boundaries: u8,
    /// Its observations.
    pub count: f64,
}

/// A bucket whose bounds have not been computed.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Place {
    Negative(i32),
    Zero,
    Positive(i32),
}

impl Histogram {
    /// The buckets that are not empty, in ascending order.
    #[must_use]
    pub fn buckets(&self) -> Vec<Bucket> {
        let filled = self.places().filter(|(_, count)| *count != 0.0);
        filled
            .map(|(place, count)| self.bucket(place, count))
            .collect()
    }

    /// All buckets in ascending order.
    pub(super) fn places(&self) -> impl DoubleEndedIterator<Item = (Place, f64)> {
        let negative = self.negative.iter().rev();
        let positive = self.positive.iter();
        let zero = (self.zero_count != 0.0).then_some((Place::Zero, self.zero_count));
        negative
            .map(|&(index, count)| (Place::Negative(index), count))
            .chain(zero)
            .chain(positive.map(|&(index, count)| (Place::Positive(index), count)))
    }

    pub(super) fn bucket(&self, place: Place, count: f64) -> Bucket {
        let zero = self.zero_threshold;
        let outside_zero = |index| {
            let (inner, outer) = self.edges(index);
            let is_cut = inner > 0.0 && inner < zero && !self.is_custom();
            (if is_cut { zero } else { inner }, outer)
        };
        let (lower, upper, boundaries) = match place {
            Place::Zero => (-zero, zero, 3),
            Place::Negative(index) => {
                let (inner, outer) = outside_zero(index);
                (-outer, -inner, 1)
            }
            Place::Positive(index) => {
                let (inner, outer) = outside_zero(index);
                (inner, outer, if inner == f64::NEG_INFINITY { 3 } else { 0 })
            }
        };
        Bucket {
            lower,
            upper,
            boundaries,
            count,
        }
    }

    /// The bounds of the positive bucket with this index.
    pub(super) fn edges(&self, index: i32) -> (f64, f64) {
        (self.bound(i64::from(index) - 1), self.bound(index.into()))
    }

    fn bound(&self, index: i64) -> f64 {
        if self.is_custom() {
            let bound = |at: usize| self.bounds.get(at).copied().unwrap_or(f64::INFINITY);
            return usize::try_from(index).map_or(f64::NEG_INFINITY, bound);
        }
        let exponent = index as f64 * (-f64::from(self.schema)).exp2();
        // The last bucket of finite values ends at the largest float.
        if exponent == 1024.0 {
            return f64::MAX;
        }
        let whole = exponent.floor();
        whole.exp2() * (2.0 / (1.0 - (exponent - whole)).exp2())
    }
}
