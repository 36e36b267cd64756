//! Deterministic ids for records without one, and the text of binary ids.

use watershed_schema::{GeneratedId, wire, write_hex};
use xxhash_rust::xxh3::xxh3_128;

use crate::Context;

/// The source of ids for records that have no key of their own.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestDigest {
    timed: [u8; 16],
    untimed: [u8; 16],
    is_numbered: bool,
}

impl RequestDigest {
    /// The body counts even with an idempotency key, so that a reused key cannot discard new events.
    pub(crate) fn of(request: &[u8], context: &Context) -> Self {
        let body = xxh3_128(request).to_be_bytes();
        let salted = |salt: &[u8]| xxh3_128(&[&body, salt].concat()).to_be_bytes();
        let (timed, untimed) = match context.idempotency_key.as_deref().map(salted) {
            Some(keyed) => (keyed, keyed),
            None => (body, salted(context.batch_id.as_bytes())),
        };
        Self {
            timed,
            untimed,
            is_numbered: context.numbers_ids,
        }
    }

    /// Equal bytes indicate a retry only if they include the time of the event.
    pub(crate) fn id(&self, ordinal: u64, has_timestamp: bool) -> GeneratedId {
        let digest = if has_timestamp {
            &self.timed
        } else {
            &self.untimed
        };
        if self.is_numbered {
            GeneratedId::numbered(digest, ordinal)
        } else {
            GeneratedId::hashed(digest, ordinal)
        }
    }
}

/// Lower-case hexadecimal of up to 16 bytes; what is longer is no id and is cut.
pub(crate) struct Hex {
    digits: [u8; 32],
    length: usize,
}

impl Hex {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        let mut digits = [0; 32];
        write_hex(bytes, &mut digits);
        let length = digits.len().min(2 * bytes.len());
        Self { digits, length }
    }

    pub(crate) fn as_str(&self) -> &str {
        wire::text(&self.digits[..self.length]).expect("invariant: hexadecimal digits")
    }
}
