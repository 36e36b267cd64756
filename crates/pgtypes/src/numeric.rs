//! The type `numeric`: an exact decimal number that knows how many digits it shows. It has no NaN.

mod bytes;
mod logarithms;

use std::cmp::Ordering;
use std::fmt;

use num_bigint::{BigInt, Sign};

use crate::error::{Error, Result, division_by_zero, fail, invalid, out_of_range};

/// The most digits on each side of the point.
const DIGITS_MAX: i32 = 1_000;
/// The significant digits of a result that is not exact, at least.
const SIGNIFICANT: i32 = 16;

#[expect(clippy::cast_possible_truncation, reason = "it is within the range")]
pub(crate) fn whole(value: f64) -> Result<i64> {
    let fits = (i64::MIN as f64..-(i64::MIN as f64)).contains(&value);
    fits.then_some(value as i64)
        .ok_or_else(|| out_of_range("an integer"))
}

/// `units` / 10^`scale`.
#[derive(Clone, Debug, Default)]
pub struct Numeric {
    units: BigInt,
    scale: i32,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Rounding {
    /// A half is rounded away from zero.
    Nearest,
    ToZero,
    Down,
    Up,
}

fn ten(power: i32) -> BigInt {
    let power = power.unsigned_abs();
    10_u128
        .checked_pow(power)
        .map_or_else(|| BigInt::from(10).pow(power), BigInt::from)
}

fn quotient(dividend: &BigInt, divisor: &BigInt, rounding: Rounding) -> BigInt {
    let (whole, sign) = (dividend / divisor, dividend.sign() * divisor.sign());
    let rest = || (dividend - &whole * divisor).into_parts().1;
    let is_away = match rounding {
        Rounding::Nearest => rest() * 2_u8 >= *divisor.magnitude(),
        Rounding::ToZero => false,
        _ => (sign == Sign::Minus) == (rounding == Rounding::Down) && rest().bits() > 0,
    };
    match sign {
        _ if !is_away => whole,
        Sign::Minus => whole - 1,
        _ => whole + 1,
    }
}

fn too_long() -> Error {
    out_of_range(&format!(
        "numeric, which has up to {DIGITS_MAX} digits on each side of the point"
    ))
}

impl Numeric {
    /// A negative scale means zeros before the point.
    pub(crate) fn new(units: impl Into<BigInt>, scale: i32) -> Result<Self> {
        let units: BigInt = units.into();
        let bits_max = u64::try_from(DIGITS_MAX.saturating_add(scale)).unwrap_or(0) * 3_322 / 1_000;
        if !(-DIGITS_MAX..=DIGITS_MAX).contains(&scale) || units.bits() > bits_max {
            return Err(too_long());
        }
        Ok(Self {
            units: if scale < 0 { units * ten(scale) } else { units },
            scale: scale.max(0),
        })
    }

    pub(crate) fn whole(value: i64) -> Self {
        Self {
            units: value.into(),
            scale: 0,
        }
    }

    pub(crate) fn parse(text: &str) -> Result<Self> {
        let wrong = || invalid("numeric", text, "a finite number");
        let trimmed = text.trim_ascii();
        let (number, exponent) = trimmed.split_once(['e', 'E']).unwrap_or((trimmed, "0"));
        let exponent = exponent.parse::<i16>().ok().ok_or_else(wrong)?;
        let unsigned = number.strip_prefix(['+', '-']).unwrap_or(number);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let places = i32::try_from(whole.len().max(fraction.len())).unwrap_or(i32::MAX);
        if places > DIGITS_MAX {
            return Err(too_long());
        }
        let digits = [whole, fraction].concat();
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(wrong());
        }
        let units = bytes::integer(digits.as_bytes());
        let units = if number.starts_with('-') {
            -units
        } else {
            units
        };
        Self::new(
            units,
            i32::try_from(fraction.len()).unwrap_or(0) - i32::from(exponent),
        )
    }

    /// A float with so many significant digits.
    pub(crate) fn of_float(value: f64, digits: usize) -> Result<Self> {
        Self::parse(&format!("{value:.*e}", digits - 1)).map(Self::trimmed)
    }

    /// The same value without zeros at the end of its fraction.
    pub(crate) fn trimmed(mut self) -> Self {
        while self.scale > 0 && (&self.units % 10_u8).sign() == Sign::NoSign {
            (self.units, self.scale) = (self.units / 10_u8, self.scale - 1);
        }
        self
    }

    /// The digits that it shows after the point.
    #[must_use]
    pub fn scale(&self) -> i32 {
        self.scale
    }

    pub(crate) fn sign(&self) -> i64 {
        match self.units.sign() {
            Sign::Minus => -1,
            Sign::NoSign => 0,
            Sign::Plus => 1,
        }
    }

    pub(crate) fn to_float(&self) -> f64 {
        self.to_string().parse().unwrap_or(f64::NAN)
    }

    /// The value in units of 10^-`scale`, if that is a whole number and fits.
    #[must_use]
    pub fn exact<T: TryFrom<BigInt>>(&self, scale: i32) -> Option<T> {
        let [down, up] = [Rounding::Down, Rounding::Up].map(|how| self.units_at(scale, how));
        (down == up).then(|| down.try_into().ok())?
    }

    pub(crate) fn to_integer(&self) -> Result<i64> {
        let rounded = self.units_at(0, Rounding::Nearest).try_into().ok();
        rounded.ok_or_else(|| out_of_range("int8"))
    }

    fn units_at(&self, scale: i32, rounding: Rounding) -> BigInt {
        match scale.cmp(&self.scale) {
            Ordering::Equal => self.units.clone(),
            Ordering::Greater => &self.units * ten(scale - self.scale),
            Ordering::Less => quotient(&self.units, &ten(self.scale - scale), rounding),
        }
    }

    pub(crate) fn round(&self, scale: i64, rounding: Rounding) -> Result<Self> {
        let scale = i16::try_from(scale)
            .ok()
            .map(i32::from)
            .filter(|scale| scale.abs() <= DIGITS_MAX);
        let scale = scale.ok_or_else(too_long)?;
        Self::new(self.units_at(scale, rounding), scale)
    }

    /// The cast to `numeric(precision, scale)`.
    pub(crate) fn fit(&self, precision: i64, scale: i64) -> Result<Self> {
        let rounded = self.round(scale, Rounding::Nearest)?;
        match rounded.leading() {
            Some((exponent, _)) if i64::from(exponent) >= precision - scale => {
                Err(out_of_range(&format!("numeric({precision}, {scale})")))
            }
            _ => Ok(rounded),
        }
    }

    /// The power of ten of its first digit, and its digits; `None` for zero.
    fn leading(&self) -> Option<(i32, String)> {
        let digits = bytes::digits(&self.units);
        let count = i32::try_from(digits.len())
            .ok()
            .filter(|_| self.sign() != 0)?;
        Some((count - 1 - self.scale, digits))
    }

    /// The same for the base 10 000, in which PostgreSQL estimates the size of a result.
    fn leading_group(&self) -> (i32, u32) {
        self.leading().map_or((0, 0), |(exponent, digits)| {
            let padded = digits
                .bytes()
                .chain([b'0'; 3])
                .zip(0..=exponent.rem_euclid(4));
            let group = padded.fold(0, |group, (digit, _)| group * 10 + u32::from(digit - b'0'));
            (exponent.div_euclid(4), group)
        })
    }

    fn aligned(&self, other: &Self) -> (BigInt, BigInt, i32) {
        let scale = self.scale.max(other.scale);
        let [own, other] = [self, other].map(|one| one.units_at(scale, Rounding::ToZero));
        (own, other, scale)
    }

    pub(crate) fn negated(self) -> Self {
        Self {
            units: -self.units,
            ..self
        }
    }

    pub(crate) fn absolute(self) -> Self {
        if self.sign() < 0 {
            self.negated()
        } else {
            self
        }
    }

    pub(crate) fn plus(&self, other: &Self) -> Result<Self> {
        let (own, other, scale) = self.aligned(other);
        Self::new(own + other, scale)
    }

    pub(crate) fn times(&self, other: &Self) -> Result<Self> {
        Self::new(&self.units * &other.units, self.scale + other.scale)
    }

    pub(crate) fn remainder(&self, other: &Self) -> Result<Self> {
        let (own, other, scale) = self.aligned(other);
        if other.sign() == Sign::NoSign {
            return division_by_zero();
        }
        Self::new(own % other, scale)
    }

    pub(crate) fn over(&self, other: &Self) -> Result<Self> {
        let ((weight, first), (other_weight, other_first)) =
            (self.leading_group(), other.leading_group());
        let groups = weight - other_weight - i32::from(first <= other_first);
        let scale = (SIGNIFICANT - 4 * groups).max(self.scale).max(other.scale);
        self.over_at(other, scale, Rounding::Nearest)
    }

    pub(crate) fn over_at(&self, other: &Self, scale: i32, rounding: Rounding) -> Result<Self> {
        if other.sign() == 0 {
            return division_by_zero();
        }
        let (dividend, divisor) = match scale + other.scale - self.scale {
            shift @ 0.. => (&self.units * ten(shift), other.units.clone()),
            shift => (self.units.clone(), &other.units * ten(shift)),
        };
        Self::new(quotient(&dividend, &divisor, rounding), scale)
    }

    pub(crate) fn root(&self) -> Result<Self> {
        self.root_at((SIGNIFICANT - 1 - 2 * self.leading_group().0).max(self.scale))
    }

    pub(crate) fn root_at(&self, scale: i32) -> Result<Self> {
        if self.sign() < 0 {
            return fail("a negative number has no square root");
        }
        let units = self.units_at(2 * scale + 2, Rounding::ToZero).sqrt();
        Self::new(quotient(&units, &ten(1), Rounding::Nearest), scale)
    }
}

impl fmt::Display for Numeric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scale = usize::try_from(self.scale).unwrap_or(0);
        let digits = format!("{:0>1$}", bytes::digits(&self.units), scale + 1);
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let sign = if self.sign() < 0 { "-" } else { "" };
        let point = if scale > 0 { "." } else { "" };
        write!(f, "{sign}{whole}{point}{fraction}")
    }
}
