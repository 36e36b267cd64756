//! The form in which the hashes of ids and requests are kept.

use std::hash::{Hash, Hasher};

pub(super) const KEY_BYTES: usize = 12;

/// 96 bits of an id's hash: enough to rule out collisions among a million, and smaller than 128.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Key(pub(super) [u8; KEY_BYTES]);

impl Key {
    /// Marks a position without an id in a snapshot.
    pub(super) const NONE: Self = Self([0; KEY_BYTES]);

    pub(super) fn of(id: u128) -> Self {
        let bytes = id.to_le_bytes();
        Self(std::array::from_fn(|at| bytes[at]))
    }
}

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(u64::from_le_bytes(std::array::from_fn(|at| self.0[at])));
    }
}

/// Ids are hashes already.
#[derive(Default)]
pub(super) struct AsIs(u64);

impl Hasher for AsIs {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }

    fn write_u64(&mut self, bits: u64) {
        self.0 = bits;
    }
}
