//! Arithmetic and formatting of floats.

/// Writes a value without an exponent and with the fewest digits that identify it, or as `NaN`,
/// `+Inf` or `-Inf`.
#[must_use]
pub fn format_float(value: f64) -> String {
    match value {
        f64::INFINITY => "+Inf".into(),
        f64::NEG_INFINITY => "-Inf".into(),
        _ => value.to_string(),
    }
}

/// Rounds towards zero, and saturates.
#[expect(clippy::cast_possible_truncation, reason = "that is its purpose")]
pub(crate) fn truncate(value: f64) -> i64 {
    value as i64
}

pub(crate) fn seconds(ms: i64) -> f64 {
    ms as f64 / 1000.0
}

/// The smaller value; NaN if either is.
pub(crate) fn least(a: f64, b: f64) -> f64 {
    if a < b || a.is_nan() { a } else { b }
}

/// The larger value; NaN if either is.
pub(crate) fn greatest(a: f64, b: f64) -> f64 {
    if a > b || a.is_nan() { a } else { b }
}

/// A sum that keeps its rounding errors (Kahan's summation, with Knuth's exact error).
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sum {
    pub(crate) high: f64,
    pub(crate) low: f64,
}

impl Sum {
    pub(crate) fn add(&mut self, value: f64) {
        let total = self.high + value;
        let taken = total - self.high;
        self.low += (self.high - (total - taken)) + (value - taken);
        self.high = total;
    }

    pub(crate) fn scale(&mut self, factor: f64) {
        self.high *= factor;
        self.low *= factor;
    }

    pub(crate) fn get(self) -> f64 {
        self.over(1.0)
    }

    pub(crate) fn over(self, divisor: f64) -> f64 {
        // The error of a sum that is not finite is NaN.
        let low = if self.low.is_finite() { self.low } else { 0.0 };
        self.high / divisor + low / divisor
    }
}

impl FromIterator<f64> for Sum {
    fn from_iter<I: IntoIterator<Item = f64>>(values: I) -> Self {
        let mut sum = Self::default();
        values.into_iter().for_each(|value| sum.add(value));
        sum
    }
}

/// From this size on, the terms of a mean are multiplied by [`SHRINK`], so that their sum is finite.
pub(crate) const HUGE: f64 = 1e290;
/// A power of two, which changes no digits.
pub(crate) const SHRINK: f64 = 1.0 / (1_u64 << 60) as f64;

/// The mean of values that arrive one at a time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Mean {
    pub(crate) sum: Sum,
    pub(crate) count: u32,
    is_shrunk: bool,
}

impl Mean {
    pub(crate) fn add(&mut self, value: f64) {
        if !self.is_shrunk && value.abs() > HUGE {
            self.is_shrunk = true;
            self.sum.scale(SHRINK);
        }
        self.sum.add(value * self.unit());
        self.count += 1;
    }

    pub(crate) fn get(self) -> f64 {
        self.sum.over(self.count.into()) / self.unit()
    }

    fn unit(self) -> f64 {
        if self.is_shrunk { SHRINK } else { 1.0 }
    }
}

/// The result for a `q` that is not from 0 to 1.
pub(crate) fn quantile_out_of_range(q: f64) -> Option<f64> {
    (!(0.0..=1.0).contains(&q)).then_some(q * f64::INFINITY)
}

/// Interpolates between the two nearest of at least one value. NaN is the smallest value.
pub(crate) fn quantile(q: f64, values: &mut [f64]) -> f64 {
    if let Some(result) = quantile_out_of_range(q) {
        return result;
    }
    let order = |a: &f64, b: &f64| b.is_nan().cmp(&a.is_nan()).then(a.total_cmp(b));
    let rank = q * (values.len() - 1) as f64;
    let at = usize::try_from(truncate(rank)).unwrap_or(0);
    let (_, &mut below, rest) = values.select_nth_unstable_by(at, order);
    let above = rest.iter().copied().min_by(order).unwrap_or(below);
    below * (1.0 - rank.fract()) + above * rank.fract()
}
