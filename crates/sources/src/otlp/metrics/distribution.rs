//! Buckets and quantiles: decoding them, and their JSON text.

use std::fmt::Write as _;

use watershed_schema::wire::{Fields, Malformed, Raw};

use crate::json::double;

/// The positive or negative buckets of an exponential histogram.
#[derive(Default)]
pub(super) struct Buckets {
    pub(super) offset: i64,
    pub(super) counts: Vec<u64>,
}

impl Buckets {
    pub(super) fn of(message: &[u8]) -> Result<Self, Malformed> {
        let mut buckets = Self::default();
        let mut fields = Fields::new(message);
        while let Some((field, raw)) = fields.next_field()? {
            match (field, raw) {
                (1, Raw::Varint(number)) => buckets.offset = zigzag(number),
                (2, Raw::Varint(number)) => buckets.counts.push(number),
                (2, Raw::Bytes(packed)) => push_varints(packed, &mut buckets.counts)?,
                _ => {}
            }
        }
        Ok(buckets)
    }
}

pub(super) fn zigzag(number: u64) -> i64 {
    (number >> 1).cast_signed() ^ -(number & 1).cast_signed()
}

fn push_varints(mut packed: &[u8], into: &mut Vec<u64>) -> Result<(), Malformed> {
    while let Some(length) = packed.iter().position(|byte| byte & 0x80 == 0) {
        if length > 9 {
            return Err(Malformed("varint too long"));
        }
        let (varint, rest) = packed.split_at(length + 1);
        into.push(
            varint
                .iter()
                .rev()
                .fold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)),
        );
        packed = rest;
    }
    if packed.is_empty() {
        Ok(())
    } else {
        Err(Malformed("varint cut"))
    }
}

/// Packed or single eight-byte numbers.
pub(super) fn push_fixed(raw: Raw<'_>, mut push: impl FnMut(u64)) -> Result<(), Malformed> {
    match raw {
        Raw::Fixed64(bits) => push(bits),
        Raw::Bytes(packed) if packed.len().is_multiple_of(8) => {
            for &chunk in packed.as_chunks().0 {
                push(u64::from_le_bytes(chunk));
            }
        }
        _ => return Err(Malformed("packed 64-bit numbers")),
    }
    Ok(())
}

pub(super) fn quantile_of(message: &[u8]) -> Result<(f64, f64), Malformed> {
    let (mut quantile, mut value) = (0.0, 0.0);
    let mut fields = Fields::new(message);
    while let Some((field, raw)) = fields.next_field()? {
        match (field, raw) {
            (1, Raw::Fixed64(bits)) => quantile = f64::from_bits(bits),
            (2, Raw::Fixed64(bits)) => value = f64::from_bits(bits),
            _ => {}
        }
    }
    Ok((quantile, value))
}

/// Into one text: a request may hold millions of counts.
pub(super) fn integers(numbers: &[u64]) -> String {
    let mut text = String::from("[");
    for (place, number) in numbers.iter().enumerate() {
        let comma = if place > 0 { "," } else { "" };
        write!(text, "{comma}{number}").expect("invariant: a string takes everything");
    }
    text + "]"
}

pub(super) fn doubles(numbers: &[f64]) -> String {
    let mut text = String::from("[");
    for (index, number) in numbers.iter().enumerate() {
        if index > 0 {
            text.push(',');
        }
        text.push_str(&double(*number));
    }
    text + "]"
}
