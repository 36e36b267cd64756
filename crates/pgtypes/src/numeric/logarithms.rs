//! Powers and logarithms of numerics. They are computed with spare digits, and then rounded to
//! the scale that PostgreSQL chooses: 16 significant digits, or that of the arguments.

use std::f64::consts::{LN_10, LOG10_E};

use num_bigint::{BigInt, Sign};

use super::{Numeric, Rounding, SIGNIFICANT, quotient, ten, too_long};
use crate::error::{Result, fail, out_of_range};

/// The most digits of an argument or a result, which bounds the time of a call.
const DIGITS_MAX: i32 = 120;
const SPARE_DIGITS: i32 = 30;
/// An argument is halved so often that the series ends soon.
const HALVINGS: u32 = 14;

#[expect(
    clippy::cast_possible_truncation,
    reason = "an estimate, which saturates"
)]
fn truncated(estimate: f64) -> i32 {
    estimate.clamp(-1e6, 1e6) as i32
}

fn limited(digits: i32) -> Result<i32> {
    if digits > DIGITS_MAX {
        return Err(out_of_range(&format!(
            "a power or logarithm of up to {DIGITS_MAX} digits; cast to float8"
        )));
    }
    Ok(digits + SPARE_DIGITS)
}

/// e^x, both in units of 1 / `one`.
fn exponential(x: &BigInt, one: &BigInt) -> BigInt {
    let (mut sum, mut term, divisor) = (one.clone(), one.clone(), one << HALVINGS);
    for count in 1_u32.. {
        term = term * x / &divisor / count;
        if term.sign() == Sign::NoSign {
            break;
        }
        sum += &term;
    }
    (0..HALVINGS).fold(sum, |sum, _| &sum * &sum / one)
}

/// ln x, as 2 atanh((x - 1) / (x + 1)) of a root that is near 1.
fn logarithm(x: BigInt, one: &BigInt) -> BigInt {
    let root = (0..HALVINGS).fold(x, |x, _| (x * one).sqrt());
    let ratio = (&root - one) * one / (&root + one);
    let (square, mut power, mut sum) = (&ratio * &ratio / one, ratio.clone(), ratio);
    for odd in (3_u32..).step_by(2) {
        power = power * &square / one;
        if power.sign() == Sign::NoSign {
            break;
        }
        sum += &power / odd;
    }
    sum << (HALVINGS + 1)
}

impl Numeric {
    /// The logarithm in units of 10^-`scale`.
    fn ln_at(&self, scale: i32) -> Result<BigInt> {
        let Some((exponent, _)) = self.leading().filter(|_| self.sign() > 0) else {
            return fail("only a positive number has a logarithm");
        };
        limited(exponent.abs().max(self.scale))?;
        let wide = scale + self.scale;
        Ok(logarithm(self.units_at(wide, Rounding::ToZero), &ten(wide)) / ten(self.scale))
    }

    /// The estimate of the power of ten of its logarithm.
    fn ln_exponent(&self) -> Result<i32> {
        let value = self.to_float();
        Ok(match (0.9..=1.1).contains(&value) {
            true => self
                .plus(&Self::whole(-1))?
                .leading()
                .map_or(0, |(exponent, _)| exponent),
            false => {
                // Only its first two groups of digits count.
                let scale = 4 * (1 - self.leading_group().0);
                let first = Self {
                    units: self.units_at(scale, Rounding::ToZero),
                    scale: 0,
                };
                truncated(
                    (first.to_float().ln() - f64::from(scale) * LN_10)
                        .abs()
                        .log10(),
                )
            }
        })
    }

    fn rounded(units: &BigInt, wide: i32, scale: i32) -> Result<Self> {
        Self::new(
            quotient(units, &ten(wide - scale), Rounding::Nearest),
            scale,
        )
    }

    pub(crate) fn ln(&self) -> Result<Self> {
        let scale = (SIGNIFICANT - self.ln_exponent()?).max(self.scale);
        let wide = limited(scale)?;
        Self::rounded(&self.ln_at(wide)?, wide, scale)
    }

    pub(crate) fn log(&self, base: &Self) -> Result<Self> {
        let scale = SIGNIFICANT - self.ln_exponent()? + base.ln_exponent()?;
        let scale = scale.max(self.scale).max(base.scale);
        let wide = limited(scale)? + 2 * base.scale;
        let [own, base] =
            [self, base].map(|one| one.ln_at(wide).map(|units| Self { units, scale: 0 }));
        own?.over_at(&base?, scale, Rounding::Nearest)
    }

    /// e to the power of what `power` gives at a scale. `estimate` is that as a float.
    fn exp_of(estimate: f64, least: i32, power: impl Fn(i32) -> Result<BigInt>) -> Result<Self> {
        let exponent = truncated(estimate * LOG10_E);
        let scale = (SIGNIFICANT - exponent).max(least);
        let wide = limited(scale + exponent.max(0))?;
        Self::rounded(&exponential(&power(wide)?, &ten(wide)), wide, scale)
    }

    pub(crate) fn exp(&self) -> Result<Self> {
        Self::exp_of(self.to_float(), self.scale, |wide| {
            Ok(self.units_at(wide, Rounding::ToZero))
        })
    }

    pub(crate) fn power(&self, exponent: &Self) -> Result<Self> {
        if self.sign() == 0 && exponent.sign() < 0 {
            return fail("zero has no negative power");
        }
        if let Some(whole) = exponent.exact::<i32>(0) {
            return self.whole_power(whole);
        }
        if self.sign() == 0 {
            return Self::new(0, SIGNIFICANT);
        }
        let more = limited(exponent.leading().map_or(0, |(digits, _)| digits.max(0)))?;
        let estimate = self.to_float().ln() * exponent.to_float();
        Self::exp_of(estimate, self.scale.max(exponent.scale), |wide| {
            Ok(self.ln_at(wide + more)? * &exponent.units / ten(exponent.scale + more))
        })
    }

    fn whole_power(&self, exponent: i32) -> Result<Self> {
        const BITS_MAX: u64 = 1 << 14;
        let (count, scale) = (exponent.unsigned_abs(), self.scale.max(SIGNIFICANT));
        let (base, unit) = (&self.units, ten(self.scale));
        if base.bits().max(unit.bits()) * u64::from(count) > BITS_MAX {
            return Err(too_long());
        }
        let (mut above, mut below) = (base.pow(count), unit.pow(count));
        if exponent < 0 {
            std::mem::swap(&mut above, &mut below);
        }
        Self::new(
            quotient(&(above * ten(scale)), &below, Rounding::Nearest),
            scale,
        )
    }
}
