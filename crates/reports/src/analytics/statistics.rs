//! Confidence intervals and significance for shares.

use watershed_schema::proto::Estimate;

/// The chance that a report calls anything significant although nothing differs.
pub(crate) const SIGNIFICANCE: f64 = 0.05;
/// The normal quantile for 95 % confidence.
const Z: f64 = 1.959_963_984_540_054;

/// `part / all`; 0 of nothing.
pub(super) fn share(part: u64, all: u64) -> f64 {
    Proportion::of(part as f64, all as f64).value
}

/// A share with its Wilson score interval.
pub(super) fn wilson(part: u64, all: u64) -> Option<Estimate> {
    Proportion::of(part as f64, all as f64).wilson()
}

/// A share, and the number of independent members that it is worth.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Proportion {
    pub(crate) value: f64,
    pub(crate) size: f64,
}

impl Proportion {
    pub(crate) fn of(part: f64, size: f64) -> Self {
        let value = if size > 0.0 { part / size } else { 0.0 };
        Self { value, size }
    }

    pub(crate) fn wilson(self) -> Option<Estimate> {
        let Self { value, size: n } = self;
        let centre = (n * value + Z * Z / 2.0) / (n + Z * Z);
        let half = Z * (n * value * (1.0 - value) + Z * Z / 4.0).sqrt() / (n + Z * Z);
        (n > 0.0).then(|| Estimate {
            value,
            low: (centre - half).clamp(0.0, value),
            high: (centre + half).clamp(value, 1.0),
        })
    }
}

/// The difference of two shares with Newcombe's interval, which combines their Wilson intervals.
pub(crate) fn difference(one: Option<Estimate>, other: Option<Estimate>) -> Option<Estimate> {
    let (one, other) = one.zip(other)?;
    let value = one.value - other.value;
    Some(Estimate {
        value,
        low: value - (one.value - one.low).hypot(other.high - other.value),
        high: value + (one.high - one.value).hypot(other.value - other.low),
    })
}

/// Fisher's exact test: the logarithm of the chance that `one` is so far above `other` if they do
/// not differ. It is 0 if `one` is not above.
pub(crate) fn ln_p_of_excess(one: Proportion, other: Proportion) -> f64 {
    let [first, second] = [one, other].map(|side| side.size.round());
    let [count, others] = [one, other].map(|side| (side.value * side.size).round());
    if count * second <= others * first {
        return 0.0;
    }
    let both = count + others;
    let ln_ways = |count| ln_choose(first, count) + ln_choose(second, both - count);
    let (seen, last) = (ln_ways(count), both.min(first));
    let counts = std::iter::successors(Some(count), |count| (*count < last).then_some(count + 1.0));
    // The terms decrease.
    let terms = counts.map(|count| (ln_ways(count) - seen).exp());
    let tail: f64 = terms.take_while(|term| *term > f64::EPSILON).sum();
    (seen + tail.ln() - ln_choose(first + second, both)).min(0.0)
}

fn ln_choose(n: f64, k: f64) -> f64 {
    ln_factorial(n) - ln_factorial(k) - ln_factorial(n - k)
}

fn ln_factorial(n: f64) -> f64 {
    if n < 32.0 {
        let factors = (2..32).map(f64::from).take_while(|factor| *factor <= n);
        return factors.product::<f64>().ln();
    }
    // Stirling's series.
    let rest = 1.0 / (12.0 * n) - 1.0 / (360.0 * n.powi(3)) + 1.0 / (1_260.0 * n.powi(5));
    n * n.ln() - n + (std::f64::consts::TAU * n).ln() / 2.0 + rest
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
        let p = |[first, second]: [f64; 2], [count, others]: [f64; 2]| {
            ln_p_of_excess(Proportion::of(count, first), Proportion::of(others, second)).exp()
        };
        assert!((p([4.0, 4.0], [3.0, 1.0]) - 17.0 / 70.0).abs() < 1e-12);
        assert!((p([1.0, 7.0], [1.0, 0.0]) - 1.0 / 8.0).abs() < 1e-12);
        assert!((p([3.0, 0.0], [2.0, 0.0]) - 1.0).abs() < 1e-12);
        assert!((p([100.0, 900.0], [2.0, 0.0]) - 0.1 * 99.0 / 999.0).abs() < 1e-12);
    }
}
