//! Rice and Elias gamma codes in a stream of bits, least significant bit first.

use super::tokens::load;

/// Eight bytes have at least so many bits after any position in the first.
const PEEKED_BITS: usize = 56;

#[derive(Default)]
pub(super) struct BitWriter {
    bytes: Vec<u8>,
    /// Fewer than 32 bits that are not yet in `bytes`.
    pending: u64,
    pending_bits: u32,
}

impl BitWriter {
    /// The quotient by `2^low_bits` in unary, then the remainder.
    pub(super) fn rice(&mut self, value: u64, low_bits: u32) {
        self.unary(value >> low_bits);
        self.low(value, low_bits);
    }

    /// A value from 1 to `u32::MAX`: its length in unary, then all bits but the highest.
    pub(super) fn gamma(&mut self, value: u64) {
        self.unary(value.ilog2().into());
        self.low(value, value.ilog2());
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        let used = self.pending_bits.div_ceil(8) as usize;
        self.bytes.extend(&self.pending.to_le_bytes()[..used]);
        self.bytes
    }

    fn unary(&mut self, zeros: u64) {
        (0..zeros / 32).for_each(|_| self.low(0, 32));
        let zeros = (zeros % 32) as u32;
        self.low(1 << zeros, zeros + 1);
    }

    /// At most 32 bits.
    fn low(&mut self, value: u64, bits: u32) {
        self.pending |= (value & ((1 << bits) - 1)) << self.pending_bits;
        self.pending_bits += bits;
        if self.pending_bits >= 32 {
            self.bytes.extend(&self.pending.to_le_bytes()[..4]);
            self.pending >>= 32;
            self.pending_bits -= 32;
        }
    }
}

/// Its methods return `None` when the bytes end too early.
pub(super) struct BitReader<'a> {
    bytes: &'a [u8],
    read_bits: usize,
}

impl<'a> BitReader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self {
            bytes,
            read_bits: 0,
        }
    }

    #[inline]
    pub(super) fn rice(&mut self, low_bits: u32) -> Option<u64> {
        Some(self.unary()? << low_bits | self.low(low_bits)?)
    }

    #[inline]
    pub(super) fn gamma(&mut self) -> Option<u64> {
        let bits = u32::try_from(self.unary()?)
            .ok()
            .filter(|bits| *bits < 32)?;
        Some(1 << bits | self.low(bits)?)
    }

    /// Reads a Rice code, the gamma code of 1 and another Rice code at once, and returns the first.
    /// Reads nothing unless these come next, are short, and the first is below `limit`.
    #[inline]
    pub(super) fn skip_single(&mut self, low_bits: [u32; 2], limit: u64) -> Option<u64> {
        let bits = self.peek()?;
        let high = bits.trailing_zeros();
        let rest = bits.checked_shr(high + 1)?;
        let value = (u64::from(high) << low_bits[0]) | (rest & ((1 << low_bits[0]) - 1));
        let rest = rest >> low_bits[0];
        let length = (high + low_bits[0] + (rest >> 1).trailing_zeros() + low_bits[1] + 3) as usize;
        let fits = length <= PEEKED_BITS && self.read_bits + length <= 8 * self.bytes.len();
        (rest & 1 == 1 && fits && value < limit).then(|| {
            self.read_bits += length;
            value
        })
    }

    /// The next bits, followed by zeros.
    #[inline]
    fn peek(&self) -> Option<u64> {
        Some(load(self.bytes.get(self.read_bits / 8..)?) >> (self.read_bits % 8))
    }

    #[inline]
    fn unary(&mut self) -> Option<u64> {
        let start = self.read_bits;
        while self.peek()? == 0 {
            self.read_bits += PEEKED_BITS;
        }
        self.read_bits += self.peek()?.trailing_zeros() as usize + 1;
        Some((self.read_bits - start - 1) as u64)
    }

    #[inline]
    fn low(&mut self, bits: u32) -> Option<u64> {
        let value = self.peek()? & ((1 << bits) - 1);
        self.read_bits += bits as usize;
        (self.read_bits <= 8 * self.bytes.len()).then_some(value)
    }
}
