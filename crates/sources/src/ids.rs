//! Deterministic event ids: a 128-bit hash written as a UUIDv8 (RFC 9562, section 5.8).
//!
//! The first half hashes the event's group (its trace or request), the second half its whole
//! key. Neighbouring rows then share a prefix, which LZ4 and Parquet's delta encoding compress:
//! a stored id takes 10 bytes instead of 17. Within a group, 62 bits distinguish the events.

use watershed_schema::wire;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::Context;

/// The source of ids for records that have no key of their own.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestDigest {
    timed: [u8; 16],
    untimed: [u8; 16],
}

impl RequestDigest {
    /// The body counts even with an idempotency key, so that a reused key cannot discard new events.
    pub(crate) fn of(request: &[u8], context: &Context) -> Self {
        let body = xxh3_128(request).to_be_bytes();
        let salted = |salt: &[u8]| xxh3_128(&[&body, salt].concat()).to_be_bytes();
        match context.idempotency_key.as_deref().map(salted) {
            Some(keyed) => Self {
                timed: keyed,
                untimed: keyed,
            },
            None => Self {
                timed: body,
                untimed: salted(context.batch_id.as_bytes()),
            },
        }
    }

    /// Equal bytes indicate a retry only if they include the time of the event.
    pub(crate) fn id(&self, ordinal: u64, has_timestamp: bool) -> Id {
        let digest = if has_timestamp {
            &self.timed
        } else {
            &self.untimed
        };
        id_in(digest, &[digest, &ordinal.to_be_bytes()])
    }
}

/// An id from a natural key inside a group. Parts are length-prefixed, so that keys are unambiguous.
pub(crate) fn id_in(group: &[u8], parts: &[&[u8]]) -> Id {
    // Hashing one short buffer is several times faster than the streaming hasher.
    let length = parts.iter().map(|part| part.len() + 8).sum();
    let (mut short, mut long) = ([0; 128], Vec::new());
    let key = short.get_mut(..length).unwrap_or_else(|| {
        long.resize(length, 0);
        &mut long
    });
    let mut at = 0;
    for part in parts {
        key[at..at + 8].copy_from_slice(&(part.len() as u64).to_le_bytes());
        key[at + 8..at + 8 + part.len()].copy_from_slice(part);
        at += 8 + part.len();
    }
    Id::new(u128::from(xxh3_64(group)) << 64 | u128::from(xxh3_64(key)))
}

/// 36 characters.
pub(crate) struct Id([u8; 36]);

impl Id {
    fn new(hash: u128) -> Self {
        let versioned = hash & !(0xf << 76) | (8 << 76);
        let bytes = (versioned & !(0b11 << 62) | (0b10 << 62)).to_be_bytes();
        let mut digits = [0; 32];
        write_hex(&bytes, &mut digits);
        let mut text = [b'-'; 36];
        for (group, at) in [
            (0..8, 0),
            (8..12, 9),
            (12..16, 14),
            (16..20, 19),
            (20..32, 24),
        ] {
            text[at..at + group.len()].copy_from_slice(&digits[group]);
        }
        Self(text)
    }

    pub(crate) fn as_str(&self) -> &str {
        wire::text(&self.0).expect("invariant: hexadecimal digits and dashes")
    }
}

const HEX: &[u8; 16] = b"0123456789abcdef";

/// Lower-case hexadecimal of up to 16 bytes; what is longer is no id and is cut.
pub(crate) struct Hex {
    digits: [u8; 32],
    length: usize,
}

impl Hex {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        let mut digits = [0; 32];
        let length = write_hex(bytes, &mut digits);
        Self { digits, length }
    }

    pub(crate) fn as_str(&self) -> &str {
        wire::text(&self.digits[..self.length]).expect("invariant: hexadecimal digits")
    }
}

/// Returns how many digits there are.
fn write_hex(bytes: &[u8], digits: &mut [u8; 32]) -> usize {
    for (pair, byte) in digits.chunks_exact_mut(2).zip(bytes) {
        pair.copy_from_slice(&[HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 15)]]);
    }
    2 * bytes.len().min(16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_a_uuid_of_version_8_and_never_changes() {
        let id = id_in(b"t", &[b"a", b"bc"]);
        assert_eq!(id.as_str().len(), 36);
        assert_eq!(&id.as_str()[14..15], "8");
        assert!("89ab".contains(&id.as_str()[19..20]));
        assert_eq!(id.as_str(), "76033e85-f0ac-892d-b42e-e0df2a023ef1");
        assert_ne!(id.as_str(), id_in(b"t", &[b"ab", b"c"]).as_str());
    }

    #[test]
    fn neighbours_share_a_prefix_and_nothing_else() {
        let (one, two, other) = (
            id_in(b"t", &[b"1"]),
            id_in(b"t", &[b"2"]),
            id_in(b"u", &[b"1"]),
        );
        assert_eq!(one.as_str()[..19], two.as_str()[..19]);
        assert_ne!(one.as_str()[19..], two.as_str()[19..]);
        assert_ne!(one.as_str()[..19], other.as_str()[..19]);
    }
}
