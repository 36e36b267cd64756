//! Confidence intervals and significance for shares of actors.

use watershed_schema::proto::Estimate;

/// The normal quantile for 95 % confidence.
const Z: f64 = 1.959_963_984_540_054;

/// `part / all`; 0 of nothing.
pub(super) fn share(part: u64, all: u64) -> f64 {
    if all == 0 {
        0.0
    } else {
        part as f64 / all as f64
    }
}

/// A share with its Wilson score interval.
pub(super) fn wilson(part: u64, all: u64) -> Option<Estimate> {
    let (value, n) = (share(part, all), all as f64);
    let centre = (n * value + Z * Z / 2.0) / (n + Z * Z);
    let half = Z * (n * value * (1.0 - value) + Z * Z / 4.0).sqrt() / (n + Z * Z);
    (all > 0).then(|| Estimate {
        value,
        low: (centre - half).clamp(0.0, value),
        high: (centre + half).clamp(value, 1.0),
    })
}

/// The difference of two shares with Newcombe's interval, which combines their Wilson intervals.
pub(super) fn difference(one: Option<Estimate>, other: Option<Estimate>) -> Option<Estimate> {
    let (one, other) = one.zip(other)?;
    let value = one.value - other.value;
    Some(Estimate {
        value,
        low: value - (one.value - one.low).hypot(other.high - other.value),
        high: value + (one.high - one.value).hypot(other.value - other.low),
    })
}

/// Fisher's exact test for two groups.
pub(super) struct Fisher {
    ln_factorials: Vec<f64>,
}

impl Fisher {
    /// For groups with at most this many members together.
    pub(super) fn new(members: usize) -> Self {
        let ln_factorials = (0..=members).scan(0.0, |sum, n| {
            *sum += (n.max(1) as f64).ln();
            Some(*sum)
        });
        Self {
            ln_factorials: ln_factorials.collect(),
        }
    }

    fn ln_choose(&self, n: usize, k: usize) -> f64 {
        self.ln_factorials[n] - self.ln_factorials[k] - self.ln_factorials[n - k]
    }

    /// The logarithm of the chance that the first group has at least its count, if the groups do
    /// not differ. Its share must not be below the other's, so that the terms decrease.
    pub(super) fn ln_p(&self, sizes: [usize; 2], counts: [usize; 2]) -> f64 {
        let ([first, second], both) = (sizes, counts[0] + counts[1]);
        let ln_ways = |count| self.ln_choose(first, count) + self.ln_choose(second, both - count);
        let seen = ln_ways(counts[0]);
        let terms = (counts[0]..=both.min(first)).map(|count| (ln_ways(count) - seen).exp());
        let tail: f64 = terms.take_while(|term| *term > f64::EPSILON).sum();
        (seen + tail.ln() - self.ln_choose(first + second, both)).min(0.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ends(estimate: Option<Estimate>) -> String {
        let estimate = estimate.unwrap();
        format!("{:.4} {:.4}", estimate.low, estimate.high)
    }

    /// The examples of Newcombe's two papers in Statistics in Medicine 17 (1998).
    #[test]
    fn intervals_are_the_published_ones() {
        assert_eq!(ends(wilson(81, 263)), "0.2553 0.3662");
        assert_eq!(ends(wilson(0, 20)), "0.0000 0.1611");
        assert_eq!(
            ends(difference(wilson(56, 70), wilson(48, 80))),
            "0.0524 0.3339"
        );
        assert_eq!(
            ends(difference(wilson(10, 10), wilson(0, 20))),
            "0.6791 1.0000"
        );
        assert_eq!(wilson(0, 0), None);
    }

    #[test]
    fn fisher_counts_the_tables_that_are_at_least_as_extreme() {
        let p = |sizes, counts| Fisher::new(8).ln_p(sizes, counts).exp();
        assert!((p([4, 4], [3, 1]) - 17.0 / 70.0).abs() < 1e-12);
        assert!((p([1, 7], [1, 0]) - 1.0 / 8.0).abs() < 1e-12);
        assert!((p([3, 0], [2, 0]) - 1.0).abs() < 1e-12);
    }
}
