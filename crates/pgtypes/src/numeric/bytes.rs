//! A numeric as ASCII bytes that sort as its value does. They are never stored.
//!
//! The key is the sign, the exponent, the digits without zeros at the end, and a last byte. The scale follows it.

use arrow::datatypes::i256;
use num_bigint::{BigInt, Sign};

use super::Numeric;
use crate::error::{Result, out_of_range};
use crate::types::SUMMAND_SCALE;

/// The digits of the exponent and of the scale.
const FIELD: usize = 4;
const EXPONENT_BIAS: i32 = 5_000;
/// It leaves space for the sum of four billion values.
const SUMMAND_BITS_MAX: u64 = 220;

pub(super) fn digits(units: &BigInt) -> String {
    match u128::try_from(units.magnitude()) {
        Ok(small) => itoa::Buffer::new().format(small).to_owned(),
        Err(_) => units.magnitude().to_string(),
    }
}

pub(super) fn integer(digits: &[u8]) -> BigInt {
    let small = |part: &[u8]| {
        part.iter()
            .fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0'))
    };
    match digits.len() {
        ..=19 => small(digits).into(),
        _ => BigInt::parse_bytes(digits, 10).unwrap_or_default(),
    }
}

fn write(out: &mut Vec<u8>, sign: i64, digits: &str, scale: i32) {
    let field = |out: &mut Vec<u8>, value: i32| {
        out.extend(
            [1_000, 100, 10, 1].map(|unit| b'0' + u8::try_from(value / unit % 10).unwrap_or(0)),
        );
    };
    out.push(b"-0P"[usize::from(sign >= 0) + usize::from(sign > 0)]);
    let start = out.len();
    let exponent = i32::try_from(digits.len()).unwrap_or(0) - scale;
    field(out, EXPONENT_BIAS + if sign == 0 { 0 } else { exponent });
    out.extend_from_slice(digits.trim_end_matches('0').as_bytes());
    if sign < 0 {
        complement(&mut out[start..]);
    }
    out.push(if sign < 0 { b'~' } else { b' ' });
    field(out, scale);
}

fn complement(digits: &mut [u8]) {
    digits
        .iter_mut()
        .for_each(|digit| *digit = b'0' + b'9' - *digit);
}

impl Numeric {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        write(out, self.sign(), &digits(&self.units), self.scale);
    }

    pub(crate) fn encode_whole(value: i64, out: &mut Vec<u8>) {
        write(
            out,
            value.signum(),
            itoa::Buffer::new().format(value.unsigned_abs()),
            0,
        );
    }

    /// The part of the bytes that equal values share.
    pub(crate) fn key(bytes: &[u8]) -> &[u8] {
        &bytes[..bytes.len().saturating_sub(FIELD)]
    }

    /// Reads a value of an array. `None` if these are other bytes.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let field = |digits: &[u8]| {
            digits
                .iter()
                .fold(0, |sum, digit| sum * 10 + i32::from(digit - b'0'))
        };
        let ([sign, body @ .., _], scale) = bytes.split_last_chunk::<FIELD>()? else {
            return None;
        };
        if body.len() > 4_096 || !body.iter().chain(scale).all(u8::is_ascii_digit) {
            return None;
        }
        let mut body = body.to_vec();
        if *sign == b'-' {
            complement(&mut body);
        }
        let (exponent, scale) = (field(body.get(..FIELD)?) - EXPONENT_BIAS, field(scale));
        body.resize(FIELD + usize::try_from(exponent + scale).ok()?, b'0');
        let units = integer(&body[FIELD..]);
        Self::new(if *sign == b'-' { -units } else { units }, scale).ok()
    }

    /// The value that has a key, roughly.
    #[must_use]
    pub fn float_of_key(key: &str) -> Option<f64> {
        Self::decode(format!("{key}0006").as_bytes()).map(|number| number.to_float())
    }

    pub(crate) fn summand(&self) -> Result<i256> {
        let units = self.exact::<BigInt>(SUMMAND_SCALE.into());
        let units = units.filter(|units| units.bits() <= SUMMAND_BITS_MAX);
        let units = units.ok_or_else(|| {
            out_of_range(
                "a sum of numerics, which have up to 26 digits before the point and 40 after it",
            )
        })?;
        let mut bytes = [if units.sign() == Sign::Minus { 0xff } else { 0 }; 32];
        let own = units.to_signed_bytes_le();
        bytes[..own.len()].copy_from_slice(&own);
        Ok(i256::from_le_bytes(bytes))
    }

    pub(crate) fn of_decimal(units: i256, scale: i8) -> Result<Self> {
        Self::new(
            BigInt::from_signed_bytes_le(&units.to_le_bytes()),
            scale.into(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_keep_order_value_and_scale_and_others_never_panic() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut number = || {
            let units =
                (random.i128(..) >> random.u8(..128)) / 100 * random.choice([1, 10, 100]).unwrap();
            let (value, mut bytes) = (Numeric::new(units, random.i32(-3..45)).unwrap(), Vec::new());
            value.encode(&mut bytes);
            assert_eq!(
                Numeric::decode(&bytes).unwrap().to_string(),
                value.to_string()
            );
            assert_eq!(
                Numeric::parse(&value.to_string()).unwrap().units,
                value.units
            );
            let mut damaged = bytes.clone();
            damaged[random.usize(..bytes.len())] = random.u8(b'+'..b'<');
            drop(Numeric::decode(&damaged[..random.usize(..=bytes.len())]));
            (value, bytes)
        };
        for _ in 0..10_000 {
            let ((one, one_bytes), (other, other_bytes)) = (number(), number());
            let (one, other, _) = one.aligned(&other);
            assert_eq!(
                Numeric::key(&one_bytes).cmp(Numeric::key(&other_bytes)),
                one.cmp(&other)
            );
        }
    }
}
