//! Protobuf fields and Snappy blocks, for requests that are written without generated types.

use watershed_schema::wire::{self, Raw};

/// A field of any wire type.
#[must_use]
pub fn field(number: u32, raw: Raw<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    wire::put_raw(&mut out, number, raw);
    out
}

/// A field with a length: a message, a text or packed numbers.
#[must_use]
pub fn message(number: u32, parts: &[Vec<u8>]) -> Vec<u8> {
    field(number, Raw::Bytes(&parts.concat()))
}

/// A field with a varint.
#[must_use]
pub fn uint(number: u32, value: u64) -> Vec<u8> {
    field(number, Raw::Varint(value))
}

/// A field with a signed number in zigzag.
#[must_use]
pub fn sint(number: u32, value: i64) -> Vec<u8> {
    uint(number, ((value << 1) ^ (value >> 63)).cast_unsigned())
}

/// A field of eight bytes.
#[must_use]
pub fn fixed(number: u32, value: u64) -> Vec<u8> {
    field(number, Raw::Fixed64(value))
}

/// A field with a float, bit for bit.
#[must_use]
pub fn double(number: u32, value: f64) -> Vec<u8> {
    fixed(number, value.to_bits())
}

/// Texts in the fields 1 and 2, such as a label.
#[must_use]
pub fn pair(name: &str, value: &str) -> Vec<u8> {
    [message(1, &[name.into()]), message(2, &[value.into()])].concat()
}

/// The bytes after a varint.
#[must_use]
pub fn with_length(length: usize, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    wire::put_varint(&mut out, length as u64);
    [&out, bytes].concat()
}

/// A Snappy block of one literal.
///
/// # Panics
/// When there are no bytes.
#[must_use]
pub fn snappy(plain: &[u8]) -> Vec<u8> {
    let last = u32::try_from(plain.len() - 1).expect("below 4 GiB");
    with_length(
        plain.len(),
        &[&[63 << 2], &last.to_le_bytes()[..], plain].concat(),
    )
}
