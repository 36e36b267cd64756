//! Rice and Elias gamma codes in a stream of bits, least significant bit first.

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
    bytes: std::slice::Iter<'a, u8>,
    pending: u64,
    pending_bits: u32,
}

impl<'a> BitReader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self {
            bytes: bytes.iter(),
            pending: 0,
            pending_bits: 0,
        }
    }

    pub(super) fn rice(&mut self, low_bits: u32) -> Option<u64> {
        Some(self.unary()? << low_bits | self.low(low_bits)?)
    }

    pub(super) fn gamma(&mut self) -> Option<u64> {
        let bits = u32::try_from(self.unary()?)
            .ok()
            .filter(|bits| *bits < 32)?;
        Some(1 << bits | self.low(bits)?)
    }

    fn unary(&mut self) -> Option<u64> {
        let mut zeros = 0;
        while self.pending == 0 {
            zeros += u64::from(self.pending_bits);
            (self.pending, self.pending_bits) = ((*self.bytes.next()?).into(), 8);
        }
        let more = self.pending.trailing_zeros();
        self.low(more + 1)?;
        Some(zeros + u64::from(more))
    }

    fn low(&mut self, bits: u32) -> Option<u64> {
        while self.pending_bits < bits {
            self.pending |= u64::from(*self.bytes.next()?) << self.pending_bits;
            self.pending_bits += 8;
        }
        let value = self.pending & ((1 << bits) - 1);
        self.pending >>= bits;
        self.pending_bits -= bits;
        Some(value)
    }
}
