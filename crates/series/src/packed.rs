//! Lists that have the same form in memory and on disk, so that loading one is a single copy.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

const WORD_BYTES: usize = size_of::<u64>();

/// Numbers as their distances from the smallest, each in as many bytes as the largest needs.
#[derive(Debug, Serialize, Deserialize)]
pub struct Packed {
    base: u64,
    mask: u64,
    width: usize,
    count: usize,
    /// Padded, so that a whole word can be read at each number.
    #[serde(serialize_with = "write_bytes", deserialize_with = "read_bytes")]
    bytes: Vec<u8>,
}

fn write_bytes<S: Serializer>(bytes: &[u8], out: S) -> Result<S::Ok, S::Error> {
    out.serialize_bytes(bytes)
}

fn read_bytes<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<u8>, D::Error> {
    struct Bytes;
    impl de::Visitor<'_> for Bytes {
        type Value = Vec<u8>;

        fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
            out.write_str("bytes")
        }

        fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
            Ok(bytes.to_vec())
        }
    }
    input.deserialize_bytes(Bytes)
}

impl Packed {
    /// Packs a number of each item.
    pub fn of<T>(items: &[T], number: impl Fn(&T) -> u64) -> Self {
        let numbers = || items.iter().map(&number);
        let base = numbers().min().unwrap_or(0);
        let spare_bits = (numbers().max().unwrap_or(0) - base).leading_zeros();
        let width = WORD_BYTES - spare_bits as usize / 8;
        let mut bytes = vec![0; items.len() * width + WORD_BYTES];
        for (at, number) in numbers().enumerate() {
            bytes[at * width..][..WORD_BYTES].copy_from_slice(&(number - base).to_le_bytes());
        }
        Self {
            base,
            mask: u64::MAX.unbounded_shr(spare_bits),
            width,
            count: items.len(),
            bytes,
        }
    }

    pub(crate) fn of_positions(positions: &[usize]) -> Self {
        Self::of(positions, |at| *at as u64)
    }

    /// The number at a position, in the type that it had before.
    ///
    /// # Panics
    /// If it does not fit into that type.
    #[inline]
    #[must_use]
    pub fn get<T: TryFrom<u64>>(&self, at: usize) -> T {
        debug_assert!(at < self.count);
        let word = self.bytes[at * self.width..].first_chunk();
        word.and_then(|word| T::try_from(self.base + (u64::from_le_bytes(*word) & self.mask)).ok())
            .expect("invariant: a number is read as it was packed")
    }

    /// For the ends of consecutive ranges from 0, one of these ranges.
    #[inline]
    pub(crate) fn range(&self, at: usize) -> Range<usize> {
        at.checked_sub(1).map_or(0, |before| self.get(before))..self.get(at)
    }

    /// The length of the list.
    #[must_use]
    pub fn count(&self) -> usize {
        self.count
    }

    /// The memory that it has allocated.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }
}

/// Texts, one after the other.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PackedTexts {
    all: Box<str>,
    ends: Packed,
}

impl PackedTexts {
    pub(crate) fn of<'a>(texts: impl Iterator<Item = &'a str>) -> Self {
        let (mut all, mut ends) = (String::new(), Vec::new());
        for text in texts {
            all.push_str(text);
            ends.push(all.len());
        }
        Self {
            all: all.into(),
            ends: Packed::of_positions(&ends),
        }
    }

    pub(crate) fn get(&self, at: usize) -> &str {
        &self.all[self.ends.range(at)]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        (0..self.ends.count).map(|at| self.get(at))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.all.len() + self.ends.bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_every_width_keep_their_values() {
        for bits in 0..=u64::BITS {
            let spread = u64::MAX.unbounded_shr(u64::BITS - bits);
            for base in [0, u64::MAX - spread] {
                let numbers = [spread, 0, spread, spread / 3].map(|more| base + more);
                let packed = Packed::of(&numbers, |number| *number);
                assert_eq!([0, 1, 2, 3].map(|at| packed.get::<u64>(at)), numbers);
                assert_eq!(packed.bytes(), 4 * bits.div_ceil(8) as usize + WORD_BYTES);
            }
        }
    }
}
